// Package keystore writes the record of a node's keys and secrets, repairs their files, and exchanges the record with
// the other members. Package secrets has the rules of the record; see also docs/design.md.
//
// The record has an entry with the value of each key and secret, and each entry has a file from which programs read
// it. Each new value is a new "generation". A file that differs from its entry is either an "edit", which a person has
// made and which stays, or damage, which is repaired. What a repair overwrites is kept as a Copy. A value is "adopted"
// if it was found in the nodes' files, and not given to a command. An entry is "lost" if this node has no intact copy
// of its value.
package keystore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

const (
	// lockLimit bounds the wait for other writers. Our choice: each writes a few small files.
	lockLimit = 30 * time.Second
	lockEvery = 10 * time.Millisecond
)

// recordFiles store the record, and are written in this order. The first has all of it. The second is an index on
// /var, without the values, which shows if the first is lost or old.
var recordFiles = []string{secrets.RecordPath, secrets.IndexPath}

// Store is the record of this node. Any process of root may use it at any time, and it needs no daemon.
type Store struct {
	Env platform.Env
	// KeyConfirmed says that the cluster is known to use the recorded key. Only then may a repair overwrite a key file
	// that has a wholly different key; see OtherKey.
	KeyConfirmed bool
}

// Update changes the record of this node, and makes the files match it, except those that a person has edited. A file
// that cannot be written is an error only if the change has given it a new value. Faults reports the others.
//
// The order of the writes matters if the process is interrupted:
//
//  1. The files of the secrets come first. After the record, their old values would look like edits, and would stay.
//  2. The record follows.
//  3. The key file comes last. If it is not written, a later repair takes the new key from the record.
func (s Store) Update(ctx context.Context, change func(*secrets.Record) error) error {
	unlock, err := s.lock(ctx)
	if err != nil {
		return fmt.Errorf("lock the record of keys and secrets: %w", err)
	}
	defer unlock()
	before, err := secrets.Load(s.Env.FS)
	if err != nil {
		return fmt.Errorf("read the record of keys and secrets: %w", err)
	}
	r, stale := before, s.staleRecordFiles(before)
	if err := change(&r); err != nil {
		return err
	}
	repairs, secretsErr := s.writeFiles(before, r, secrets.Secret, secrets.File)
	if err := s.save(r); err != nil {
		return err
	}
	keyRepairs, keyErr := s.writeFiles(before, r, secrets.Key)
	repairs = append(repairs, keyRepairs...)
	err = cmp.Or(secretsErr, keyErr)
	for _, file := range stale {
		if !slices.Contains(s.staleRecordFiles(r), file) {
			repairs = append(repairs, "repaired the record "+file+", which was missing, damaged or old")
		}
	}
	if repairs == nil {
		return err
	}
	by := s.Origin(ctx, "haobox")
	for _, text := range repairs {
		s.Note(&r, by, text)
	}
	saveErr := s.save(r) // The history needs the repairs, even if another file could not be written.
	return cmp.Or(err, saveErr)
}

// Repair restores what is damaged from the intact copies on this node. It writes nothing if all is well.
func (s Store) Repair(ctx context.Context) error {
	r, err := secrets.Load(s.Env.FS)
	if err != nil || s.Faults(r) == nil {
		return err
	}
	return s.Update(ctx, func(*secrets.Record) error { return nil })
}

// Reset forgets the keys and secrets of the cluster to which this machine has belonged, and leaves their files.
func (s Store) Reset(ctx context.Context) error {
	return s.Update(ctx, func(r *secrets.Record) error {
		r.Forget(secrets.Key, secrets.Secret, secrets.File)
		r.Cluster, r.History = "", nil
		return nil
	})
}

// Enter prepares the record for use in a cluster. If the record belongs to another cluster, Enter drops its entries,
// because their generations could win over this cluster's. The cluster may only have been renamed, so the files stay,
// as if a person had placed them. The entry of the key stays too, because each boot checks it.
func (s Store) Enter(ctx context.Context, cluster string) error {
	old, err := secrets.Load(s.Env.FS)
	// After an error, old has what could be read. If that is of another cluster, Repair runs into the error again.
	if !old.Foreign(cluster) {
		return err
	}
	if err := s.Repair(ctx); err != nil {
		return err
	}
	by := s.Origin(ctx, "haobox")
	return s.Update(ctx, func(r *secrets.Record) error {
		if r.Foreign(cluster) {
			*r = secrets.Record{Cluster: cluster, Entries: r.Of(secrets.Key)}
			s.Note(r, by, "dropped the record of cluster "+old.Cluster+", and kept its files")
		}
		return nil
	})
}

// Origin describes a change that is made now, on this node. by names who makes it.
func (s Store) Origin(ctx context.Context, by string) secrets.Origin {
	o := secrets.Origin{Time: s.Env.Clock.Now().UTC(), By: by}
	if conf, err := localnode.RunningConfig(s.Env); err == nil {
		o.Node, _ = localnode.LocalName(ctx, s.Env, conf) // A machine that is no node has no name.
	}
	return o
}

// Note adds a line to the history in r. "haobox config history" shows it on all nodes.
func (s Store) Note(r *secrets.Record, by secrets.Origin, text string) {
	n := secrets.Note{Origin: by, Text: text}
	if conf, err := localnode.RunningConfig(s.Env); err == nil {
		n.Version = conf.Version
	}
	r.Log(n)
}

// Log saves a line in the history about something that has already happened. It ignores errors, because a gap in the
// history must not make that look like a failure.
func (s Store) Log(ctx context.Context, by, text string) {
	origin := s.Origin(ctx, by)
	_ = s.Update(ctx, func(r *secrets.Record) error {
		s.Note(r, origin, text)
		return nil
	})
}

// Faults returns the files of this node that do not match r, and are not edits.
func (s Store) Faults(r secrets.Record) (faults finding.List) {
	const unwritable = "check that its file system is writable and not full; it will then be repaired automatically"
	for _, file := range s.staleRecordFiles(r) {
		faults.Add(finding.Bad, "the record "+file+" is missing, damaged or old", unwritable)
	}
	for _, e := range r.Entries {
		damage, remedy := e.Damage(s.Env.FS), unwritable
		if e.Lost() {
			remedy = e.Remedy()
		} else if s.OtherKey(e) != nil {
			remedy = `run "haobox node stop" and "haobox node start" there, which asks the other nodes about the key`
		}
		if damage != "" && e.Edit(s.Env.FS) == nil {
			faults.Add(finding.Bad, fmt.Sprintf("%v is %s", e.ID, damage), remedy)
		}
	}
	return faults
}

// LastingFaults is like Faults, but does not mistake a change that another process is writing for damage.
func (s Store) LastingFaults(ctx context.Context) finding.List {
	r, _ := secrets.Load(s.Env.FS) // Nothing differs from a record that cannot be read.
	if s.Faults(r) == nil {
		return nil
	}
	if unlock, err := s.lock(ctx); err == nil {
		defer unlock()
		r, _ = secrets.Load(s.Env.FS)
	}
	return s.Faults(r)
}

// makeDir makes the folder of the secrets, which only root may enter.
func (s Store) makeDir() error {
	if err := s.Env.FS.MkdirAll(path.Dir(secrets.Dir), 0o750); err != nil {
		return err
	}
	return s.Env.FS.MkdirAll(secrets.Dir, 0o700)
}

// lock takes the writers' lock, which is on the folder of the secrets. It tries at least once, even if ctx has ended.
func (s Store) lock(ctx context.Context) (unlock func(), err error) {
	files := s.Env.FS
	err = s.makeDir()
	if err != nil {
		return nil, err
	}
	if info, err := files.Stat(secrets.Dir); err == nil && info.Mode().Perm() != 0o700 { // It was made by hand.
		if err := os.Chmod(files.Path(secrets.Dir), 0o700); err != nil {
			return nil, err
		}
	}
	for range platform.Poll(ctx, s.Env.Clock, lockEvery, lockLimit) {
		unlock, err = proc.Hold(files.Path(secrets.Dir))
		if !errors.Is(err, proc.ErrLocked) {
			break
		}
	}
	return unlock, err
}

// content returns what one of the recordFiles must have. An empty record has no files.
func content(r secrets.Record, file string) []byte {
	if len(r.Entries) == 0 && len(r.History) == 0 {
		return nil
	}
	return r.Encode(file)
}

// staleRecordFiles returns the recordFiles that do not match r.
func (s Store) staleRecordFiles(r secrets.Record) []string {
	return slices.DeleteFunc(slices.Clone(recordFiles), func(file string) bool {
		text, _ := s.Env.FS.ReadFile(file) // One that cannot be read differs.
		return bytes.Equal(text, content(r, file))
	})
}

// save writes r to the recordFiles. A failure to write the index is not an error.
func (s Store) save(r secrets.Record) error {
	for _, file := range s.staleRecordFiles(r) {
		var err error
		if text := content(r, file); text != nil {
			err = statefile.File{Path: file, Mode: statefile.Private}.Write(s.Env.FS, text)
		} else {
			err = s.write(file, nil, 0)
		}
		if err != nil && file == secrets.RecordPath { // A full /var must not stop the change of a password.
			return fmt.Errorf("write the record of keys and secrets: %w", err)
		}
	}
	return nil
}

// write replaces a file, or removes it if text is empty.
func (s Store) write(file string, text []byte, mode fs.FileMode) error {
	files := s.Env.FS
	if len(text) > 0 {
		if err := files.MkdirAll(path.Dir(file), 0o755); err != nil {
			return err
		}
		return files.WriteFile(file, text, mode)
	}
	if err := files.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// writeFiles makes the files of some kinds match r, and returns lines for the history.
func (s Store) writeFiles(before, r secrets.Record, kinds ...secrets.Kind) (lines []string, failure error) {
	for _, e := range r.Entries {
		writable := e.Path() != "" && !e.Lost()
		if !slices.Contains(kinds, e.Kind) || !writable {
			continue
		}
		line, err := s.writeFile(before.Get(e.ID), e)
		if line != "" {
			lines = append(lines, line)
		}
		failure = cmp.Or(failure, err)
	}
	return lines, failure
}

// writeFile makes the file of e match it, and returns a line for the history or "". old is the entry before the
// change, which has generation 0 if there was none.
func (s Store) writeFile(old, e secrets.Entry) (line string, err error) {
	found, _ := e.OnDisk(s.Env.FS) // A file that is missing or unreadable has nothing to keep.
	predatesRecord := old.Generation == 0 && found != nil && e.Exists()
	switch {
	// The file was there before this node had its entry, as after a restore. A difference is not an edit then.
	case predatesRecord && e.Kind != secrets.Key:
		const byPerson = false
		return s.repair(e, found, byPerson), nil
	// The change has given the entry a new value.
	case old.Sum != e.Sum:
		return s.replace(old, e, found)
	// The value is the same as before. A file that has only lost its end was cut by a failure, and not by a person.
	case s.mayRepair(e):
		wasCut := bytes.HasPrefix(e.Value, found)
		byPerson := !wasCut && !s.missedWrite(e, found)
		return s.repair(e, found, byPerson), nil
	}
	return "", nil
}

// mayRepair reports whether the file of e has nothing that a person may have meant: neither an edit, nor another key
// that could be the cluster's.
func (s Store) mayRepair(e secrets.Entry) bool {
	if e.Edit(s.Env.FS) != nil {
		return false
	}
	return s.KeyConfirmed || s.OtherKey(e) == nil
}

// replace writes the file of a new generation, and returns a line for the history or "". found is what the file has
// now. If a person has edited the file, a value that was set by a command overwrites the edit, which is kept as a
// copy. A value that was only adopted from other nodes' files leaves the edit alone.
func (s Store) replace(old, e secrets.Entry, found []byte) (line string, err error) {
	dropErr := s.dropCopies(e.Path()) // The copies of the old value are obsolete. This error stops nothing.
	if e.Damage(s.Env.FS) == "" {
		return "", dropErr // The file has the new value already.
	}
	hasThirdValue := len(found) > 0 && !bytes.Equal(found, old.Value) && !bytes.Equal(found, e.Value)
	edited := old.Generation > 0 && hasThirdValue
	editStays := edited && e.Adopted && old.Edit(s.Env.FS) != nil
	if editStays {
		return "", dropErr
	}
	if edited {
		kept := Copy{Of: e.Path()}
		if err := s.keep(kept, found); err != nil {
			return "", err
		}
		line = fmt.Sprintf("replaced %v, which was altered; that content is kept in %s", e.ID, kept.Path())
	}
	writeErr := s.write(e.Path(), e.Value, e.Mode())
	return line, cmp.Or(writeErr, dropErr)
}

// repair puts the recorded value back if the file is damaged, and returns a line for the history or "". found is what
// the file has now, and is kept as a copy. byPerson says that a person wrote found, which is then overwritten only
// if the copy succeeds. repair returns no error, because Faults reports a file that stays damaged.
func (s Store) repair(e secrets.Entry, found []byte, byPerson bool) (line string) {
	damage := e.Damage(s.Env.FS)
	if damage == "" {
		return ""
	}
	kept := Copy{Of: e.Path(), Undone: byPerson}
	line = fmt.Sprintf("repaired %v, which was %s", e.ID, damage)
	if len(found) > 0 && !bytes.Equal(found, e.Value) {
		if err := s.keep(kept, found); err == nil {
			line += "; that content is kept in " + kept.Path()
		} else if byPerson {
			return ""
		}
	}
	if s.write(e.Path(), e.Value, e.Mode()) != nil {
		return ""
	}
	// Status learns of a repair from its Copy, so make an empty one if there was nothing to keep. This does not
	// overwrite a Copy that exists.
	_ = s.keep(kept, nil)
	return line
}

// Place writes the files of named secrets as a person would, so that the record of the cluster wins over them. It
// skips a secret that has a recorded value. A secret that the record has as removed gets an adopted entry instead.
func (s Store) Place(ctx context.Context, values map[string]string) error {
	return s.Update(ctx, func(r *secrets.Record) (err error) {
		for name, value := range values {
			id := secrets.ID{Kind: secrets.Secret, Name: name}
			if e := r.Get(id); e.Removed {
				r.Set(id, []byte(value), secrets.Origin{Time: s.Env.Clock.Now(), Adopted: true})
			} else if id.Valid() && len(e.Value) == 0 {
				writeErr := s.write(id.Path(), []byte(value), id.Mode()) // One failure does not hold up the others.
				err = cmp.Or(err, writeErr)
			}
		}
		return err
	})
}
