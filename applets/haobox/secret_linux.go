package haobox

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/daemon"
)

// secret is "haobox secret".
func (sc securityCommands) secret() *cli.Command {
	sub := func(name, args, usage string, action cli.ActionFunc, flags ...cli.Flag) *cli.Command {
		flags = append(flags, jsonFlag())
		return &cli.Command{Name: name, ArgsUsage: args, Usage: usage, Action: action, Flags: flags}
	}
	return &cli.Command{
		Name:        "secret",
		Usage:       "keep passwords on all nodes, outside cluster.conf",
		Description: `cluster.conf names a secret in place of a password: passwd="secret:NAME".`,
		Subcommands: []*cli.Command{
			sub("set", "NAME", "ask for the value, or read it from standard input, and give it to all nodes",
				sc.changeSecret, &cli.BoolFlag{Name: "force", Usage: "keep a value that a fence device refuses"}),
			sub("list", " ", "show which nodes have which secret, and whether they agree", sc.listSecrets),
			sub("remove", "NAME", "remove a secret that is not in use from all nodes", sc.changeSecret),
		},
		Action: func(c *cli.Context) error {
			return cmdline.UsageError(c, errors.New("secret needs set, list or remove"), true)
		},
	}
}

func (sc securityCommands) changeSecret(c *cli.Context) (err error) {
	verb := c.Command.Name
	if c.NArg() != 1 { // a value here would be in the list of processes
		return cmdline.UsageError(c, errors.New(verb+" takes one name, and never a value"), true)
	}
	change, done := secrets.Change{Name: c.Args().First(), Remove: verb == "remove"}, "removed"
	change.By, change.Force = sc.requester(), c.Bool("force")
	if err := secrets.CheckName(change.Name); err != nil {
		return cmdline.UsageError(c, err, true)
	}
	if !change.Remove {
		done = "set"
		if change.Value, err = sc.prompter.Secret(c.Context, sc.env, "value of "+change.Name); err != nil {
			return cmdline.Fail("haobox secret set: read the value: %v", err)
		}
	}
	s, alone, err := daemon.ChangeSecret(c.Context, sc.env, change)
	if err != nil {
		return cmdline.Fail("haobox secret %s: %v", verb, err)
	}
	var reached []string
	text := ""
	for _, h := range s.Holders {
		if h.Down {
			text += h.Node + " is down, and follows when it joins\n"
		} else if h.Error == "" {
			reached = append(reached, h.Node)
		}
	}
	if alone {
		reached = []string{"this node only"}
		text = "fenced is not running here; the other nodes follow when it runs on both sides\n"
	}
	if !change.Remove {
		text += fmt.Sprintf("cluster.conf names it like this: passwd=\"%s%s\"\n", secrets.Prefix, change.Name)
	}
	text = fmt.Sprintf("%s is %s on %s\n%s", change.Name, done, strings.Join(reached, ", "), text)
	if err := sc.result(c, s, text); err != nil {
		return err
	}
	return unreached(verb, s)
}

func (sc securityCommands) listSecrets(c *cli.Context) error {
	if c.Args().Present() {
		return cmdline.UsageError(c, errors.New("list takes no arguments"), true)
	}
	s, alone, err := daemon.ChangeSecret(c.Context, sc.env, secrets.Change{})
	if err != nil {
		return cmdline.Fail("haobox secret list: %v", err)
	}
	text, agreed := s.Table()
	if alone {
		text += "fenced is not running here, so the other nodes were not asked\n"
	}
	if err := sc.result(c, s, text); err != nil {
		return err
	}
	if !agreed {
		return cmdline.Fail("haobox secret list: a secret is missing or differs; %s", secrets.Remedy("NAME"))
	}
	return unreached("list", s)
}

// unreached is the error for members that have not answered, or nil.
func unreached(verb string, s secrets.Inventory) error {
	if faults := s.Faults(); faults != nil {
		return cmdline.Fail("haobox secret %s: %s", verb, strings.Join(faults, "; "))
	}
	return nil
}
