// This file writes, rotates and searches the files of the audit log. audit.go decides what goes into them.
//
// An action has several lines with one ID: "begin" and perhaps "act" before it happens, and "end" after it. A line
// without an ID and a step, such as that of a login, stands alone.

package luci

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/haobox/haobox/platform"
)

// These limits of the audit log's files are ours.
const (
	// maxAuditFile is the size in bytes at which the audit log gets the date in its name
	// and a new one begins. It also bounds one entry.
	maxAuditFile = 8 << 20
	// keepAudit is how long such a file stays: a yearly review finds the whole year. Only
	// age deletes one, so no entry pushes out another.
	keepAudit = 400 * 24 * time.Hour
	// journalPart is how many bytes of an entry go into one line of the journal, which
	// takes 48 KiB (LineMax of journald.conf(5)).
	journalPart = 16 << 10

	auditName  = "audit.jsonl"
	auditStamp = ".20060102-150405.000"
)

func (s *commonState) auditFile() string { return path.Join(s.Dir, auditName) }

// writeAudit sends an entry to the system's log, and appends it to the file. It returns
// the bytes that the file has grown by.
func (s *commonState) writeAudit(e auditEntry) (int, error) {
	e.Time = s.now()
	var line bytes.Buffer
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(e); err != nil {
		return 0, err
	}
	if line.Len() > maxAuditFile {
		return 0, fmt.Errorf("the entry has more than %d MiB", maxAuditFile>>20)
	}
	s.toJournal(e, strings.TrimSpace(line.String()))
	// A line that announces an action must be on the disk before that happens. The only line of a success, such as a
	// login, is synced too. Refusals are not, because anybody can cause them. If a crash loses an "end" line, the
	// action shows without a result.
	onlyLineOfSuccess := e.Step == noStep && e.Error == ""
	return s.appendAudit(line.Bytes(), e.running() || onlyLineOfSuccess)
}

// toJournal logs a line with fields to search by. A long one comes in parts.
func (s *commonState) toJournal(e auditEntry, line string) {
	log := s.Env.Log.With(platform.FieldsKey, true)
	for _, f := range []struct{ name, value string }{
		{"id", e.ID}, {"step", e.Step}, {"user", e.User}, {"from", e.From}, {"cluster", e.Cluster},
		{"action", quoted(e.Action, maxOutcome)}, {"error", e.Error},
	} {
		if f.value != "" {
			log = log.With("luci_"+f.name, f.value)
		}
	}
	for head := "audit: "; line != ""; head = "audit, continued: " {
		n := min(len(line), journalPart)
		for n < len(line) && !utf8.RuneStart(line[n]) {
			n--
		}
		log.Info(head + line[:n])
		line = line[n:]
	}
}

// appendAudit appends a line to the current file, after a rotation if that is due. With sync, the line is on the disk
// when it returns.
func (s *commonState) appendAudit(line []byte, sync bool) (n int, err error) {
	s.auditLog.file.Lock()
	defer s.auditLog.file.Unlock()
	name := s.auditFile()
	if info, err := s.Env.FS.Stat(name); err == nil && info.Size() > maxAuditFile {
		s.warn("begin a new audit log", s.rotateAudit())
	}
	f, err := s.Env.FS.OpenFile(name, os.O_RDWR|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	last := []byte{'\n'}
	if at, can := f.(io.ReaderAt); can && info.Size() > 0 {
		// If this read fails, the file is assumed to end with a whole line.
		_, _ = at.ReadAt(last, info.Size()-1)
	}
	if last[0] != '\n' { // a full disk or a crash has left half a line
		line = append([]byte{'\n'}, line...)
	}
	n, err = f.Write(line)
	if err == nil && sync {
		err = f.Sync()
	}
	if err == nil && info.Size() == 0 {
		err = s.syncFolder()
	}
	return n, err
}

// syncFolder makes the folder's entry for a new file survive a crash.
func (s *commonState) syncFolder() error {
	dir, err := s.Env.FS.Open(s.Dir)
	if err != nil {
		return err
	}
	return errors.Join(platform.SyncDir(dir), dir.Close())
}

// rotateAudit gives the file a name of its own, and deletes those that are too old.
func (s *commonState) rotateAudit() error {
	old, err := s.oldAudits()
	if err != nil {
		return err
	}
	at := s.now().UTC()
	for slices.Contains(old, s.auditFile()+at.Format(auditStamp)) { // Never overwrite an older file.
		at = at.Add(time.Millisecond)
	}
	for _, name := range old {
		// oldAudits returns only names that can be parsed.
		if ended, _ := time.Parse(auditName+auditStamp, path.Base(name)); at.Sub(ended) > keepAudit {
			err = errors.Join(err, s.Env.FS.Remove(name))
			s.Env.Log.Info("deleting " + name + ", which is too old")
		}
	}
	return errors.Join(err, s.Env.FS.Rename(s.auditFile(), s.auditFile()+at.Format(auditStamp)))
}

// oldAudits returns the files that rotateAudit has named, oldest first.
func (s *commonState) oldAudits() (names []string, err error) {
	files, err := s.Env.FS.ReadDir(s.Dir)
	for _, f := range files {
		if _, err := time.Parse(auditName+auditStamp, f.Name()); err == nil {
			names = append(names, path.Join(s.Dir, f.Name()))
		}
	}
	return names, err
}

// These are the values for the first argument of eachAudit.
const fromNewest, fromOldest = true, false

// eachAudit passes the files of the audit log to read, one after the other, until that
// returns an error. read returns io.EOF to stop early, which is not a failure.
func (s *commonState) eachAudit(newestFirst bool, read func(io.Reader) error) error {
	s.auditLog.file.Lock() // a rotation between these two would hide a file
	names, listErr := s.oldAudits()
	current, err := s.Env.FS.Open(s.auditFile())
	s.auditLog.file.Unlock()
	if err == nil {
		defer current.Close()
		names = append(names, s.auditFile())
	} else if !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if newestFirst {
		slices.Reverse(names)
	}
	readFile := func(name string) (err error) {
		f := current
		if name != s.auditFile() {
			if f, err = s.Env.FS.Open(name); err != nil {
				return err
			}
			defer f.Close()
		}
		info, err := f.Stat()
		if err != nil {
			return err
		}
		return read(io.LimitReader(f, info.Size())) // The current file may grow while it is read.
	}
	for _, name := range names {
		err := readFile(name)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
	}
	return listErr // A failure to list the old files has not kept the current one from being read.
}

// copyAudit writes all files, oldest first.
func (s *commonState) copyAudit(to io.Writer) error {
	return s.eachAudit(fromOldest, func(f io.Reader) error {
		_, err := io.Copy(to, f)
		return err
	})
}

// searchAudit calls found with each action that contains the words, newest first, until
// that returns false. It joins the lines of an action, and holds one file in memory.
func (s *commonState) searchAudit(ctx context.Context, words string, found func(auditEntry) (more bool)) error {
	actions := joiner{}
	return s.eachAudit(fromNewest, func(f io.Reader) error {
		text, err := io.ReadAll(f)
		for len(text) > 0 && err == nil {
			start := bytes.LastIndexByte(text, '\n')
			var line auditEntry
			// An empty line, or half a line that a full disk or a crash has left, is skipped.
			if json.Unmarshal(text[start+1:], &line) == nil {
				e, whole := actions.add(line)
				if whole && e.has(words) && !found(e) {
					return io.EOF
				}
			}
			text, err = text[:max(0, start)], ctx.Err()
		}
		return err
	})
}

func (e auditEntry) has(words string) bool {
	return matches(words, timestamp(e.Time), e.ID, e.User, e.From, e.Cluster, e.Action, e.Detail, e.Error)
}

// joiner makes one entry of the lines of an action. It gets them from the last to the first,
// so it holds only the actions that ran at one time.
type joiner map[string]auditEntry

// add takes a line. If that is the first line of an action, whole is true and the entry has the whole action. A
// request that has only shown a form is left out.
func (j joiner) add(e auditEntry) (_ auditEntry, whole bool) {
	first := e.Step == beginStep || e.Step == noStep
	if later, ok := j[e.ID]; ok { // The later lines have the result, and the more precise text.
		e.Step, e.Error = later.Step, later.Error
		e.Cluster, e.Action = cmp.Or(later.Cluster, e.Cluster), cmp.Or(later.Action, e.Action)
		e.Detail = strings.Trim(e.Detail+"; "+later.Detail, "; ")
	}
	if !first {
		j[e.ID] = e
		return e, false
	}
	delete(j, e.ID)
	return e, e.Step != idleStep
}
