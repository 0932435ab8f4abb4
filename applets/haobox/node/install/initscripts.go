// This file links the init scripts of RHEL 6 into /etc/init.d, for the scripts that call them there.

package install

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"runtime"
	"strings"

	"github.com/haobox/haobox/packaging"
)

// initFolder is never made here. On RHEL 9 it is a symlink of the package chkconfig, which could not be installed over
// a folder. And without that package, "systemctl enable" fails for each name that has an init script.
const initFolder = "/etc/init.d"

// LinkInitScripts makes the links whose names are free.
func (t *Target) LinkInitScripts() error {
	if runtime.GOOS != "linux" {
		return nil
	}
	if _, err := t.FS.Stat(initFolder); errors.Is(err, fs.ErrNotExist) {
		_, err = fmt.Fprintf(t.Out, "leave out the init scripts, because there is no %s; "+
			"to get them, install chkconfig and then haobox again\n", initFolder)
		return err
	}
	return t.aliases(func(alias, unit string) error {
		// service(8) of Red Hat prefers an init script, so ours would hide another program's unit.
		if _, err := t.FS.Lstat(alias); err == nil && !t.isLink(alias, unit) {
			return nil
		}
		return t.addLink(initScriptOf(alias), t.path(packaging.InitScript), "use systemctl with "+unit)
	})
}

// UnlinkInitScripts removes our links, and those to them that "systemctl enable" has made for the runlevels.
func (t *Target) UnlinkInitScripts() error {
	return t.aliases(func(alias, _ string) error {
		script := initScriptOf(alias)
		if !t.isLink(script, t.path(packaging.InitScript)) {
			return nil
		}
		var errs []error
		for _, level := range "0123456" {
			errs = append(errs, t.unlinkInRunlevel("/etc/rc"+string(level)+".d", path.Base(script)))
		}
		return errors.Join(append(errs, t.removeFile(script))...)
	})
}

func (t *Target) unlinkInRunlevel(folder, script string) error {
	entries, err := t.FS.ReadDir(folder)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if link := path.Join(folder, e.Name()); t.isLink(link, "../init.d/"+script) {
			err = errors.Join(err, t.removeFile(link))
		}
	}
	return err
}

func initScriptOf(alias string) string {
	return path.Join(initFolder, strings.TrimSuffix(path.Base(alias), ".service"))
}
