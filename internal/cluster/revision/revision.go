// Package revision keeps the last configurations that were active on this node, and who activated them.
// Administrators use them to review and undo changes. No decision of the cluster depends on them.
//
// A revision is a file that is named after its version. Its first line is JSON, and the rest is the cluster.conf.
package revision

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/internal/util/uptime"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

const (
	// Dir holds the revisions. Only root can enter it, because a cluster.conf may have passwords.
	Dir = "/var/lib/haobox/revisions"

	// Most is how many revisions are kept, and maxBytes how large they may be together. Both are our choice.
	Most     = 50
	maxBytes = 32 << 20
	// alwaysKept counts the newest revisions that stay whatever their size: the active one, and the one for an undo.
	alwaysKept = 2
)

// head is the first line of a file.
type head struct {
	Cluster string `json:"cluster"`
	confchange.Revision
}

// Announcement says who is about to activate a version.
type Announcement struct {
	confchange.Revision
	// Proposed is true if the file is not this node's cluster.conf yet, and becomes that when it is activated.
	Proposed bool `json:"proposed,omitempty"`
	// Made is set by Announce.
	Made uptime.Stamp `json:"made,omitzero"`
}

// announced holds the Announcement while an activation is under way.
var announced = statefile.JSON[Announcement]{Path: "/run/haobox/announced.json", Mode: statefile.Private}

// Announce leaves an announcement for the process that will call Record.
func Announce(files platform.FS, a Announcement) error {
	a.Made = uptime.Now(files)
	return announced.Write(files, a)
}

// Announced returns the announcement and when it was made. Both are zero if there is none.
func Announced(files platform.FS) (a Announcement, at time.Time) {
	info, err := files.Stat(announced.Path)
	if err == nil {
		a, err = announced.Read(files)
	}
	if err != nil {
		return Announcement{}, at
	}
	return a, info.ModTime()
}

// Withdraw removes the announcement.
func Withdraw(files platform.FS) { _ = files.Remove(announced.Path) } // Usually there is none.

// Record keeps conf, which comes into force now, with what was announced of its version. old is the configuration
// that it replaces, or nil if this node has not seen that. A configuration that is kept already stays as it is.
func Record(files platform.FS, now time.Time, old, conf *config.Config) error {
	r := confchange.Revision{Version: conf.Version, Origin: confchange.Origin{Time: now.UTC()}}
	announced, _ := Announced(files)
	if announced.Version == conf.Version {
		r = announced.Revision
	}
	follows := old != nil && old.Name == conf.Name && old.Version < conf.Version
	if follows {
		r.Replaces = old.Version
	}
	var err error
	hasPredecessor := r.Replaces != 0 && old != nil
	if hasPredecessor && readHead(files, old.Version).Cluster != old.Name {
		// old has no revision, because it came into force before this node kept any. An undo needs it.
		err = keep(files, old, confchange.Revision{Version: old.Version})
	}
	return errors.Join(err, keep(files, conf, r), prune(files, conf), followSecrets(files, conf))
}

// followSecrets removes passwords from the earlier revisions. Wherever conf refers to a named secret, they get that
// reference in place of their value. A person who moves a password out of cluster.conf wants no copy of it left.
func followSecrets(files platform.FS, conf *config.Config) error {
	references := secretReferences(conf.Doc)
	if len(references) == 0 {
		return nil
	}
	// The loop goes from the newest revision to the oldest. If the first readable one before conf needs no change, it
	// has the references already, and the call that recorded it has cleaned the older ones. So the loop ends there.
	// Otherwise it goes through all of them, because a password may be missing from some and still be in older ones.
	all, err := allVersions(files)
	scrubbedAny := false
	for _, version := range all {
		if version == conf.Version {
			continue
		}
		doc, unreadable := Read(files, version)
		if unreadable != nil {
			continue // A damaged revision cannot be rewritten. It stays until prune removes it.
		}
		before := doc.Bytes()
		scrub(doc, references)
		scrubbedAny = scrubbedAny || !bytes.Equal(before, doc.Bytes())
		if !scrubbedAny {
			break
		}
		err = errors.Join(err, keep(files, config.Decode(doc), Get(files, version)))
	}
	return err
}

// attrPlace identifies an attribute across revisions, by the tag and the name of its element.
type attrPlace struct{ tag, name, attr string }

func placeOf(e *xmldoc.Element, attr string) attrPlace { return attrPlace{e.Name, e.Get("name"), attr} }

// secretReferences returns the values of a cluster.conf that refer to a named secret.
func secretReferences(doc *xmldoc.Document) map[attrPlace]string {
	references := map[attrPlace]string{}
	doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range e.Attrs {
			if _, ok := secrets.Named(a.Value); ok {
				references[placeOf(e, a.Name)] = a.Value
			}
		}
	})
	return references
}

// scrub puts the references into a cluster.conf, wherever it has a literal value in their place.
func scrub(doc *xmldoc.Document, references map[attrPlace]string) {
	doc.Root.Walk(func(e *xmldoc.Element) {
		for _, a := range slices.Clone(e.Attrs) {
			_, isReference := secrets.Named(a.Value)
			reference := references[placeOf(e, a.Name)]
			if !isReference && reference != "" {
				e.SetAttr(a.Name, reference)
			}
		}
	})
}

// Amend changes what is known of a version that is kept.
func Amend(files platform.FS, version int, change func(*confchange.Revision)) error {
	text, err := files.ReadFile(file(version))
	if err != nil {
		return err
	}
	var h head
	line, conf, _ := bytes.Cut(text, []byte("\n"))
	err = json.Unmarshal(line, &h)
	if err != nil {
		return err
	}
	change(&h.Revision)
	line, _ = json.Marshal(h) // It has just been read.
	return files.WriteFile(file(version), slices.Concat(line, []byte("\n"), conf), 0o600)
}

// keep writes a revision, unless its file has the same cluster.conf already. Its first line then stays as it is.
func keep(files platform.FS, conf *config.Config, r confchange.Revision) error {
	text := conf.Doc.Bytes()
	kept, err := files.ReadFile(file(r.Version))
	_, kept, _ = bytes.Cut(kept, []byte("\n"))
	if err == nil && bytes.Equal(kept, text) {
		return nil
	}
	line, err := json.Marshal(head{conf.Name, r})
	err = errors.Join(err, files.MkdirAll(path.Dir(Dir), 0o755), files.MkdirAll(Dir, 0o700))
	if err != nil {
		return err
	}
	return files.WriteFile(file(r.Version), slices.Concat(line, []byte("\n"), text), 0o600)
}

// prune removes the oldest revisions, and those that do not lead to conf: they are of an earlier cluster.
func prune(files platform.FS, conf *config.Config) error {
	all, err := allVersions(files)
	kept, size := 0, int64(0)
	for _, version := range all {
		info, gone := files.Stat(file(version))
		if gone != nil {
			continue
		}
		ours := version <= conf.Version && readHead(files, version).Cluster == conf.Name
		if ours {
			kept, size = kept+1, size+info.Size()
		}
		tooLarge := kept > alwaysKept && size > maxBytes
		overLimit := kept > Most || tooLarge
		if !ours || overLimit {
			_ = files.Remove(file(version)) // Another daemon may be faster, and the next revision tries again.
		}
	}
	return err
}

func file(version int) string { return path.Join(Dir, strconv.Itoa(version)) }

// allVersions returns the versions that have a file, the newest first.
func allVersions(files platform.FS) (all []int, err error) {
	list, err := files.ReadDir(Dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, entry := range list {
		version, err := strconv.Atoi(entry.Name())
		if err == nil {
			all = append(all, version)
		}
	}
	slices.Sort(all)
	slices.Reverse(all)
	return all, nil
}

// readHead returns the zero value if the file is missing or damaged.
func readHead(files platform.FS, version int) (h head) {
	f, err := files.Open(file(version))
	if err != nil {
		return h
	}
	defer f.Close()
	line, err := bufio.NewReader(f).ReadBytes('\n')
	if err != nil || json.Unmarshal(line, &h) != nil {
		return head{}
	}
	if h.Version != version {
		return head{}
	}
	return h
}

// Get returns what is known of a version. Only Version is set if it is not kept.
func Get(files platform.FS, version int) confchange.Revision {
	r := readHead(files, version).Revision
	r.Version = version
	return r
}

// List returns the revisions of a cluster, the newest first, with the history of its keys and secrets.
func List(files platform.FS, cluster string) (list []confchange.Revision, err error) {
	all, err := allVersions(files)
	if err != nil {
		return nil, fmt.Errorf("read the configuration history: %w", err)
	}
	for _, version := range all {
		h := readHead(files, version)
		if h.Cluster == cluster {
			list = append(list, h.Revision)
		}
	}
	record, _ := secrets.Load(files) // The revisions are of use without it.
	for _, n := range record.History {
		// A note belongs to the revision of its version, or else to the newest one before it.
		i := slices.IndexFunc(list, func(r confchange.Revision) bool { return r.Version <= n.Version })
		if i >= 0 {
			list[i].Secrets = append(list[i].Secrets,
				confchange.Origin{Time: n.Time, By: n.By, Node: n.Node, Command: n.Text, Forced: n.Forced})
		}
	}
	return list, nil
}

// Read returns the cluster.conf of a version. The error is fs.ErrNotExist if it is not kept.
func Read(files platform.FS, version int) (*xmldoc.Document, error) {
	text, err := files.ReadFile(file(version))
	if err != nil {
		return nil, err
	}
	_, text, _ = bytes.Cut(text, []byte("\n"))
	return config.Parse(fmt.Sprint("version ", version), text)
}
