// Package install adds haobox to a system and removes it: the binary, the symlinks of its applets, and the systemd
// units with their related files.
package install

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/packaging"
	"github.com/haobox/haobox/platform"
)

// Target is where and how haobox is installed.
type Target struct {
	// FS is the root of the system.
	FS platform.FS
	// Prefix is the absolute folder that has sbin, bin and share.
	Prefix string
	// Complete says that the system files, such as systemd units, are included. A link whose place is taken is then
	// left out instead of being an error.
	Complete bool
	// DryRun says what would be done, and changes nothing.
	DryRun bool
	// Out gets a line for each step.
	Out io.Writer
}

func (t *Target) binary() string { return path.Join(t.Prefix, "sbin", "haobox") }

// Install makes links to the binary, and writes the system files if t is Complete. Relative links are below the
// prefix. It goes on after an error, and returns all errors joined.
func (t *Target) Install(links []string) error {
	err := t.eachLink(links, t.link)
	if !t.Complete {
		return err
	}
	return errors.Join(err, t.files(t.write), t.aliases(t.addAlias), t.LinkInitScripts(), t.configurationFolder())
}

// Uninstall removes those links that point to the binary. If t is Complete, it also removes the binary and all system
// files but configuration. Errors are as for Install.
func (t *Target) Uninstall(links []string) error {
	err := t.eachLink(links, t.unlink)
	if !t.Complete {
		return err
	}
	return errors.Join(err, t.removeGuards(), t.UnlinkInitScripts(), t.aliases(t.removeAlias),
		t.files(t.removeSystemFile), t.do("remove "+t.binary(), t.removeBinary))
}

// eachLink calls f with the absolute path of each link. It skips a link that would take the place of the binary.
func (t *Target) eachLink(links []string, f func(name string) error) error {
	var errs []error
	for _, link := range links {
		if t.path(link) != t.binary() {
			errs = append(errs, f(t.path(link)))
		}
	}
	return errors.Join(errs...)
}

// removeGuards lets the units of the cluster's services start again. Nothing would permit that any more.
func (t *Target) removeGuards() (err error) {
	for _, place := range unitguard.Places() {
		guarded, failure := place.List(t.FS)
		err = errors.Join(err, failure)
		for _, unit := range slices.Sorted(maps.Keys(guarded)) {
			what := "remove " + place.File(unit) + "; disable that unit if the cluster still runs it elsewhere"
			err = errors.Join(err, t.do(what, func() error { return place.Remove(t.FS, unit) }))
		}
	}
	return err
}

// removeSystemFile removes a file, unless it is configuration.
func (t *Target) removeSystemFile(f packaging.File) error {
	_, err := t.FS.Lstat(f.Path)
	if errors.Is(err, fs.ErrNotExist) || isConfiguration(f.Path) {
		return nil
	}
	return t.removeFile(f.Path)
}

func (t *Target) removeFile(name string) error {
	return t.do("remove "+name, func() error { return t.FS.Remove(name) })
}

func (t *Target) removeBinary() error {
	err := t.FS.Remove(t.binary())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// files calls f with each file that belongs to the
// system: units and their like. The texts name programs in /usr/sbin, which it replaces with sbin below
// the prefix.
func (t *Target) files(f func(packaging.File) error) error {
	if runtime.GOOS != "linux" {
		return nil
	}
	var errs []error
	for _, file := range packaging.Files() {
		file.Text = bytes.ReplaceAll(file.Text, []byte("/usr/sbin/"), []byte(path.Join(t.Prefix, "sbin")+"/"))
		file.Path = t.path(file.Path)
		errs = append(errs, f(file))
	}
	return errors.Join(errs...)
}

// aliases calls f with the place of each old name of a unit, and with the unit that it stands for.
func (t *Target) aliases(f func(name, unit string) error) error {
	if runtime.GOOS != "linux" {
		return nil
	}
	var errs []error
	for _, alias := range packaging.Aliases() {
		errs = append(errs, f(t.path(alias), packaging.AliasTarget(alias)))
	}
	return errors.Join(errs...)
}

func (t *Target) addAlias(name, unit string) error {
	return t.addLink(name, unit, "use the name "+unit)
}

// addLink never replaces another program's unit or script, because that may be running.
func (t *Target) addLink(name, target, instead string) error {
	_, err := t.FS.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return t.do("link "+name+" -> "+target, func() error { return t.FS.Symlink(target, name) })
	}
	if err != nil || t.isLink(name, target) {
		return err
	}
	_, err = fmt.Fprintf(t.Out, "keep %s, which does not belong to haobox: %s\n", name, instead)
	return err
}

func (t *Target) removeAlias(name, unit string) error {
	if !t.isLink(name, unit) {
		return nil
	}
	return t.removeFile(name)
}

// isLink reports whether name is a symlink with exactly this text.
func (t *Target) isLink(name, target string) bool {
	text, err := t.FS.Readlink(name)
	return err == nil && text == target
}

// isConfiguration reports whether a file belongs to the administrator once it
// is there: it is neither overwritten nor removed.
func isConfiguration(name string) bool { return strings.HasPrefix(name, "/etc/") }

func (t *Target) write(f packaging.File) error {
	old, err := t.FS.ReadFile(f.Path)
	keep := isConfiguration(f.Path) || bytes.Equal(old, f.Text)
	if err == nil && keep {
		return nil
	}
	return t.do("write "+f.Path, func() error {
		if err := t.FS.MkdirAll(path.Dir(f.Path), 0o755); err != nil {
			return err
		}
		return t.FS.WriteFile(f.Path, f.Text, f.Mode)
	})
}

// configurationFolder makes the folder of cluster.conf if it is missing. Others may not read it, because that file has
// passwords.
func (t *Target) configurationFolder() error {
	const name = "/etc/cluster"
	if _, err := t.FS.Stat(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return t.do("make "+name, func() error { return t.FS.MkdirAll(name, 0o750) })
}

// path is a link's place: relative ones are below the prefix.
func (t *Target) path(link string) string {
	if path.IsAbs(link) {
		return path.Clean(link)
	}
	return path.Join(t.Prefix, link)
}

// do says what is done, and does it unless this is a dry run.
func (t *Target) do(what string, f func() error) error {
	if _, err := fmt.Fprintln(t.Out, what); err != nil {
		return fmt.Errorf("write the output: %w", err)
	}
	if t.DryRun {
		return nil
	}
	if err := f(); err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// CopyBinary copies the running binary to its place, unless it is there.
func (t *Target) CopyBinary() error {
	self, err := os.Executable()
	if err != nil {
		return fmt.Errorf("find the running binary: %w", err)
	}
	here, err := os.Stat(self)
	if err != nil {
		return err
	}
	if there, err := t.FS.Stat(t.binary()); err == nil && os.SameFile(here, there) {
		return nil
	}
	return t.do("copy "+self+" to "+t.binary(), func() error {
		data, err := os.ReadFile(self)
		if err != nil {
			return err
		}
		if err := t.FS.MkdirAll(path.Dir(t.binary()), 0o755); err != nil {
			return err
		}
		return t.FS.WriteFile(t.binary(), data, 0o755)
	})
}

// linkText is what a link at name holds: a relative path to the binary, so that
// the tree can be moved and looked at below another root.
func (t *Target) linkText(name string) string {
	rel, err := filepath.Rel(path.Dir(name), t.binary())
	if err != nil {
		return t.binary()
	}
	return rel
}

// link makes one symlink. It never replaces a file.
func (t *Target) link(name string) error {
	info, err := t.FS.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return t.symlink(name)
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink != 0 && t.linksToUs(name):
		return nil
	case info.IsDir():
		return fmt.Errorf("link %s: a directory is in the way; remove it first", name)
	}
	if !t.Complete {
		return fmt.Errorf("link %s: there is a file that does not belong to haobox; %s", name, advice(name))
	}
	_, err = fmt.Fprintf(t.Out, "keep %s, which does not belong to haobox; %s\n", name, advice(name))
	return err
}

// advice says how to run our program if another's file has its place.
func advice(name string) string {
	own := config.OwnAgentName(path.Base(name))
	if own != "" {
		return "use the name " + own + " for our agent"
	}
	return "remove that file first, or run 'haobox " + path.Base(name) + "'"
}

func (t *Target) symlink(name string) error {
	return t.do("link "+name+" -> "+t.linkText(name), func() error {
		if err := t.FS.MkdirAll(path.Dir(name), 0o755); err != nil {
			return err
		}
		return t.FS.Symlink(t.linkText(name), name)
	})
}

// linksToUs reports whether name is a symlink to the installed binary, relative or absolute.
func (t *Target) linksToUs(name string) bool {
	target, err := t.FS.Readlink(name)
	if !path.IsAbs(target) {
		target = path.Join(path.Dir(name), target)
	}
	return err == nil && path.Clean(target) == t.binary()
}

// unlink removes one symlink if it is ours.
func (t *Target) unlink(name string) error {
	info, err := t.FS.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink == 0 || !t.linksToUs(name):
		return nil
	}
	return t.do("remove "+name, func() error { return t.FS.Remove(name) })
}
