// This file hands the settings to systemd.

package shellvars

import (
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"
)

// Export replaces a file for a unit's EnvironmentFile=. Only root can read it, because a proxy's URL may have a
// password. Without any values it removes the file, so that the usual node needs no room in /run to start a daemon.
func (s *Settings) Export(name string) error {
	if len(s.Values) == 0 {
		if err := s.files.Remove(name); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
	var text strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`) // systemd expands nothing in such a file.
	for _, key := range slices.Sorted(maps.Keys(s.Values)) {
		text.WriteString(key + `="` + escape.Replace(s.Values[key]) + "\"\n")
	}
	if old, _ := s.files.ReadFile(name); string(old) == text.String() { // So a restart needs no room either.
		return nil
	}
	if err := s.files.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	return s.files.WriteFile(name, []byte(text.String()), 0o600)
}
