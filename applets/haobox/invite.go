package haobox

import (
	"errors"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/console/invitation"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/prompt"
)

// invitationLifetime is how long an invitation is valid.
const invitationLifetime = time.Hour

// invite is "haobox invite": a token with which one node joins once.
func (t tool) invite() *cli.Command {
	return &cli.Command{
		Name:      "invite",
		Usage:     "let a new node join this cluster once, without a password",
		UsageText: "haobox invite [--valid DURATION] [--from ADDRESS|any] NODE",
		Description: "NODE is in cluster.conf already. The command to type there goes to standard error, " +
			"the token that it asks for to standard output.",
		Flags: []cli.Flag{&cli.DurationFlag{Name: "valid", Usage: "for how long", Value: invitationLifetime},
			&cli.StringFlag{Name: "from", Usage: "the address from which NODE comes if it is behind NAT, or any"}},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return cmdline.UsageError(c, errors.New("invite takes the name of one node"), true)
			}
			node := c.Args().First()
			i, host, err := invitation.Invite(c.Context, t.env, node, c.String("from"), c.Duration("valid"))
			if err != nil {
				return cmdline.Fail("haobox invite: %v", err)
			}
			fmt.Fprintf(t.env.Stderr,
				"On %s, run this command, and paste the token when it asks:\n\n  haobox join %s\n\n", node, host)
			return cmdline.Print(t.env.Stdout, i.String()+"\n")
		},
	}
}

// join is "haobox join": this node gets what it needs from the one that invited it.
func (t tool) join() *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "make this machine a node of the cluster that invited it",
		UsageText: "haobox join [--no-start] HOST",
		Description: "Asks for the token of \"haobox invite\", fetches cluster.conf and corosync's key from HOST, " +
			"enables the cluster at boot, and starts it.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "no-start", Usage: "only fetch the files"},
			&cli.UintFlag{Name: "port", Usage: "that of ricci on HOST", Value: ricci.Port},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 { // a token here would be in the list of processes
				return cmdline.UsageError(c,
					errors.New("join takes the name of one host, and reads the token from standard input"), true)
			}
			token, err := new(prompt.Prompter).Secret(c.Context, t.env, "token")
			if err != nil {
				return cmdline.Fail("haobox join: read the token that \"haobox invite\" printed: %v", err)
			}
			i, err := ricci.ParseInvitation(token)
			if err != nil {
				return exit.Errorf(cmdline.ExitUsage, "haobox join: %v", err)
			}
			err = invitation.Join(c.Context, t.env, c.Args().First(), int(c.Uint("port")), i)
			if err != nil {
				return cmdline.Fail("haobox join: %v", err)
			}
			if c.Bool("no-start") {
				return cmdline.Print(t.env.Stdout,
					"this node can join now: systemctl enable --now haobox-cluster.target\n")
			}
			if err := invitation.StartCluster(c.Context, t.env); err != nil {
				return cmdline.Fail("haobox join: this node has its files, but the cluster does not start: %v", err)
			}
			return cmdline.Print(t.env.Stdout, "this node joins the cluster; \"haobox status\" shows it\n")
		},
	}
}
