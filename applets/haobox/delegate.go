// This file has the verbs whose work an applet does, so that nobody needs to know that applet. An applet is another
// command in the same binary, such as fence_node.

package haobox

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// runApplet runs the applet args[0] in this process. A failure gets the name and the exit status of the command in c.
// An applet that t.Applets lacks is one that is built only for Linux.
func (t tool) runApplet(c *cli.Context, env platform.Env, args ...string) error {
	for _, e := range t.Applets {
		if e.Name != args[0] {
			continue
		}
		err := e.Run(c.Context, env, args)
		result := outcomeOf(err) // It has the exit status, and the message that the applet would print at its end.
		switch {
		case result.Status == 0:
			return nil
		case result.Error == "": // The applet has printed what is wrong.
			return exit.With(cmdline.ExitFailed)
		case errors.Is(err, fs.ErrPermission): // Keep the cause, so that the user is advised to run it as root.
			return cmdline.Fail("%s: %w", c.Command.HelpName, err)
		default:
			return failed(c, errors.New(strings.TrimPrefix(result.Error, e.Name+": ")))
		}
	}
	return cmdline.Fail("%s runs on Linux only", c.Command.HelpName)
}

// allOnStdout returns the environment for an applet that prints its result on standard error.
func (t tool) allOnStdout() platform.Env {
	env := t.env
	env.Stderr = env.Stdout
	return env
}

// configCheck is "haobox config check".
func (t tool) configCheck() *cli.Command {
	return &cli.Command{
		Name: "check", Usage: "check a cluster.conf for errors, without a running cluster", ArgsUsage: "[FILE]",
		Description: "FILE defaults to " + config.Path + ". Warnings do not affect the exit status. " +
			`To check it on all nodes, run "haobox config apply --dry-run FILE".`,
		Action: action(0, 1, func(c *cli.Context) error {
			file := config.File(t.env.Getenv)
			if c.NArg() > 0 {
				file = c.Args().First()
			}
			return t.runApplet(c, t.allOnStdout(), "ccs_config_validate", "-f", file)
		}),
	}
}

// fenceHistory is "haobox fence history".
func (t tool) fenceHistory() *cli.Command {
	return &cli.Command{
		Name: "history", Usage: "show which nodes were fenced, when, by whom and how", ArgsUsage: "[NODE]",
		Flags: []cli.Flag{jsonFlag()},
		Action: action(0, 1, func(c *cli.Context) error {
			args := []string{"fence_history", "--node", c.Args().First()}
			if !c.Bool("json") {
				return t.runApplet(c, t.env, args...)
			}
			// The applet prints one JSON object on each line. This command prints them as one array.
			var lines bytes.Buffer
			env, entries := t.env, []json.RawMessage{}
			env.Stdout = &lines
			if err := t.runApplet(c, env, append(args, "--json")...); err != nil {
				return err
			}
			for line := range bytes.Lines(lines.Bytes()) {
				entries = append(entries, line)
			}
			return cmdline.PrintJSON(t.env.Stdout, entries)
		}),
	}
}

// unfence is "haobox node unfence".
func (t tool) unfence() *cli.Command {
	return &cli.Command{
		Name: "unfence", Usage: "give this node access to shared storage, if you use storage fencing",
		Description: "Runs the <unfence> devices of this node, as happens whenever it starts. You need this after " +
			"adding a device such as fence_scsi to a running cluster. If the node was fenced, reboot it instead.",
		Action: action(0, 0, func(c *cli.Context) error {
			st, err := t.local().Status(c.Context)
			if err != nil {
				return err
			}
			domain, err := api.GetFenceDomain.Call(c.Context, api.NewClient(t.env.FS))
			if err != nil {
				return fmt.Errorf("ask fenced whether this node is a member: %w", err)
			}
			if doubt := membershipDoubt(st.Quorate, domain); doubt != "" {
				return fmt.Errorf(`%s, so another node may have fenced it on purpose; see "haobox status"`, doubt)
			}
			return t.runApplet(c, t.allOnStdout(), "fence_node", "-U", "-v")
		}),
	}
}

// membershipDoubt says why this node may have been cut off from the cluster, or returns "". Such a node must not
// unfence itself: the others may have taken its storage away, and be running its services. Quorum alone does not rule
// that out, because in a two-node cluster both nodes keep quorum when the network between them fails.
func membershipDoubt(quorate bool, d api.FenceDomain) string {
	// A full member has completed its join, knows the domain's present state, and was not cut off from it.
	fullMember := d.Established && d.Current && !d.Stale
	switch {
	case !quorate:
		return "this node has no quorum"
	case !fullMember:
		return "this node is not a full member of the fence domain"
	case len(d.Victims) > 0 || d.Wait != api.PhaseIdle:
		return "this node is waiting for fencing or for a membership change"
	}
	return ""
}
