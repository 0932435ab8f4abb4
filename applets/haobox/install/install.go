// Package install is the command line of "haobox node install" and "haobox node uninstall". internal/admin/install does the
// work.
package install

import (
	"path"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/install"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// placementFlags returns the flags that install and uninstall share.
func placementFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "root", Value: "/", Usage: "install below `DIR` instead of /"},
		&cli.StringFlag{Name: "prefix", Value: "/usr", Usage: "`DIR` of sbin, bin and share, below the root"},
		&cli.BoolFlag{Name: "dry-run", Usage: "say what would be done and do nothing"},
	}
}

// Command returns "haobox node install". all is the table of applets.
func Command(env platform.Env, all []applet.Entry) *cli.Command {
	return &cli.Command{
		Name:      "install",
		Usage:     "install the binary as PREFIX/sbin/haobox, with the applets' symlinks and the units",
		ArgsUsage: "[APPLET ...]",
		Description: "Without names, everything is installed, except where another program's file is in the way: " +
			"the output names it. With\n" +
			"--force, such a file is kept beside the link with the suffix " + install.SavedSuffix +
			", and uninstall puts it back.",
		Flags: append(placementFlags(),
			&cli.BoolFlag{Name: "force", Usage: "move files out of the way that are not haobox's"},
			&cli.BoolFlag{Name: "no-copy", Usage: "only make the links; the binary is there already"}),
		Action: func(c *cli.Context) error {
			p, links, err := readTarget(c, env, all)
			if err != nil {
				return err
			}
			p.Force = c.Bool("force")
			if !c.Bool("no-copy") {
				err := p.CopyBinary()
				if err != nil {
					return cmdline.Fail("haobox node install: %v", err)
				}
			}
			return cmdline.FailAll([]error{p.Install(links)})
		},
	}
}

// Uninstall returns "haobox node uninstall". all is the table of applets.
func Uninstall(env platform.Env, all []applet.Entry) *cli.Command {
	return &cli.Command{
		Name:      "uninstall",
		Usage:     "remove the applets' symlinks, and without names everything but configuration",
		ArgsUsage: "[APPLET ...]",
		Description: "Only links that point to the installed binary are removed; " +
			"files that install moved away come back. Configuration stays.\n" +
			"While the cluster is running on this machine, only single applets can be removed.",
		Flags: placementFlags(),
		Action: func(c *cli.Context) error {
			p, links, err := readTarget(c, env, all)
			if err != nil {
				return err
			}
			running := runningDaemon(p.FS)
			if p.Complete && running != "" {
				return cmdline.Fail(`haobox node uninstall: %s is running, and this node could neither stop its services `+
					`nor fence without the program: run "haobox node stop" or "haobox node remove" first`, running)
			}
			return cmdline.FailAll([]error{p.Uninstall(links)})
		},
	}
}

// readTarget reads the flags. It also returns the links of the named applets, or of all.
func readTarget(c *cli.Context, env platform.Env, all []applet.Entry) (*install.Target, []string, error) {
	prefix := path.Clean(c.String("prefix"))
	if !path.IsAbs(prefix) {
		return nil, nil, exit.Errorf(cmdline.ExitUsage, "%s: --prefix '%s' is not an absolute path",
			c.Command.HelpName, c.String("prefix"))
	}
	root, err := filepath.Abs(c.String("root"))
	if err != nil {
		return nil, nil, cmdline.Fail("%s: --root: %v", c.Command.HelpName, err)
	}
	p := &install.Target{
		FS: platform.Below(env.FS, root), Prefix: prefix, Complete: !c.Args().Present(), DryRun: c.Bool("dry-run"),
		Out: env.Stdout,
	}
	var entries []applet.Entry
	for _, name := range c.Args().Slice() {
		i := slices.IndexFunc(all, func(e applet.Entry) bool { return e.Answers(name) })
		if i < 0 {
			return nil, nil, exit.Errorf(cmdline.ExitUsage,
				"%s: no applet is called '%s'; 'haobox --list' prints them", c.Command.HelpName, name)
		}
		entries = append(entries, all[i])
	}
	if entries == nil {
		entries = all
	}
	var links []string
	for _, e := range entries {
		links = append(links, e.Links...)
	}
	return p, links, nil
}
