// This file keeps what haobox has overwritten, so that "haobox status" can report it, and a person can get it back.
// The copies are hidden files in the folder of the secrets.

package keystore

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/qnetd"
)

// mentionFor is how long Copies returns a copy that is not a person's change. Our choice: it outlasts a weekend.
const mentionFor = 72 * time.Hour

// Copy is what a file had before haobox overwrote it. It is empty if the file was missing or had the wrong mode.
type Copy struct {
	// Of is the path of the file.
	Of string
	// Undone says that haobox has reverted a person's change. Otherwise the file was damaged, or a command has
	// replaced it.
	Undone bool
}

// Path returns where the copy is: the name is .REASON.KIND.NAME. Only root can read it, and it is removed with the
// secrets when the node is wiped.
func (c Copy) Path() string {
	reason, kind := ".rejected.", secrets.File
	if c.Undone {
		reason = ".undone."
	}
	if c.Of == secrets.KeyPath {
		kind = secrets.Key
	} else if path.Dir(c.Of) == secrets.Dir {
		kind = secrets.Secret
	}
	return fmt.Sprintf("%s/%s%s.%s", secrets.Dir, reason, kind, path.Base(c.Of))
}

// Copies returns the copies that status reports. Those of a person's change come first, and count until they are
// removed. The others count only while they are recent.
func (s Store) Copies() (copies []Copy) {
	list, _ := s.Env.FS.ReadDir(secrets.Dir) // Many clusters have no such folder.
	for _, file := range list {
		if !strings.HasPrefix(file.Name(), ".") {
			continue
		}
		name := secrets.Dir + "/" + file.Name()
		// The name of a copy lacks the folder of its original, so try each file that can have a copy. If it is a
		// secret, its name follows the last dot, because such a name has no dots itself.
		secret := secrets.Dir + "/" + strings.TrimPrefix(path.Ext(file.Name()), ".")
		for _, of := range append(config.FenceFiles(), secrets.KeyPath, corosyncconf.Path, qnetd.Database, secret) {
			undone, rejected := Copy{Of: of, Undone: true}, Copy{Of: of}
			switch {
			case undone.Path() == name:
				copies = slices.Insert(copies, 0, undone)
			case rejected.Path() == name && s.isRecent(name):
				copies = append(copies, rejected)
			}
		}
	}
	return copies
}

func (s Store) isRecent(file string) bool {
	info, err := s.Env.FS.Stat(file)
	return err == nil && s.Env.Clock.Now().Sub(info.ModTime()) < mentionFor
}

// Keep saves the content of a file that is not in the record before the caller overwrites it, and adds a line to the
// history. what says what happens to the file.
func (s Store) Keep(ctx context.Context, c Copy, content []byte, what string) error {
	err := s.makeDir()
	if err == nil {
		err = s.keep(c, content)
	}
	if err != nil {
		return fmt.Errorf("keep a copy of %s: %w", c.Of, err)
	}
	s.Log(ctx, "haobox", what+"; what it had is kept in "+c.Path())
	return nil
}

// keep writes a copy. With empty content, it only renews the time of an earlier copy, or makes an empty one.
func (s Store) keep(c Copy, content []byte) error {
	if len(content) == 0 {
		content, _ = s.Env.FS.ReadFile(c.Path()) // There is usually none.
	}
	return s.Env.FS.WriteFile(c.Path(), content, 0o600)
}

// dropCopies removes the copies of a file that gets a new value. They need no report then, and may hold a secret.
func (s Store) dropCopies(of string) error {
	rejectedErr := s.write(Copy{Of: of}.Path(), nil, 0) // Without a text, write removes the file.
	undoneErr := s.write(Copy{Of: of, Undone: true}.Path(), nil, 0)
	return cmp.Or(rejectedErr, undoneErr)
}
