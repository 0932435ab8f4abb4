// Package secrets has the record of what all nodes share and cluster.conf must not hold: corosync's key, the files of
// the fence devices, and the passwords that cluster.conf only names, as passwd="secret:NAME".
//
// The Record is authoritative, and the files are copies of its values. A file that is not recorded yet is used as it
// is. If a person edits a recorded file, the new value is either taken into the record or reported. This package reads
// and decides, and package keystore writes.
package secrets

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// Dir is the folder of the secrets. Only root can enter it.
	Dir = "/etc/cluster/secrets"
	// Prefix begins a value in cluster.conf that names a secret.
	Prefix = "secret:"
	// Unknown is a placeholder for the value of a secret that no node has yet. It is used only to check a
	// cluster.conf, and no device gets it.
	Unknown = "the-secret-comes-back"
	// maxName is the longest name in bytes. The value is our choice.
	maxName = 64
)

// ErrName is the error of a bad name. It does not repeat the name, which may be a value in the wrong place.
var ErrName = fmt.Errorf(
	"a secret's name must have up to %d letters, digits, hyphens and underscores, and begin with a letter", maxName)

// CheckName returns ErrName unless a secret can have this name.
func CheckName(name string) error {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"
	if name == "" || len(name) > maxName {
		return ErrName
	}
	beginsWithLetter := strings.Contains(letters, name[:1])
	hasOtherCharacters := strings.Trim(name, letters+"0123456789-_") != ""
	if !beginsWithLetter || hasOtherCharacters {
		return ErrName
	}
	return nil
}

// Named returns the name of the secret that a value in cluster.conf stands for.
func Named(value string) (name string, ok bool) {
	name, ok = strings.CutPrefix(value, Prefix)
	return name, ok && CheckName(name) == nil
}

// checkValue refuses a value that would not fit on one line of a fence agent's input, or into an HTTP header.
func checkValue(value string) error {
	sizeFits := value != "" && len(value) <= sizelimit.Secret.Max()
	isLine := utf8.ValidString(value) && !strings.ContainsFunc(value, unicode.IsControl)
	if !sizeFits || !isLine {
		return fmt.Errorf("a secret must be one line of text with 1 to %d bytes", sizelimit.Secret.Max())
	}
	if _, named := Named(value); named {
		return errors.New("a secret cannot refer to another one")
	}
	return nil
}

// Remedy says what to do about a secret that a node lacks.
func Remedy(name string) string { return fmt.Sprintf(`run "haobox security secret set %s"`, name) }

// Read returns the value of a secret. Call it for each use: the value can change at any time.
func Read(files platform.FS, name string) (string, error) {
	if err := CheckName(name); err != nil {
		return "", err
	}
	id := ID{Secret, name}
	value, err := read(files, id)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("the secret %s is missing on this node; %s", name, Remedy(name))
	case err != nil:
		return "", err
	}
	if err := id.check(value); err != nil {
		return "", fmt.Errorf("the secret %s is damaged on this node (%w); %s", name, err, Remedy(name))
	}
	return string(value), nil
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

// Values returns all named secrets that Read would return, by name.
func Values(files platform.FS) (map[string]string, error) {
	r, err := Load(files)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, e := range append(r.Of(Secret), Unrecorded(files, r)...) {
		if e.Kind == Secret && !e.Lost() {
			values[e.Name] = string(e.Value)
		}
	}
	return values, nil
}

// Change sets a secret, or removes it.
type Change struct {
	// Name is that of a secret, or the path of a fence file.
	Name   string `json:"name,omitempty"`
	Value  string `json:"value,omitempty"`
	Remove bool   `json:"remove,omitempty"`
	// By is who asks, for the history.
	By string `json:"by,omitempty"`
	// Force keeps a value that a fence device refuses.
	Force bool `json:"force,omitempty"`
}

// ID returns what the change is about.
func (c Change) ID() ID {
	if slices.Contains(fenceFiles, c.Name) {
		return ID{File, c.Name}
	}
	return ID{Secret, c.Name}
}

// Check returns why no cluster can make the change, or nil.
func (c Change) Check() error {
	if !c.ID().Valid() {
		return ErrName
	}
	if c.Remove {
		return nil
	}
	return c.ID().check([]byte(c.Value))
}

// Command returns the command line for the history. It leaves out the secret value.
func (c Change) Command() string {
	if c.Remove {
		return "haobox security secret remove " + c.Name
	}
	return "haobox security secret set " + c.Name
}

// Apply makes a change in the record of the node that has these files. used says that cluster.conf names the secret.
func (c Change) Apply(files platform.FS, r *Record, by Origin, used bool) error {
	if err := c.Check(); err != nil {
		return err
	}
	id := c.ID()
	_, statErr := files.Stat(id.Path())
	hasFile := statErr == nil // A file can be removed even if it was never recorded.
	switch {
	case !c.Remove:
		r.Set(id, []byte(c.Value), by)
	case used:
		return fmt.Errorf("cluster.conf uses %v; remove the reference and apply that change first", id)
	case !hasFile && !r.Get(id).Exists():
		return fmt.Errorf(`there is no secret %s; "haobox security secret list" lists them`, c.Name)
	default:
		r.Remove(id, by)
	}
	return nil
}
