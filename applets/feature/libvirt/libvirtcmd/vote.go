package libvirtcmd

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/feature/libvirt"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// vote is "haobox vote": it passes on what a hypervisor or a monitor knows about nodes. Such a report to
// fenced is called a vote, but has nothing to do with the votes of quorum.
func vote(s haobox.Session) *cli.Command {
	return &cli.Command{
		Name:      "vote",
		Usage:     "tell fenced that a node is down before corosync notices",
		ArgsUsage: "watch | failed NODE | off NODE | moving NODE | arrived NODE",
		Description: `Run it on every node. "watch" promises reports for the next 90 seconds. "failed" reports a ` +
			"node that has power\nbut cannot run, \"off\" one that has no power. fenced checks each report before " +
			"it acts. \n\nExample for KVM guests:\nvirsh -c URI event --event lifecycle --loop | haobox vote --virsh",
		Flags: []cli.Flag{&cli.BoolFlag{
			Name: "virsh", Usage: "read the output of \"virsh event\" from standard input",
		}},
		Hidden: true,
		Action: func(c *cli.Context) error { return castVote(c, s.Env) },
	}
}

func castVote(c *cli.Context, env platform.Env) error {
	q := api.VoteRequest{Verb: api.VoteVerb(c.Args().Get(0)), Name: c.Args().Get(1), Voter: "haobox vote"}
	// The reports come either from virsh or from the arguments, which are a verb and perhaps a node.
	oneSource := c.Bool("virsh") != c.Args().Present()
	if c.NArg() > 2 || !oneSource {
		return exit.Errorf(cmdline.ExitUsage,
			"haobox vote: use one of: watch, failed NODE, off NODE, moving NODE, arrived NODE, --virsh")
	}
	if c.Bool("virsh") {
		// Follow goes on after a report that fenced has not taken, so that it outlives a restart of fenced.
		undelivered := func(err error) { fmt.Fprintf(env.Stderr, "haobox vote: tell fenced: %v\n", err) }
		if err := libvirt.Follow(c.Context, env, undelivered); err != nil {
			return cmdline.Fail("haobox vote: %v", err)
		}
		return nil
	}
	if err := q.Check(); err != nil {
		return exit.Errorf(cmdline.ExitUsage, "haobox vote: %v", err)
	}
	if err := api.Vote.Call(c.Context, api.NewClient(env.FS), q); err != nil {
		return cmdline.Fail("haobox vote: tell fenced: %v", err)
	}
	return nil
}
