package haobox

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/quorum/qdisk"
	"github.com/haobox/haobox/internal/util/rpc"
)

// qdiskCommands are those subcommands of "haobox quorum disk" that need a running cluster.
type qdiskCommands struct{ connection }

// commands returns the subcommands. Those that are wrapped in q.remote also accept --server. The numbers given to
// action are the least and the most operands.
func (q qdiskCommands) commands() []*cli.Command {
	return []*cli.Command{{
		Name: "add", ArgsUsage: "DEVICE",
		Usage: "format a shared disk as the quorum disk, and set up watchdog fencing",
		Description: "DEVICE must be empty, and may have a different name on the other nodes. Each node needs " +
			"a\nhardware watchdog. No service is interrupted. A failure or Ctrl-C rolls the change back.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "site", Usage: "the `NAME` of the site where the disk is"},
			&cli.StringFlag{Name: "watchdog",
				Usage: "the `PATH` of the watchdog on all nodes (default: /dev/watchdog)"},
			dryRunFlag(), yesFlag(), jsonFlag(),
		},
		Action: action(1, 1, q.add),
	}, q.remote(&cli.Command{
		Name: "status", ArgsUsage: " ", Usage: "show the disk's votes and the watchdog of each node",
		Flags: []cli.Flag{jsonFlag()}, Action: action(0, 0, q.status),
	}), q.remote(&cli.Command{
		Name: "remove", ArgsUsage: " ", Usage: "remove the quorum disk and its fence method from the cluster",
		Flags: []cli.Flag{dryRunFlag(), forceFlag(), yesFlag(), jsonFlag()}, Action: action(0, 0, q.remove),
	})}
}

func (q qdiskCommands) add(c *cli.Context) error {
	in := qdisk.Settings{
		Device: c.Args().First(), Site: c.String("site"), Watchdog: c.String("watchdog"), Check: c.Bool("dry-run"),
	}
	change, err := callLong(c, q.connection, qdisk.Add, in)
	wouldChange := in.Check && change.Changed
	if err == nil && wouldChange {
		// printChange would say that all members accept the new cluster.conf. But this dry run has not asked them,
		// because they can try the file only when the disk has its label.
		return q.result(c, change, changeText(change)+"would change: nothing was done\n")
	}
	return q.printChange(c, change, eachLineFailed(c, err))
}

func (q qdiskCommands) remove(c *cli.Context) error {
	change, err := call(c, q.connection, qdisk.Remove, changeOptions(c))
	return q.printChange(c, change, err)
}

func (q qdiskCommands) status(c *cli.Context) error {
	s, err := call(c, q.connection, qdisk.GetStatus, rpc.None{})
	if err != nil {
		return err
	}
	fencing := `none; "haobox quorum disk add DEVICE" adds it`
	if s.Fencing {
		fencing = "fence_qdisk"
	}
	var text strings.Builder
	fmt.Fprintf(&text, "Label:    %s\nSite:     %s\nVotes:    %d\nFencing:  %s\n\n",
		cmp.Or(s.Label, "not set"), cmp.Or(s.Site, "not set"), s.Votes, fencing)
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tDEVICE\tSTATE\tVOTES\tWATCHDOG")
	for _, n := range s.Nodes {
		votes, watchdog := "-", "-"
		if n.Voting {
			votes = "yes"
		} else if n.NextInLine {
			votes = "if the master fails"
		}
		if n.WatchdogSeconds > 0 {
			watchdog = fmt.Sprintf("%.0f s", n.WatchdogSeconds)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n",
			n.Name, cmp.Or(n.Device, "-"), cmp.Or(n.State, "unknown"), votes, watchdog)
	}
	_ = table.Flush() // It writes to memory.
	if err := q.result(c, s, text.String()); err != nil {
		return err
	}
	return s.Err() // The table is printed even if the status makes the command fail.
}
