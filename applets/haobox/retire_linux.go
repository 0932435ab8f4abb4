package haobox

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/backup"
	"github.com/haobox/haobox/internal/admin/invitation"
	"github.com/haobox/haobox/internal/admin/retire"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

// lastBackupDir is where "destroy" keeps a backup. No wipe touches it, but a purge of the package does.
const lastBackupDir = "/var/backups/haobox"

// retirement is the result of "node remove", "node replace" and "destroy".
type retirement struct {
	retire.Result
	Backup string `json:"backup,omitempty"`
	// Join is the command for the new machine.
	Join string `json:"join,omitempty"`
}

// retiring returns this node's cluster for a command that asks question before it changes anything.
func (rc retireCommands) retiring(c *cli.Context, question string) retire.Cluster {
	return retire.Cluster{
		Local: rc.local(), Progress: rc.progress, MoveLimit: c.Duration("wait"),
		Confirm: func(plan []string) error {
			rc.progress(strings.Join(plan, "\n"))
			return rc.confirm(c, question)
		},
	}
}

// printRetirement prints a result. done is its first line. The command fails if something is left to do.
func (rc retireCommands) printRetirement(c *cli.Context, r retirement, done string) error {
	lines := append([]string{done}, r.Notes...)
	if r.Passwords != nil {
		lines = append(lines,
			"Change these passwords, which that machine has known:\n  "+strings.Join(r.Passwords, "\n  "))
	}
	if r.Backup != "" {
		lines = append(lines, fmt.Sprintf(`"haobox restore %s" brings it back. That file has its secrets.`, r.Backup))
	}
	if r.Join != "" {
		lines = append(lines, "On the new machine, run:", r.Join)
	}
	err := rc.result(c, r, strings.Join(lines, "\n")+"\n")
	if err == nil && r.Left != nil {
		err = errors.New(strings.Join(r.Left, "\n"+c.Command.HelpName+": "))
	}
	return failed(c, err)
}

func (rc retireCommands) removeNode(c *cli.Context) error {
	err := operands(c, 1, 1)
	if err != nil {
		return err
	}
	node := c.Args().First()
	r, err := rc.retiring(c, "Remove "+node+"?").Remove(c.Context, node, rc.applyOptions(c))
	if err != nil {
		return failed(c, err)
	}
	done := node + " is removed, and no longer trusted."
	switch {
	case !r.Changed:
		done = node + " was removed before."
	case r.Left != nil:
		done = node + " is removed, but not all trust in it has ended."
	}
	return rc.printRetirement(c, retirement{Result: r}, done)
}

func (rc retireCommands) replaceNode(c *cli.Context) error {
	err := operands(c, 1, 1)
	if err != nil {
		return err
	}
	node := c.Args().First()
	r, err := rc.retiring(c, "Replace "+node+"?").Replace(c.Context, node)
	if err != nil {
		return failed(c, err)
	}
	if r.Left != nil { // The old machine could still join under that name.
		return rc.printRetirement(c, retirement{Result: r}, "The old "+node+" has left, but is still trusted. "+
			"Fix that, and repeat this command.")
	}
	ticket, err := invitation.NewInviter(rc.local()).Invite(c.Context, invitation.Terms{Node: node})
	if err != nil {
		return failed(c, fmt.Errorf(`invite the new machine: %w; then run "haobox invite %s"`, err, node))
	}
	return rc.printRetirement(c, retirement{Result: r, Join: ticket.Join},
		"The old "+node+" is out. The new machine needs its name and address, and must answer to its fence entry.")
}

func (rc retireCommands) destroyCluster(c *cli.Context) error {
	err := operands(c, 0, 0)
	if err != nil {
		return err
	}
	r := retirement{Result: retire.Result{Wiped: []string{}}}
	switch {
	case !retire.HasCluster(rc.env):
		return rc.printRetirement(c, r, "This machine belongs to no cluster.")
	case c.Bool("local"):
		return rc.destroyLocal(c, r)
	}
	r.Result, err = rc.retiring(c, "Destroy the cluster?").Destroy(c.Context, func() (err error) {
		r.Backup, err = rc.lastBackup()
		return err
	})
	if err != nil {
		return failed(c, err)
	}
	done := "The cluster is gone from " + strings.Join(r.Wiped, ", ") + "."
	if len(r.Wiped) == 0 {
		done = "The services are stopped, but no node is wiped."
	}
	return rc.printRetirement(c, r, done)
}

func (rc retireCommands) destroyLocal(c *cli.Context, r retirement) error {
	rc.progress("This machine stops the cluster, and loses its configuration, key, secrets and history.\n" +
		"Its services move if another member can run them, and stop otherwise. The other nodes keep it in their\n" +
		`configuration until "haobox node remove" has run on one of them.`)
	err := rc.confirm(c, "Wipe this machine?")
	if err != nil {
		return err
	}
	r.Backup, err = rc.lastBackup()
	if err != nil { // A broken file is a reason for this command, and may be all that is left of somebody's work.
		r.Notes = append(r.Notes, fmt.Sprintf("There is no backup: %v.", err))
		text, unreadable := rc.env.FS.ReadFile(config.Path)
		if unreadable == nil {
			file := fmt.Sprintf("%s/cluster.conf.%d", lastBackupDir, rc.env.Clock.Now().Unix())
			err = rc.env.FS.WriteFile(file, text, 0o600)
			if err != nil {
				return failed(c, fmt.Errorf("keep a copy of %s: %w", config.Path, err))
			}
			r.Notes = append(r.Notes, "A copy of cluster.conf is in "+file+".")
		}
	}
	left, err := retire.ThisMachine(c.Context, rc.env)
	if err != nil {
		return failed(c, err)
	}
	host, _ := rc.env.Hostname() // The name is only for the report.
	r.Changed, r.Wiped, r.Notes = true, []string{host}, append(r.Notes, left...)
	return rc.printRetirement(c, r, "The cluster is gone from this machine.")
}

// lastBackup saves the cluster before it is destroyed, and returns the file.
func (rc retireCommands) lastBackup() (file string, err error) {
	err = rc.env.FS.MkdirAll(lastBackupDir, 0o700)
	if err != nil {
		return "", fmt.Errorf("make the folder for the backup: %w", err)
	}
	saved, err := backup.Save(rc.env, lastBackupDir)
	if err != nil {
		return "", fmt.Errorf("make the backup: %w", err)
	}
	rc.progress("The backup is " + saved.File + ".")
	return saved.File, nil
}

func (rc retireCommands) obeyRetirement(c *cli.Context) error {
	asker := c.Uint("ordered-by")
	if asker == 0 || c.NArg() != 0 {
		return usage(c, `only fenced has this called; you may want "haobox node remove"`)
	}
	return failed(c, retire.Obey(c.Context, rc.env, cluster.NodeID(asker), c.Bool("keep")))
}
