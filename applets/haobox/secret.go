package haobox

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
)

// secret is "haobox security secret".
func (sc securityCommands) secret() *cli.Command {
	sub := func(name, args, usage string, action cli.ActionFunc, flags ...cli.Flag) *cli.Command {
		flags = append(flags, jsonFlag())
		return &cli.Command{Name: name, ArgsUsage: args, Usage: usage, Action: action, Flags: flags}
	}
	return &cli.Command{
		Name:        "secret",
		Usage:       "store passwords on all nodes, outside cluster.conf",
		Description: `In cluster.conf, refer to a secret instead of writing the password: passwd="secret:NAME".`,
		Subcommands: []*cli.Command{
			sub("set", "NAME", "store a secret on all nodes; prompts for the value, or reads standard input",
				sc.changeSecret, &cli.BoolFlag{Name: "force",
					Usage: "store the value even if a fence device rejects it"}),
			sub("list", " ", "show which nodes have which secret, and whether they agree", sc.listSecrets),
			sub("remove", "NAME", "remove an unused secret from all nodes", sc.changeSecret),
		},
	}
}

// changeSecret is "set" and "remove". If only some nodes have failed, it prints what the others have done, and then
// returns the error.
func (sc securityCommands) changeSecret(c *cli.Context) (err error) {
	verb := c.Command.Name
	if c.NArg() != 1 { // A value on the command line would show in the list of processes.
		return cmdline.Misuse(c, errors.New(verb+" takes one name, and never a value"))
	}
	name, done := clusterops.SecretName{Name: c.Args().First()}, "removed"
	// The ID says whether the name is that of a password or of a file. It is checked before the prompt, so that nobody
	// types a value in vain.
	id := secrets.Change{Name: name.Name}.ID()
	if !id.Valid() {
		return cmdline.Misuse(c, secrets.ErrName)
	}
	var s clusterops.Secrets
	if verb == "remove" {
		s, err = call(c, sc.connection, clusterops.RemoveSecret, name)
	} else {
		in := clusterops.SecretValue{SecretName: name, Force: c.Bool("force")}
		if in.Value, err = sc.readValue(c, id); err != nil {
			return cmdline.Fail("haobox security secret set: read the value: %v", err)
		}
		done = "set"
		s, err = call(c, sc.connection, clusterops.SetSecret, in)
	}
	if s.Holders == nil { // No node has reported, so there is nothing to print.
		return err
	}
	printErr := sc.result(c, s.Inventory, secretChangeText(s, id, done))
	if printErr != nil {
		return printErr
	}
	return err
}

// secretChangeText says on which nodes a secret was changed. done is "set" or "removed".
func secretChangeText(s clusterops.Secrets, id secrets.ID, done string) string {
	var reached []string
	text := ""
	for _, h := range s.Holders {
		if h.Down {
			text += h.Node + " is down, and will be updated when it joins\n"
		} else if h.Error == "" {
			reached = append(reached, h.Node)
		}
	}
	if s.Alone { // The nodes exchange secrets through their fenced.
		reached = []string{"this node only"}
		text = "fenced is not running here; the other nodes will be updated once it is running here and there\n"
	}
	if done == "set" && id.Kind == secrets.Secret {
		text += fmt.Sprintf("refer to it in cluster.conf like this: passwd=\"%s%s\"\n", secrets.Prefix, id.Name)
	}
	return fmt.Sprintf("%s is %s on %s\n%s", id.Name, done, strings.Join(reached, ", "), text)
}

// readValue asks for a secret. The name may also be the path of a file that fence devices need, such as their ssh key.
// The value is then all of standard input.
func (sc securityCommands) readValue(c *cli.Context, id secrets.ID) (string, error) {
	if id.Kind == secrets.Secret {
		return sc.prompter.Secret(c.Context, sc.env, "value of "+id.Name)
	}
	text, err := sizelimit.Password.Read(sc.env.Stdin)
	return string(pemfile.Text(text)), err
}

func (sc securityCommands) listSecrets(c *cli.Context) error {
	if c.Args().Present() {
		return cmdline.Misuse(c, errors.New("list takes no arguments"))
	}
	s, err := call(c, sc.connection, clusterops.ListSecrets, rpc.None{})
	// Holders has an entry for each node. If there are any, err only says that a member has not answered. Then the
	// table is printed first.
	if s.Holders == nil {
		return err
	}
	text, agreed := s.Table()
	if s.Record != nil {
		text += "\n" + s.RecordTable()
	}
	if s.Alone {
		text += "fenced is not running here, so the other nodes were not asked\n"
	}
	printErr := sc.result(c, s.Inventory, text)
	if printErr != nil {
		return printErr
	}
	if !agreed {
		return cmdline.Fail("haobox security secret list: a secret is missing or differs; %s", secrets.Remedy("NAME"))
	}
	return err
}
