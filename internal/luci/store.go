package luci

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/clusterconf"
)

// file is where a user, a cluster or a version is kept: one JSON file each.
func (s *Server) file(folder, name string) string {
	return path.Join(s.Dir, folder, url.PathEscape(name)+".json")
}

func (s *Server) load(folder, name string, to any) error {
	text, err := s.Env.FS.ReadFile(s.file(folder, name))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, to); err != nil {
		return fmt.Errorf("read %s: %w", s.file(folder, name), err)
	}
	return nil
}

func (s *Server) save(folder, name string, value any) error {
	text, err := json.MarshalIndent(value, "", "\t")
	if err != nil {
		return err
	}
	if err := s.Env.FS.MkdirAll(path.Join(s.Dir, folder), 0o700); err != nil {
		return err
	}
	return s.Env.FS.WriteFile(s.file(folder, name), append(text, '\n'), 0o600)
}

// stored returns the names in a folder, sorted.
func (s *Server) stored(folder string) (names []string) {
	entries, err := s.Env.FS.ReadDir(path.Join(s.Dir, folder))
	if !errors.Is(err, fs.ErrNotExist) {
		s.warn("list "+folder, err)
	}
	for _, e := range entries {
		base, ok := strings.CutSuffix(e.Name(), ".json")
		if name, err := url.PathUnescape(base); ok && err == nil {
			names = append(names, name)
		}
	}
	return names
}

// warn logs an error that no user is waiting for. It ignores nil.
func (s *Server) warn(attempt string, err error) {
	if err != nil {
		s.Env.Log.Warn(attempt + ": " + err.Error())
	}
}

// auditEntry is a line of the audit log. Error is empty if the action worked.
type auditEntry struct {
	Time    time.Time `json:"time"`
	User    string    `json:"user,omitempty"`
	From    string    `json:"from,omitempty"`
	Cluster string    `json:"cluster,omitempty"`
	Action  string    `json:"action"`
	Error   string    `json:"error,omitempty"`
}

const (
	// maxAuditFile is the size in bytes at which the audit log gets the date in its name
	// and a new one begins. luci never deletes one.
	maxAuditFile = 8 << 20
	// maxAuditText bounds each text of an entry, in characters.
	maxAuditText = 16000
)

func (s *Server) auditFile() string { return path.Join(s.Dir, "audit.jsonl") }

// audit records an action in the audit log and in the system's log.
func (s *Server) audit(e auditEntry, result error) {
	e.Time, e.Action = s.now(), fmt.Sprintf("%.*s", maxAuditText, e.Action)
	if result != nil {
		e.Error = fmt.Sprintf("%.*s", maxAuditText, clusterconf.WithoutPasswords(result.Error()))
	}
	line := must(json.Marshal(e))
	s.Env.Log.Info("audit: " + string(line))
	s.warn("write the audit log", s.appendAudit(append(line, '\n')))
}

func (s *Server) appendAudit(line []byte) error {
	s.auditMu.Lock()
	defer s.auditMu.Unlock()
	name := s.auditFile()
	if info, err := s.Env.FS.Stat(name); err == nil && info.Size() > maxAuditFile {
		s.warn("begin a new audit log", s.Env.FS.Rename(name, name+s.now().Format(".20060102-150405.000")))
	}
	f, err := s.Env.FS.OpenFile(name, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(line)
	return errors.Join(err, f.Close())
}

// searchAudit returns up to limit entries that contain the words, newest first.
func (s *Server) searchAudit(words string, limit int) (found []auditEntry, err error) {
	text, err := s.Env.FS.ReadFile(s.auditFile())
	for _, line := range slices.Backward(bytes.Split(text, []byte("\n"))) {
		var e auditEntry
		if len(found) < limit && matches(words, string(line)) && json.Unmarshal(line, &e) == nil {
			found = append(found, e)
		}
	}
	return found, err
}

// matches reports whether each of the words is in one of the texts, in any case.
func matches(words string, texts ...string) bool {
	for word := range strings.FieldsSeq(strings.ToLower(words)) {
		if !slices.ContainsFunc(texts, func(t string) bool { return strings.Contains(strings.ToLower(t), word) }) {
			return false
		}
	}
	return true
}
