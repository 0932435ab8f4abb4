// Package install is the command line of "haobox node install" and "haobox node uninstall".
// applets/haobox/node/install does the work.
package install

import (
	"errors"
	"path"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/haobox/node/install"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// placementFlags returns the flags that install and uninstall share.
func placementFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "root", Value: "/", Usage: "use `DIR` as the root directory"},
		&cli.StringFlag{Name: "prefix", Value: "/usr", Usage: "the `DIR` that contains sbin, bin and share"},
		&cli.BoolFlag{Name: "dry-run", Usage: "show what would happen, without changing anything"},
		// The packages call this. They cannot contain these links, because /etc/init.d may be missing or be a symlink.
		&cli.BoolFlag{Name: "init-scripts", Hidden: true},
	}
}

// Command returns "haobox node install". all is the table of applets, which are the commands that the binary
// provides through symlinks.
func Command(env platform.Env, all []applet.Entry) *cli.Command {
	return &cli.Command{
		Name:      "install",
		Usage:     "install the binary, the applets' symlinks and the systemd units on this machine",
		ArgsUsage: "[APPLET ...]",
		Description: "Installs the binary as PREFIX/sbin/haobox, and the named applets or all of them. " +
			"Files of other programs are reported and left alone.",
		Flags: append(placementFlags(),
			&cli.BoolFlag{Name: "no-copy", Usage: "only create the links, because the binary is already installed"}),
		Action: func(c *cli.Context) error {
			target, links, err := readTarget(c, env, all)
			if err != nil {
				return err
			}
			if c.Bool("init-scripts") {
				return cmdline.FailAll([]error{target.LinkInitScripts()})
			}
			if !c.Bool("no-copy") {
				err := target.CopyBinary()
				if err != nil {
					return cmdline.Fail("haobox node install: %w", err)
				}
			}
			return cmdline.FailAll([]error{target.Install(links)})
		},
	}
}

// Uninstall returns "haobox node uninstall". all is the table of applets.
func Uninstall(env platform.Env, all []applet.Entry) *cli.Command {
	return &cli.Command{
		Name:      "uninstall",
		Usage:     "remove haobox, or some applets, from this machine",
		ArgsUsage: "[APPLET ...]",
		Description: "Removes only links that point to the installed binary. " +
			"The configuration is kept. While the cluster is running on this machine, " +
			"you can only remove individual applets.",
		Flags: placementFlags(),
		Action: func(c *cli.Context) error {
			target, links, err := readTarget(c, env, all)
			if err != nil {
				return err
			}
			if c.Bool("init-scripts") {
				return cmdline.FailAll([]error{target.UnlinkInitScripts()})
			}
			running := runningDaemon(target.FS)
			if target.Complete && running != "" { // Complete means that no applet was named.
				return cmdline.Fail("haobox node uninstall: %s is running, and this node could neither stop its "+
					`services nor fence without the program: run "haobox node stop" or "haobox node remove" first`,
					running)
			}
			guarded, _ := unitguard.Lasting.List(target.FS) // Uninstall reports the error.
			err = target.Uninstall(links)
			_, notBooted := target.FS.Stat("/run/systemd/system")
			if len(guarded) > 0 && target.Complete && !target.DryRun && notBooted == nil {
				err = errors.Join(err, unitguard.Reload(c.Context, env.Runner))
			}
			return cmdline.FailAll([]error{err})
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
	target := &install.Target{
		FS: platform.Below(env.FS, root), Prefix: prefix, Complete: !c.Args().Present(), DryRun: c.Bool("dry-run"),
		Out: env.Stdout,
	}
	var entries []applet.Entry
	for _, name := range c.Args().Slice() {
		i := slices.IndexFunc(all, func(e applet.Entry) bool { return e.Answers(name) })
		if i < 0 {
			return nil, nil, exit.Errorf(cmdline.ExitUsage,
				"%s: unknown applet '%s'; 'haobox --list' lists them", c.Command.HelpName, name)
		}
		entries = append(entries, withLinksFor(name, all[i]))
	}
	if entries == nil {
		entries = all
	}
	var links []string
	for _, e := range entries {
		links = append(links, e.Links...)
	}
	return target, links, nil
}

// withLinksFor returns e with the links that name asks for. Some fence agents have two names: the usual one, which the
// distribution's agent may have too, and one that only haobox uses. If name is the latter, only its link is kept.
func withLinksFor(name string, e applet.Entry) applet.Entry {
	if name == config.OwnAgentName(e.Name) {
		e.Links = slices.DeleteFunc(slices.Clone(e.Links), func(link string) bool { return path.Base(link) != name })
	}
	return e
}
