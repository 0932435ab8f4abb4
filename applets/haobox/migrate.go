package haobox

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/fenced/fenceexec"
	"github.com/haobox/haobox/applets/haobox/config/rhel6"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/shell"
)

// exitManualWork is the status of "migrate" when something is left for the administrator to fix.
const exitManualWork = 3

// migrate is "haobox config migrate FILE", which checks and converts a cluster.conf of RHEL 6.
func (fc fileCommands) migrate() *cli.Command {
	return &cli.Command{
		Name:      "migrate",
		Usage:     "check and convert a cluster.conf from RHEL 6",
		ArgsUsage: "FILE",
		Description: "Reports what works as before, what has changed its meaning, and which agents are missing on " +
			"this machine, so run it on one of the new nodes. The exit status is 3 if something is left for you " +
			"to fix.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "o", Usage: "write the corrected file to `NEW`, which must not exist"},
			&cli.BoolFlag{
				Name: "without-gfs2", Usage: "replace GFS2 with XFS on a volume group that moves with its service",
			},
			&cli.BoolFlag{Name: "json", Usage: "print JSON"},
		},
		Action: fc.runMigrate,
	}
}

// runMigrate converts the file, writes the result if -o asks for that, and prints the report.
func (fc fileCommands) runMigrate(c *cli.Context) error {
	if c.NArg() != 1 {
		return exit.Errorf(cmdline.ExitUsage, "haobox config migrate: specify one file, not %d", c.NArg())
	}
	file, to := c.Args().First(), c.String("o")
	if c.IsSet("o") && to == "" {
		return exit.Errorf(cmdline.ExitUsage, "haobox config migrate: -o needs the name of a file")
	}
	doc, err := fc.readConf("haobox config migrate", file)
	if err != nil {
		return err
	}
	report := rhel6.New(doc, rhel6.Machine{
		Rules:       localnode.Rules(c.Context, fc.env, doc, nil),
		HasAgent:    func(agent string) bool { return fenceexec.Installed(fc.env, agent) },
		WithoutGFS2: c.Bool("without-gfs2"),
		HasFile:     fc.exists,
		HasUnit:     fc.hasUnit,
	})
	if to != "" {
		switch _, err := fc.env.FS.Lstat(to); {
		case err == nil:
			return cmdline.Fail("haobox config migrate: %s already exists: give the corrected file another name", to)
		case !errors.Is(err, fs.ErrNotExist):
			return cmdline.Fail("haobox config migrate: write the corrected file: %v", err)
		}
		// The file has the passwords of the old one, so other users must not read it.
		if err := fc.env.FS.WriteFile(to, report.Doc.Bytes(), 0o640); err != nil {
			return cmdline.Fail("haobox config migrate: write the corrected file: %v", err)
		}
	}
	if c.Bool("json") {
		err = cmdline.PrintJSON(fc.env.Stdout, report.Rows)
	} else {
		err = cmdline.Print(fc.env.Stdout, rhel6.Text(report.Rows))
	}
	if err != nil {
		return err
	}
	if to != "" {
		fmt.Fprintf(fc.env.Stderr, "the corrected file is %s; review it with \"haobox config explain %s\"\n",
			to, shell.Word(to))
	}
	if !report.Done() {
		return exit.With(exitManualWork)
	}
	return nil
}

// hasUnit reports whether a systemd unit is installed on this machine.
func (fc fileCommands) hasUnit(unit string) bool {
	dirs := []string{"/etc/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system"}
	return slices.ContainsFunc(dirs, func(dir string) bool { return fc.exists(path.Join(dir, unit)) })
}

func (fc fileCommands) exists(file string) bool {
	_, err := fc.env.FS.Stat(file)
	return err == nil
}
