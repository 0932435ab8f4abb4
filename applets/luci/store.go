// This file reads and writes the JSON files of luci's state folder.

package luci

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"path"
	"slices"
	"strings"
)

// file is where a user, a cluster or its last cluster.conf is kept: one JSON file each.
func (s *commonState) file(folder, name string) string {
	return path.Join(s.Dir, folder, url.PathEscape(name)+".json")
}

func (s *commonState) load(folder, name string, to any) error {
	text, err := s.Env.FS.ReadFile(s.file(folder, name))
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, to); err != nil {
		return fmt.Errorf("read %s: %w", s.file(folder, name), err)
	}
	return nil
}

func (s *commonState) save(folder, name string, value any) error {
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
func (s *commonState) stored(folder string) (names []string) {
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
func (s *commonState) warn(attempt string, err error) {
	if err != nil {
		s.Env.Log.Warn(attempt + ": " + err.Error())
	}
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
