// Package secrets keeps the named secrets of a node: passwords that cluster.conf only
// names, as passwd="secret:NAME" (docs/adr/0071).
//
// A secret is a file with nothing but its value. The time of the file is its version, so
// one that a person puts there counts as well. An empty file ".NAME" stands for a removal.
package secrets

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/haobox/haobox/platform"
)

const (
	// Dir is the folder of the secrets. Only root can enter it.
	Dir = "/etc/cluster/secrets"
	// Prefix begins a value in cluster.conf that names a secret.
	Prefix = "secret:"
	// Unknown stands in a file that is only checked for the value of a secret that no node has yet. No device gets it.
	Unknown = "the-secret-comes-back"
	// MaxValue is the longest value in bytes: half of what a fence agent gets in all (fenced(8)).
	MaxValue = 2048
	// maxName is the longest name in bytes. Ours.
	maxName = 64
)

// ErrName is the error of a bad name. It does not repeat the name, which may be a value in the wrong place.
var ErrName = fmt.Errorf(
	"the name of a secret has up to %d letters, digits, hyphens and underscores, and begins with a letter", maxName)

// CheckName returns ErrName unless a secret can have this name.
func CheckName(name string) error {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	if name == "" || len(name) > maxName || !strings.Contains(letters, name[:1]) ||
		strings.Trim(name, letters+"0123456789-_") != "" {
		return ErrName
	}
	return nil
}

// Named returns the name of the secret that a value in cluster.conf stands for.
func Named(value string) (name string, ok bool) {
	name, ok = strings.CutPrefix(value, Prefix)
	return name, ok && CheckName(name) == nil
}

// checkValue refuses what could not be one line for a fence agent, or one header.
func checkValue(value string) error {
	if value == "" || len(value) > MaxValue || !utf8.ValidString(value) ||
		strings.ContainsFunc(value, unicode.IsControl) {
		return fmt.Errorf("a secret is one line of text with 1 to %d bytes", MaxValue)
	}
	if _, named := Named(value); named {
		return errors.New("a secret cannot name another one")
	}
	return nil
}

// Remedy says what to do about a secret that a node lacks.
func Remedy(name string) string { return fmt.Sprintf(`run "haobox secret set %s"`, name) }

// Read returns the value of a secret. Call it for each use: the value can change at any time.
func Read(files platform.FS, name string) (string, error) {
	if err := CheckName(name); err != nil {
		return "", err
	}
	text, err := files.ReadFile(Dir + "/" + name)
	if errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("the secret %s is missing on this node; %s", name, Remedy(name))
	}
	value := strings.TrimRight(string(text), "\r\n") // an editor adds that
	if bad := checkValue(value); err == nil && bad != nil {
		return "", fmt.Errorf("the secret %s is damaged on this node (%w); %s", name, bad, Remedy(name))
	}
	return value, err
}

// Resolve returns a value of cluster.conf as it is, or the secret that it names.
func Resolve(files platform.FS, value string) (string, error) {
	if name, named := Named(value); named {
		return Read(files, name)
	}
	return value, nil
}

// Missing returns those of the names that Read fails for.
func Missing(files platform.FS, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		_, err := Read(files, name)
		return err == nil
	})
}

// Entry is a version of a secret.
type Entry struct {
	// Value is empty for a secret that was removed.
	Value string `json:"value,omitempty"`
	// Time is in seconds since 1970, which every file system can keep.
	Time int64 `json:"time"`
}

// String has no value, so that none gets into a log by mistake.
func (e Entry) String() string { return fmt.Sprint("(a secret of ", e.Time, ")") }

// newer orders all versions, so that all nodes choose the same.
func (e Entry) newer(o Entry) bool { return e.Time > o.Time || e.Time == o.Time && e.Value > o.Value }

// All are the secrets of a node, and its removals, by name.
type All map[string]Entry

// Names returns the names of those that are not removed, sorted.
func (all All) Names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool { return all[name].Value == "" })
}

// Load reads the folder. It leaves out files that are no secrets, so a damaged one gets replaced.
func Load(files platform.FS) (All, error) {
	list, err := files.ReadDir(Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := All{}
	for _, file := range list {
		name, removed := strings.CutPrefix(file.Name(), ".")
		info, err := files.Stat(Dir + "/" + file.Name())
		if err != nil || !info.Mode().IsRegular() || CheckName(name) != nil {
			continue
		}
		e := Entry{Time: info.ModTime().Unix()}
		if !removed {
			e.Value, err = Read(files, name)
		}
		if old, has := all[name]; err == nil && (!has || e.newer(old)) {
			all[name] = e
		}
	}
	return all, nil
}

// Change sets a secret, or removes it.
type Change struct {
	Name   string `json:"name,omitempty"`
	Value  string `json:"value,omitempty"`
	Remove bool   `json:"remove,omitempty"`
	// By is who asks, for the history.
	By string `json:"by,omitempty"`
	// Force keeps a value that a fence device refuses.
	Force bool `json:"force,omitempty"`
}

// Apply makes a change on this node. It wins over all that the node has, whatever the clock
// says. used are the names in cluster.conf.
func Apply(files platform.FS, now time.Time, c Change, used []string) error {
	all, err := Load(files)
	if err = errors.Join(CheckName(c.Name), err); err != nil {
		return err
	}
	switch {
	case !c.Remove:
		err = checkValue(c.Value)
	case slices.Contains(used, c.Name):
		err = fmt.Errorf("cluster.conf uses the secret %s; take it out there and activate that first", c.Name)
	case all[c.Name].Value == "":
		err = fmt.Errorf(`there is no secret %s; "haobox secret list" has the names`, c.Name)
	default:
		c.Value = ""
	}
	if err != nil {
		return err
	}
	return write(files, c.Name, Entry{c.Value, max(now.Unix(), all[c.Name].Time+1)})
}

// Merge takes what is newer in theirs, and returns the names whose value has changed. A
// removal of a secret in use is outdone: it comes from a node that had an older cluster.conf.
func Merge(files platform.FS, theirs All, used []string) (changed []string, err error) {
	own, err := Load(files)
	if err != nil {
		return nil, err
	}
	for _, name := range slices.Sorted(maps.Keys(theirs)) {
		e, old := theirs[name], own[name]
		if CheckName(name) != nil || e.Value != "" && checkValue(e.Value) != nil || !e.newer(old) {
			continue
		}
		if e.Value == "" && old.Value != "" && slices.Contains(used, name) {
			e = Entry{old.Value, e.Time + 1}
		}
		if err := write(files, name, e); err != nil {
			return changed, err
		}
		if e.Value != old.Value {
			changed = append(changed, name)
		}
	}
	return changed, nil
}

// write replaces the value and its time in one step.
func write(files platform.FS, name string, e Entry) error {
	if err := errors.Join(files.MkdirAll("/etc/cluster", 0o750), files.MkdirAll(Dir, 0o700)); err != nil {
		return err
	}
	dir, err := files.OpenRoot(Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := dir.Chmod(".", 0o700); err != nil { // a person may have made it
		return err
	}
	file, other, next := name, "."+name, "new."+rand.Text()
	if e.Value == "" {
		file, other = other, file
	}
	defer dir.Remove(next) // only after a failure is it still there
	if err := files.WriteFile(Dir+"/"+next, []byte(e.Value), 0o600); err != nil {
		return err
	}
	if err := dir.Chtimes(next, time.Time{}, time.Unix(e.Time, 0)); err != nil {
		return err
	}
	if err := dir.Rename(next, file); err != nil {
		return err
	}
	if err := dir.Remove(other); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	folder, err := dir.Open(".")
	if err != nil {
		return err
	}
	return errors.Join(folder.Sync(), folder.Close())
}
