// Package install is "haobox install" and "haobox uninstall": they add and remove
// the binary, its symlinks and its system files.
package install

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/packaging"
	"github.com/haobox/haobox/platform"
)

// savedSuffix is what a file is called that made room for one of our links;
// uninstall puts it back.
const savedSuffix = ".before-haobox"

// placement is where the links go and what they point to.
type placement struct {
	fs     platform.FS
	prefix string // absolute, below the root
	binary string // the installed binary, absolute, below the root
	force  bool
	all    bool // no applet was named: what cannot be installed is left out
	dryRun bool
	out    io.Writer
}

// flags that install and uninstall share.
func placementFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "root", Value: "/", Usage: "install below `DIR` instead of /"},
		&cli.StringFlag{Name: "prefix", Value: "/usr", Usage: "`DIR` of sbin, bin and share, below the root"},
		&cli.BoolFlag{Name: "dry-run", Usage: "say what would be done and do nothing"},
	}
}

// Command returns "haobox install". all is the table of applets.
func Command(env platform.Env, all []applet.Entry) *cli.Command {
	return &cli.Command{
		Name: "install",
		Usage: "copy the binary to PREFIX/sbin/haobox, make the applets' symlinks, " +
			"write the systemd units and related files",
		ArgsUsage: "[APPLET ...]",
		Description: "Without names, everything is installed, except where another program's file is in the way: " +
			"the output names it. With\n" +
			"--force, such a file is kept beside the link with the suffix " + savedSuffix +
			", and uninstall puts it back.",
		Flags: append(placementFlags(),
			&cli.BoolFlag{Name: "force", Usage: "move files out of the way that are not haobox's"},
			&cli.BoolFlag{Name: "no-copy", Usage: "only make the links; the binary is there already"}),
		Action: func(c *cli.Context) error {
			p, links, err := place(c, env, all)
			if err != nil {
				return err
			}
			p.force, p.all = c.Bool("force"), !c.Args().Present()
			var errs []error
			if !c.Bool("no-copy") {
				if err := p.copyBinary(); err != nil {
					return cmdline.Fail("haobox install: %v", err)
				}
			}
			for _, name := range links {
				errs = append(errs, p.link(name))
			}
			if p.all {
				errs = append(errs, p.files(p.write), p.configurationFolder())
			}
			return cmdline.FailAll(errs)
		},
	}
}

// Uninstall returns "haobox uninstall". all is the table of applets.
func Uninstall(env platform.Env, all []applet.Entry) *cli.Command {
	return &cli.Command{
		Name:      "uninstall",
		Usage:     "remove the applets' symlinks, and without names everything but configuration",
		ArgsUsage: "[APPLET ...]",
		Description: "Only links that point to the installed binary are removed; " +
			"files that install moved away come back. Configuration stays.",
		Flags: placementFlags(),
		Action: func(c *cli.Context) error {
			p, links, err := place(c, env, all)
			if err != nil {
				return err
			}
			var errs []error
			for _, name := range links {
				errs = append(errs, p.unlink(name))
			}
			if !c.Args().Present() {
				errs = append(errs, p.files(func(name string, _ []byte) error {
					if _, err := p.fs.Lstat(name); errors.Is(err, fs.ErrNotExist) || isConfiguration(name) {
						return nil
					}
					return p.do("remove "+name, func() error { return p.fs.Remove(name) })
				}))
				errs = append(errs, p.do("remove "+p.binary, func() error {
					if err := p.fs.Remove(p.binary); !errors.Is(err, fs.ErrNotExist) {
						return err
					}
					return nil
				}))
			}
			return cmdline.FailAll(errs)
		},
	}
}

// files calls f with the place and the text of each file that belongs to the
// system: units and their like. Units have the paths of the prefix.
func (p *placement) files(f func(name string, text []byte) error) error {
	if runtime.GOOS != "linux" {
		return nil
	}
	var errs []error
	for _, file := range packaging.Files() {
		text := bytes.ReplaceAll(file.Text, []byte("/usr/sbin/"), []byte(path.Join(p.prefix, "sbin")+"/"))
		errs = append(errs, f(p.path(file.Path), text))
	}
	return errors.Join(errs...)
}

// isConfiguration reports whether a file belongs to the administrator once it
// is there: it is neither overwritten nor removed.
func isConfiguration(name string) bool { return strings.HasPrefix(name, "/etc/") }

func (p *placement) write(name string, text []byte) error {
	if old, err := p.fs.ReadFile(name); err == nil && (isConfiguration(name) || bytes.Equal(old, text)) {
		return nil
	}
	return p.do("write "+name, func() error {
		if err := p.fs.MkdirAll(path.Dir(name), 0o755); err != nil {
			return err
		}
		return p.fs.WriteFile(name, text, 0o644)
	})
}

// configurationFolder makes the folder of cluster.conf, which has passwords.
func (p *placement) configurationFolder() error {
	const name = "/etc/cluster"
	if _, err := p.fs.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return p.do("make "+name, func() error { return p.fs.MkdirAll(name, 0o750) })
}

// place reads the flags. It also returns the links of the named applets, or of all.
func place(c *cli.Context, env platform.Env, all []applet.Entry) (*placement, []string, error) {
	prefix := path.Clean(c.String("prefix"))
	if !path.IsAbs(prefix) {
		return nil, nil, exit.Errorf(cmdline.ExitUsage, "haobox %s: --prefix '%s' is not an absolute path",
			c.Command.Name, c.String("prefix"))
	}
	root, err := filepath.Abs(c.String("root"))
	if err != nil {
		return nil, nil, cmdline.Fail("haobox %s: --root: %v", c.Command.Name, err)
	}
	p := &placement{
		fs: platform.Below(env.FS, root), prefix: prefix, binary: path.Join(prefix, "sbin", "haobox"),
		dryRun: c.Bool("dry-run"), out: env.Stdout,
	}
	var entries []applet.Entry
	for _, name := range c.Args().Slice() {
		i := slices.IndexFunc(all, func(e applet.Entry) bool { return e.Answers(name) })
		if i < 0 {
			return nil, nil, exit.Errorf(cmdline.ExitUsage,
				"haobox %s: no applet is called '%s'; 'haobox --list' prints them", c.Command.Name, name)
		}
		entries = append(entries, all[i])
	}
	if entries == nil {
		entries = all
	}
	var links []string
	for _, e := range entries {
		for _, link := range e.Links {
			if name := p.path(link); name != p.binary {
				links = append(links, name)
			}
		}
	}
	return p, links, nil
}

// path is a link's place: relative ones are below the prefix.
func (p *placement) path(link string) string {
	if path.IsAbs(link) {
		return path.Clean(link)
	}
	return path.Join(p.prefix, link)
}

// do says what is done, and does it unless this is a dry run.
func (p *placement) do(what string, f func() error) error {
	if _, err := fmt.Fprintln(p.out, what); err != nil {
		return fmt.Errorf("write the output: %w", err)
	}
	if p.dryRun {
		return nil
	}
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// copyBinary copies the running binary to its place, unless it is there.
func (p *placement) copyBinary() error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the running binary: %w", err)
	}
	here, err := os.Stat(self)
	if err != nil {
		return err
	}
	if there, err := p.fs.Stat(p.binary); err == nil && os.SameFile(here, there) {
		return nil
	}
	return p.do("copy "+self+" to "+p.binary, func() error {
		data, err := os.ReadFile(self)
		if err != nil {
			return err
		}
		if err := p.fs.MkdirAll(path.Dir(p.binary), 0o755); err != nil {
			return err
		}
		return p.fs.WriteFile(p.binary, data, 0o755)
	})
}

// target is what a link at name holds: a relative path to the binary, so that
// the tree can be moved and looked at below another root.
func (p *placement) target(name string) string {
	rel, err := filepath.Rel(path.Dir(name), p.binary)
	if err != nil {
		return p.binary
	}
	return rel
}

// link makes one symlink.
func (p *placement) link(name string) error {
	switch info, err := p.fs.Lstat(name); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink != 0 && p.linksToUs(name):
		return nil
	case info.IsDir():
		return fmt.Errorf("link %s: a folder is in the way; remove it first", name)
	case !p.force && p.all:
		_, err := fmt.Fprintf(p.out, "keep %s, which is not haobox's: 'haobox install --force %s' replaces it\n",
			name, path.Base(name))
		return err
	case !p.force:
		return fmt.Errorf("link %s: there is a file that is not haobox's; --force keeps it as %s",
			name, name+savedSuffix)
	default:
		err := p.do("move "+name+" to "+name+savedSuffix, func() error {
			if _, err := p.fs.Lstat(name + savedSuffix); err == nil {
				return errors.New("an older saved file is in the way")
			}
			return p.fs.Rename(name, name+savedSuffix)
		})
		if err != nil {
			return err
		}
	}
	return p.do("link "+name+" -> "+p.target(name), func() error {
		if err := p.fs.MkdirAll(path.Dir(name), 0o755); err != nil {
			return err
		}
		return p.fs.Symlink(p.target(name), name)
	})
}

// linksToUs reports whether name is a symlink to the installed binary, relative or absolute.
func (p *placement) linksToUs(name string) bool {
	target, err := p.fs.Readlink(name)
	if !path.IsAbs(target) {
		target = path.Join(path.Dir(name), target)
	}
	return err == nil && path.Clean(target) == p.binary
}

// unlink removes one symlink if it is ours and puts back what it replaced.
func (p *placement) unlink(name string) error {
	switch info, err := p.fs.Lstat(name); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink == 0 || !p.linksToUs(name):
		return nil
	}
	if err := p.do("remove "+name, func() error { return p.fs.Remove(name) }); err != nil {
		return err
	}
	if _, err := p.fs.Lstat(name + savedSuffix); err != nil {
		return nil
	}
	return p.do("move "+name+savedSuffix+" to "+name, func() error { return p.fs.Rename(name+savedSuffix, name) })
}
