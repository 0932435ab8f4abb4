// This file has the command that restores a backup. backup.Prepare chooses one of three modes:
//   - Apply: the cluster is running on this node, and gets the saved configuration.
//   - Rejoin: this node is stopped or new, and joins other nodes that have quorum.
//   - Rebuild: this node is stopped or new, and starts the cluster because no node is known to have quorum.

package haobox

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/cluster/backup"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/applets/internal/cmdline"
)

// restore is "haobox cluster restore FILE".
func (bc backupCommands) restore() *cli.Command {
	return &cli.Command{
		Name: "restore", ArgsUsage: "FILE",
		Usage: "restore the configuration, a node or the whole cluster from a backup",
		Description: "In a running cluster, this applies the saved configuration, and keeps the current nodes. " +
			"On a stopped or newly installed node, it restores the files and starts the cluster. " +
			"It looks for the other nodes first, and joins them if they are running.",
		Flags: []cli.Flag{
			dryRunFlag(), jsonFlag(), yesFlag(), noFirewallFlag(), passphraseFlag(),
			&cli.BoolFlag{Name: "with-nodes", Usage: "replace the current list of nodes with that in the backup"},
			&cli.BoolFlag{
				Name:  "others-are-off",
				Usage: "confirm that all unreachable nodes are off, including any added after the backup",
			},
		},
		HideHelpCommand: true,
		Action:          func(c *cli.Context) error { return failed(c, bc.restoreFile(c)) },
	}
}

// restoreFile shows what the restore would do, asks for confirmation, and does it.
func (bc backupCommands) restoreFile(c *cli.Context) error {
	err := operands(c, 1, 1)
	if err != nil {
		return err
	}
	archive, err := backup.Open(bc.env.FS, c.Args().First(), bc.protection(c))
	if err != nil {
		return err
	}
	bc.progress(fmt.Sprintf("the backup is from %s: version %d of cluster %s, with %s",
		archive.Time.In(cmdline.Zone(bc.env)).Format(time.DateTime), archive.Version, archive.Cluster,
		strings.Join(archive.Nodes, ", ")))
	o := backup.Options{ApplyOptions: bc.applyOptions(c), WithNodes: c.Bool("with-nodes")}
	o.Progress = bc.progress
	o.Start = setup.Machine{Node: bc.local().Node, Progress: bc.progress, MayOpen: bc.mayOpen(c)}.Enable
	r, err := backup.Prepare(c.Context, bc.local(), archive, o)
	if err != nil {
		return err
	}
	dryRun := c.Bool("dry-run")
	if dryRun {
		return bc.result(c, r, restorePlan(r)+restoreOutcome(r, dryRun))
	}
	fmt.Fprint(bc.env.Stderr, restorePlan(r))
	switch {
	case r.Mode == backup.Rebuild:
		err = bc.confirmOthersOff(c, r)
	case r.Changed:
		err = bc.confirm(c, "Restore it?")
	}
	if err == nil {
		err = r.Do(c.Context)
	}
	if err != nil {
		return err
	}
	return bc.result(c, r, restoreOutcome(r, dryRun)+asLines(r.Next))
}

func restorePlan(r *backup.Restore) string {
	if r.Mode == backup.Apply && r.Changed {
		return changeText(r.Change)
	}
	return asLines(slices.Concat(r.Diff, r.Notes))
}

// restoreOutcome returns the line that says what the restore has done, or would do.
func restoreOutcome(r *backup.Restore, dryRun bool) string {
	switch {
	case r.Mode == backup.Apply:
		return outcomeText(r.Change, dryRun)
	case dryRun && r.Mode == backup.Rebuild:
		return fmt.Sprintf("would change: this node would start with version %d, if you confirm that %s are off\n",
			r.Version, otherNodes(r))
	case dryRun:
		return fmt.Sprintf("would change: this node would join the others with version %d\n", r.Version)
	case r.Quorate:
		return fmt.Sprintf("changed: this node is running with version %d, and has quorum\n", r.Version)
	}
	return fmt.Sprintf("changed: this node is running with version %d, and is waiting for quorum\n", r.Version)
}

// otherNodes describes the nodes that must be off for a rebuild: those that have not answered, and those that the
// backup cannot know of.
func otherNodes(r *backup.Restore) string {
	if len(r.Silent) == 0 {
		return "all nodes that were added after the backup"
	}
	return strings.Join(r.Silent, ", ") + " and all nodes that were added after the backup"
}

// confirmOthersOff has the person confirm that all other nodes are off, before this node starts the cluster from the
// backup. --yes is not enough, because people give it by habit, and a wrong answer can run services twice.
func (bc backupCommands) confirmOthersOff(c *cli.Context, r *backup.Restore) error {
	if c.Bool("others-are-off") {
		return nil
	}
	bc.progress("No node with quorum responds, but one may be running out of this node's reach. If so, " +
		"services\nwould run twice and could corrupt their data. Make sure that " + otherNodes(r) + " are off.")
	if !c.Bool("yes") {
		answer, err := bc.prompter.Line(c.Context, bc.env, "If they are, type 'off': ")
		if err == nil && strings.TrimSpace(answer) == "off" {
			return nil
		}
	}
	return errors.New("nothing was done; if the other nodes are off, type 'off', or use --others-are-off")
}

func asLines(lines []string) string {
	if len(lines) == 0 {
		return ""
	}
	return strings.Join(lines, "\n") + "\n"
}
