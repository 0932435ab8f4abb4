// This file reads the Record from a node's disk, and compares the files with it. The record is the list of the keys,
// secrets and fence files that all nodes share. Each Entry has the right value and a generation, which counts its
// changes. The files that other programs read are copies of those values. A file with generation 0 is not recorded
// yet, and is used as it is. An entry is lost if this node knows of it, but has no intact copy of its value.

package secrets

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// The record is stored twice, in different trees, so that the loss or an old version of either one shows.
const (
	// RecordPath has the whole record.
	RecordPath = Dir + "/.record.json"
	// IndexPath has it without the values of keys and secrets.
	IndexPath = "/var/lib/haobox/secrets.json"
)

// These files outside of Dir are recorded. Packages config and corosyncconf describe them.
const (
	KeyPath        = "/etc/corosync/authkey"
	FenceCAPath    = "/etc/cluster/fence-ca.pem"
	FenceHostsPath = "/etc/cluster/fence-known-hosts"
	FenceKeyPath   = "/etc/cluster/fence-key"
)

var fenceFiles = []string{FenceCAPath, FenceHostsPath, FenceKeyPath}

// ErrLost means that neither a file nor the record has the value that belongs there.
var ErrLost = errors.New("is missing or damaged on this node")

// Valid reports whether the name fits the kind. This keeps an entry from naming a file that is not ours. An entry of
// any other kind has no file, so it may have any name.
func (id ID) Valid() bool {
	switch id.Kind {
	case Secret:
		return CheckName(id.Name) == nil
	case Key:
		return id == KeyID
	case File:
		return slices.Contains(fenceFiles, id.Name)
	}
	return id.Kind != "" && id.Name != ""
}

// Path returns the file of an entry, or "" if it has none.
func (id ID) Path() string {
	switch {
	case !id.Valid():
		return ""
	case id.Kind == Secret:
		return Dir + "/" + id.Name
	case id.Kind == Key, id.Kind == File:
		return id.Name
	}
	return ""
}

// Reference returns the value with which cluster.conf names a secret or a file.
func (id ID) Reference() string {
	if id.Kind == Secret {
		return Prefix + id.Name
	}
	return id.Name
}

// Mode returns the permissions of the file.
func (id ID) Mode() fs.FileMode {
	switch {
	case id.Kind == Key:
		return 0o400
	case id.Kind == File && id.Name != FenceKeyPath:
		return 0o644
	}
	return 0o600
}

// Remedy says how a node gets a value that it cannot repair.
func (id ID) Remedy() string {
	switch id.Kind {
	case Key:
		return "copy " + KeyPath + " from another node, mode 0400"
	case File:
		return Remedy(id.Name) + " with the right file as its input"
	}
	return Remedy(id.Name)
}

// check returns why an entry cannot have a value, or nil.
func (id ID) check(value []byte) error {
	sizeFits := len(value) > 0 && len(value) <= sizelimit.Password.Max()
	switch {
	case id.Kind == Secret:
		return checkValue(string(value))
	case id.Path() != "" && !sizeFits:
		return fmt.Errorf("%v must have 1 to %d bytes", id, sizelimit.Password.Max())
	}
	return nil
}

// OnDisk returns the value that the file has, whatever the record says.
func (id ID) OnDisk(files platform.FS) ([]byte, error) {
	file, err := id.readFile(files)
	if err != nil {
		return nil, err
	}
	return id.valueIn(file), nil
}

// OnDisk is that of the ID, except that a secret keeps the blanks at its end if they were set as a part of it.
func (e Entry) OnDisk(files platform.FS) ([]byte, error) {
	file, err := e.readFile(files)
	if err != nil {
		return nil, err
	}
	if e.Kind == Secret {
		for _, text := range []string{string(file), platform.Text(file)} {
			if value := []byte(strings.TrimRight(text, "\r\n")); e.Sum == e.sumOf(value) {
				return value, nil
			}
		}
	}
	return e.valueIn(file), nil
}

// valueIn leaves out what an editor adds to a secret. Other programs read the other files, so each byte counts there.
func (id ID) valueIn(file []byte) []byte {
	if id.Kind != Secret {
		return file
	}
	return bytes.TrimRight([]byte(platform.Text(file)), " \t\r\n")
}

func (id ID) readFile(files platform.FS) ([]byte, error) {
	info, err := files.Stat(id.Path())
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() { // A pipe would never end.
		return nil, fmt.Errorf("%s is not a regular file", id.Path())
	}
	return files.ReadFile(id.Path())
}

// Damage says how the file differs from the entry, such as "missing". It is "" if the file is right.
func (e Entry) Damage(files platform.FS) string {
	if e.Path() == "" || e.Generation == 0 {
		return ""
	}
	text, err := e.OnDisk(files)
	switch {
	case e.Removed && errors.Is(err, fs.ErrNotExist):
		return ""
	case e.Removed:
		return "present despite its removal"
	case errors.Is(err, fs.ErrNotExist):
		return "missing"
	case err != nil:
		return "unreadable"
	case e.Lost() || !bytes.Equal(text, e.Value):
		return "altered"
	}
	if e.Kind == Secret {
		return "" // Dir protects the secrets, whatever their modes.
	}
	info, err := files.Stat(e.Path())
	const groupAndOthers = 0o077
	if err == nil && info.Mode()&groupAndOthers&^e.Mode() != 0 { // They have a permission that Mode does not give.
		return "open to other users"
	}
	return ""
}

// Edit returns the content of a secret's file or a fence file if a person has given it another usable value, and
// otherwise nil. No repair replaces such a file. The key has other rules, because corosync reads it at each reload.
func (e Entry) Edit(files platform.FS) []byte {
	if e.Kind != Secret && e.Kind != File {
		return nil
	}
	if e.Generation == 0 || e.Lost() {
		return nil
	}
	text, err := e.OnDisk(files)
	if err != nil || e.check(text) != nil {
		return nil
	}
	brokenPEM := isPEM(e.Value) && !isPEM(text)
	if bytes.Equal(text, e.Value) || brokenPEM {
		return nil
	}
	// A file that has only the beginning of the secret, without a newline, was truncated and not edited. An editor
	// would have added a newline.
	if e.Kind == Secret {
		if file, err := e.readFile(files); err != nil || bytes.HasPrefix(e.Value, file) {
			return nil
		}
	}
	return text
}

// isPEM reports whether a text has PEM blocks, and all of them are complete.
func isPEM(text []byte) bool {
	text = []byte(strings.ReplaceAll(platform.Text(text), "\ufeff", "")) // Each of joined files may have a mark.
	blocks := 0
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks++
	}
	return blocks > 0 && blocks == bytes.Count(text, []byte("-----BEGIN "))
}

// sealed is the content of RecordPath and IndexPath: a record with its checksum.
type sealed struct {
	Sum    string          `json:"sha256"`
	Record json.RawMessage `json:"record"`
}

// Encode returns the content of RecordPath or IndexPath.
func (r *Record) Encode(file string) []byte {
	stored := Record{r.Cluster, slices.Clone(r.Entries), r.History}
	for i, e := range stored.Entries {
		if file == IndexPath && e.Path() != "" {
			stored.Entries[i].Value = nil
		}
	}
	text, _ := json.Marshal(stored) // It has only plain values.
	return fmt.Appendf(nil, `{"sha256":"%x","record":%s}`+"\n", sha256.Sum256(text), text)
}

// Decode reverses Encode. A damaged text gives the empty record.
func Decode(text []byte) (r Record) {
	var s sealed
	if json.Unmarshal(text, &s) != nil {
		return Record{}
	}
	if s.Sum != fmt.Sprintf("%x", sha256.Sum256(s.Record)) {
		return Record{}
	}
	if json.Unmarshal(s.Record, &r) != nil {
		return Record{}
	}
	return r
}

// Load returns this node's record. It takes the newest generation of each entry from the two copies, and the value
// from wherever it matches the checksum. It fails if a copy cannot be read and the other one has nothing. It also
// fails if a copy has a later format, because a repair from the other one could bring old values back.
//
// It needs no lock. A writer replaces RecordPath first and IndexPath second, and Load reads them in the opposite
// order. So the values that it reads are never older than the index.
func Load(files platform.FS) (r Record, err error) {
	for _, file := range []string{IndexPath, RecordPath} {
		text, unreadable := statefile.File{Path: file}.Read(files)
		if errors.Is(unreadable, statefile.ErrNewer) {
			return Record{}, unreadable
		}
		err = cmp.Or(unreadable, err)
		stored := Decode(text)
		// If the two copies name different clusters, their generations cannot be compared, and RecordPath wins.
		if stored.Cluster != "" && r.Foreign(stored.Cluster) {
			r = Record{}
		}
		r.Cluster = cmp.Or(stored.Cluster, r.Cluster)
		r.Log(stored.History...) // This merges the histories of the two copies.
		for _, e := range stored.Entries {
			if !r.Get(e.ID).newer(e) {
				r.put(e)
			}
		}
	}
	if r.Entries == nil {
		return r, err
	}
	// An entry that only the index has lacks its value. Its file provides that, if the checksum matches.
	for i, e := range r.Entries {
		if !e.Lost() {
			continue
		}
		text, err := e.OnDisk(files)
		readable := err == nil && len(text) > 0
		if readable && e.Sum == e.sumOf(text) {
			r.Entries[i].Value = text
		}
	}
	return r, nil
}

// candidates returns the IDs of all files that this node may have, whether they are recorded or not.
func candidates(files platform.FS) []ID {
	ids := []ID{KeyID}
	for _, name := range fenceFiles {
		ids = append(ids, ID{File, name})
	}
	list, _ := files.ReadDir(Dir) // Many clusters have none.
	for _, file := range list {
		if CheckName(file.Name()) == nil {
			ids = append(ids, ID{Secret, file.Name()})
		}
	}
	return ids
}

// Digest changes whenever the record or one of the files does. It is much cheaper than Load.
func Digest(files platform.FS) string {
	names, h := []string{RecordPath, IndexPath}, sha256.New()
	for _, id := range candidates(files) {
		names = append(names, id.Path())
	}
	for _, name := range names {
		if info, err := files.Stat(name); err == nil && info.Mode().IsRegular() {
			text, _ := files.ReadFile(name) // One that cannot be read counts as empty.
			fmt.Fprintln(h, name, info.Mode(), len(text))
			h.Write(text)
		}
	}
	return string(h.Sum(nil))
}

// Unrecorded returns the usable files of this node that r does not know, as entries of generation 0.
func Unrecorded(files platform.FS, r Record) (found []Entry) {
	for _, id := range candidates(files) {
		if r.Get(id).Generation > 0 {
			continue
		}
		if value, err := id.OnDisk(files); err == nil && id.check(value) == nil {
			found = append(found, Entry{ID: id, Value: value})
		}
	}
	return found
}

// ReadFile is like files.ReadFile, but returns what the record has for the key and for a fence file. The error wraps
// ErrLost, and not fs.ErrNotExist, if the node should have the file and has no intact copy.
func ReadFile(files platform.FS, name string) ([]byte, error) {
	for _, id := range []ID{{Key, name}, {File, name}} {
		if id.Valid() {
			return read(files, id)
		}
	}
	return files.ReadFile(name)
}

// read returns the recorded value of id, or the content of its file if it is not recorded.
func read(files platform.FS, id ID) ([]byte, error) {
	r, _ := Load(files) // Without a record, the file is all that is known.
	e := r.Get(id)
	switch {
	case e.Generation == 0:
		return id.OnDisk(files)
	case e.Removed:
		return nil, &fs.PathError{Op: "open", Path: id.Path(), Err: fs.ErrNotExist}
	case e.Lost():
		return nil, fmt.Errorf("%v %w; %s", id, ErrLost, id.Remedy())
	}
	return e.Value, nil
}
