package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
)

// errNoCluster is returned on systems other than Linux, which lack the daemons of the story.
var errNoCluster = errors.New("there is no rgmanager for this system")

// serviceOptions are those of "haobox demo service". The exported ones reach the stage as JSON.
type serviceOptions struct {
	// Keep leaves the cluster running until the command is ended.
	Keep bool `json:"keep"`
	// Loopback is the reduced story.
	Loopback bool `json:"loopback"`
	// Corosync takes real corosync daemons in the place of the embedded engine.
	Corosync bool `json:"corosync"`
	// Nodes is how many there are, 2 or 3.
	Nodes int `json:"nodes"`
	// FenceOnly plays only the acts in which a node freezes, is fenced and returns.
	FenceOnly bool `json:"fence_only"`
	// Logoff is how long the simulated z/VM takes to log a guest off.
	Logoff time.Duration `json:"logoff"`
	// Luci shows the nodes in a web console.
	Luci bool `json:"luci"`
	// Playground is "demo luci": it has no acts, and more nodes.
	Playground bool `json:"playground"`
	// Postgres is the folder of PostgreSQL's programs for "demo postgres", and otherwise "".
	Postgres string `json:"postgres"`
	// luciSocket is the listening socket through which a browser reaches luci.
	luciSocket *os.File
}

// check refuses options that do not go together.
func (o serviceOptions) check() error {
	switch {
	case o.Nodes < 2 || o.Nodes > 3:
		return fmt.Errorf("--nodes %d: it must be 2 or 3", o.Nodes)
	case o.Corosync && o.Loopback:
		return errors.New("--corosync and --loopback: corosync needs nodes with their own network")
	}
	return nil
}

func (t tool) demoService() *cli.Command {
	return &cli.Command{
		Name:  "service",
		Usage: "run a web service on two nodes through moves, crashes and hangs",
		Description: "Each node runs in its own namespaces, and a client sends a request every 10 ms. " +
			"This needs root; without it, a smaller demo runs on loopback addresses.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "keep", Usage: "keep the cluster running at the end, until interrupted"},
			&cli.BoolFlag{Name: "loopback", Usage: "run the smaller demo that needs no root"},
			&cli.BoolFlag{Name: "corosync", Usage: "use real corosync daemons for the membership"},
			&cli.BoolFlag{Name: "luci", Usage: "show the cluster in the web console, and print its address"},
			&cli.IntFlag{Name: "nodes", Value: 2, Usage: "the `NUMBER` of nodes: 2 or 3"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cmdline.Misuse(c, errNoArguments)
			}
			o := serviceOptions{Keep: c.Bool("keep"), Loopback: c.Bool("loopback"), Corosync: c.Bool("corosync"),
				Nodes: c.Int("nodes"),
				Luci:  c.Bool("luci"), Logoff: demoLogoff}
			if err := o.check(); err != nil {
				return cmdline.Misuse(c, err)
			}
			if err := t.runServiceDemo(c.Context, o); err != nil {
				return cmdline.Fail("haobox demo service: %v", err)
			}
			return nil
		},
	}
}

func (t tool) demoLuci() *cli.Command {
	return &cli.Command{
		Name:  "luci",
		Usage: "run three clusters and three free nodes, and show them in the web console",
		Description: "Prints an address and a password, and runs until you press Ctrl-C. As root, the free nodes " +
			"have everything that a web cluster needs: addresses, shared disks and Apache. Without root, " +
			"services can only consist of scripts.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "loopback", Usage: "do not use namespaces, even as root"}},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cmdline.Misuse(c, errNoArguments)
			}
			o := serviceOptions{
				Playground: true, Luci: true, Keep: true, Loopback: c.Bool("loopback"), Nodes: 3, Logoff: demoLogoff,
			}
			if err := t.runServiceDemo(c.Context, o); err != nil {
				return cmdline.Fail("haobox demo luci: %v", err)
			}
			return nil
		},
	}
}

func (t tool) demoPostgres() *cli.Command {
	return &cli.Command{
		Name:        "postgres",
		Usage:       "write to a replicated PostgreSQL through switchovers and failures, and count lost rows",
		Description: "The PostgreSQL server must be installed. Run this as a user other than root.",
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cmdline.Misuse(c, errNoArguments)
			}
			if err := t.runPostgresDemo(c.Context); err != nil {
				return cmdline.Fail("haobox demo postgres: %v", err)
			}
			return nil
		},
	}
}

// demoLogoff is smapid's default: the time that a quick real guest needs to log off.
const demoLogoff = 1500 * time.Millisecond

func (t tool) demoFence() *cli.Command {
	return &cli.Command{
		Name:    "fence",
		Aliases: []string{"freeze"},
		Usage:   "freeze a node, and watch it get fenced (the short version of 'demo service')",
		Flags: []cli.Flag{
			&cli.DurationFlag{Name: "logoff-delay", Value: demoLogoff, Usage: "how long the guest takes to log off"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cmdline.Misuse(c, errNoArguments)
			}
			return t.runFenceDemo(c.Context, c.Duration("logoff-delay"))
		},
	}
}

func (t tool) runFenceDemo(ctx context.Context, logoff time.Duration) error {
	if err := t.runServiceDemo(ctx, serviceOptions{Nodes: 2, FenceOnly: true, Logoff: logoff}); err != nil {
		return cmdline.Fail("haobox demo: %v", err)
	}
	return nil
}
