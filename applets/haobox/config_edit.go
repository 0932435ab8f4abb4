// This file has "haobox config edit":
//  1. It copies the configuration to a private directory, and opens the copy in an editor.
//  2. It shows the change, asks, and applies the copy.
//  3. If someone else has activated a new version meanwhile, it merges that version into the copy, and repeats step 2.
//  4. It removes the directory, unless the change was not applied and the person's work would be lost.

package haobox

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/proc"
)

// editing is one call of "haobox config edit".
type editing struct {
	configCommands
	c *cli.Context
	// file is the private copy, and base the configuration from which that was made.
	file string
	base *xmldoc.Document
}

var errCannotMerge = errors.New("someone else has changed the same lines in the meantime")

func (cc configCommands) editConfig(c *cli.Context) error {
	base, err := cc.fetchConfig(c, clusterops.ConfigQuery{})
	if err != nil {
		return err
	}
	// /var/tmp outlives a boot, as when this node is fenced while somebody types.
	dir := path.Join(cmp.Or(cc.env.Getenv("TMPDIR"), "/var/tmp"), "haobox-edit-"+rand.Text()[:12])
	e := &editing{configCommands: cc, c: c, file: path.Join(dir, "cluster.conf"), base: base}
	err = cc.env.FS.MkdirAll(dir, 0o700)
	if err == nil {
		err = cc.env.FS.WriteFile(e.file, base.Bytes(), 0o600)
	}
	if err != nil {
		return fmt.Errorf("make a copy to edit: %w", err)
	}
	change, err := e.run()
	text, readErr := cc.env.FS.ReadFile(e.file)
	edited := readErr == nil && string(text) != string(e.base.Bytes())
	// A change is accepted if the cluster has taken it. err may still say that a new service does not start.
	if !accepted(change, err) && edited {
		cc.progress(fmt.Sprintf(`your edits were saved; apply them with "haobox config apply %s"`, e.file))
		return err
	}
	left, _ := cc.env.FS.ReadDir(dir) // After an error, the files that were not listed stay, and so does dir.
	// Beside the copy, there may be a swap or backup file of the editor, with work that was never saved to the copy.
	hasEditorFiles := len(left) > 1
	if !accepted(change, err) && hasEditorFiles {
		cc.progress("the editor's files were kept in " + dir)
		return err
	}
	for _, entry := range left { // An editor's copies have the passwords too.
		_ = cc.env.FS.Remove(path.Join(dir, entry.Name()))
	}
	_ = cc.env.FS.Remove(dir) // If this fails, no password is exposed: only the owner can read the directory.
	return cc.changeResult(c, change, outcomeText(change, false), err)
}

// run opens the editor until the cluster takes the file, or the person gives up.
func (e *editing) run() (change api.Change, err error) {
	for {
		err = e.openEditor()
		if err != nil {
			return change, err
		}
		change, err = e.apply()
		if change.RolledBack {
			// The rollback has activated the content of base again, under a new version.
			config.SetVersion(e.base, change.Version)
		}
		final := accepted(change, err) || errors.Is(err, errDeclined) || errors.Is(err, errCannotMerge)
		mayAsk := !e.c.Bool("yes") && e.c.Err() == nil
		if final || !mayAsk {
			return change, err
		}
		e.progress(err.Error()) // A change without an error is accepted, so err is not nil.
		answer, promptErr := e.prompter.Line(e.c.Context, e.env, "Edit again? [y/N] ")
		if promptErr != nil || !strings.HasPrefix(strings.ToLower(strings.TrimSpace(answer)), "y") {
			return change, err
		}
	}
}

// openEditor runs the editor through a shell, because the variables may have options in them.
func (e *editing) openEditor() error {
	editor := cmp.Or(e.env.Getenv("VISUAL"), e.env.Getenv("EDITOR"), "$(command -v editor || echo vi)")
	err := proc.Interact(e.env.Environ(), editor+` "$1"`, e.env.FS.Path(e.file))
	if err != nil {
		return fmt.Errorf("run the editor: %w; nothing was changed; set $VISUAL or $EDITOR to use another editor", err)
	}
	return e.c.Err()
}

// apply applies the copy. It adds what others have changed meanwhile, and then asks again.
func (e *editing) apply() (api.Change, error) {
	for {
		doc, err := e.readFile(e.file)
		if err != nil {
			return api.Change{}, err
		}
		in := application(e.c, doc)
		in.Base = config.Decode(e.base).Version
		if !confchange.Differs(e.base, doc) {
			return api.Change{Version: in.Base}, nil
		}
		change, err := e.reviewAndApply(e.c, in, "Apply this?")
		if !errors.Is(err, clusterops.ErrOutdated) {
			return change, err
		}
		theirs, err := e.fetchConfig(e.c, clusterops.ConfigQuery{})
		if err != nil {
			return change, err
		}
		merged, ok := confchange.Merge(e.base, doc, theirs)
		if !ok {
			return change, fmt.Errorf(`%w, so nothing was changed: "haobox config diff %d" shows what they did`,
				errCannotMerge, in.Base)
		}
		err = e.env.FS.WriteFile(e.file, merged.Bytes(), 0o600)
		if err != nil {
			return change, err
		}
		e.base = theirs
		e.progress("someone else has activated version " + strconv.Itoa(config.VersionOf(theirs)) + " in the " +
			"meantime; your edits were merged into it")
	}
}
