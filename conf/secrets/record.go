// This file has the record, and the rules by which two of them are merged. It does no I/O.
//
// The record lists the keys, secrets and files that all nodes share, and each node has a copy of it. Each change of an
// entry makes a new generation. When two records are merged, the newer generation of each entry wins. To adopt a file
// means to record a value that was found on the nodes, and that no command has set.
//
// ID.Path returns the file of an entry, or "" for a kind without one. ID.check returns an error for a value that such
// a file cannot have.

package secrets

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"
)

// Kind says what an entry of the record is.
type Kind string

// These kinds have a file. All others exist only in the record, and their values must not be confidential.
const (
	// Secret is a named secret.
	Secret Kind = "secret"
	// Key is corosync's key. Its name is KeyPath.
	Key Kind = "key"
	// File is a file that "haobox init" makes for a fence device. Its name is its path.
	File Kind = "file"
)

// These kinds say who has corosync's key. Their values are IDs of keys.
const (
	// KeyHolder is a node that has been a member with a first key.
	KeyHolder Kind = "key-holder"
	// ExposedKey is a key that a removed node knows.
	ExposedKey Kind = "exposed-key"
)

// These limits are our choice.
const (
	// maxAncestors is how many earlier generations an entry remembers.
	maxAncestors = 16
	// maxNotes is the length of the history.
	maxNotes = 100
)

// ID names an entry.
type ID struct {
	Kind Kind   `json:"kind"`
	Name string `json:"name"`
}

// KeyID names corosync's key.
var KeyID = ID{Key, KeyPath}

// ExposedKeyID names the only entry of its kind.
var ExposedKeyID = ID{ExposedKey, KeyPath}

// String returns words for a sentence. An Entry is printed in the same way, so its value stays out of logs.
func (id ID) String() string { return fmt.Sprintf("the %s %s", id.Kind, id.Name) }

func (id ID) compare(o ID) int {
	return cmp.Or(cmp.Compare(id.Kind, o.Kind), cmp.Compare(id.Name, o.Name))
}

// Origin says who has made a change. What is not known is empty.
type Origin struct {
	Time time.Time `json:"time,omitzero"`
	By   string    `json:"by,omitempty"`
	Node string    `json:"node,omitempty"`
	// Quorate says that the node had quorum.
	Quorate bool `json:"quorate,omitempty"`
	// Forced says that the change was made whatever the preflight found.
	Forced bool `json:"forced,omitempty"`
	// Adopted says that the value was found on the nodes, and not given to a command.
	Adopted bool `json:"adopted,omitempty"`
}

// Entry is the latest generation of a key, a secret or something else that all nodes share.
type Entry struct {
	ID
	// Generation counts the changes. It is 0 for something that is not recorded.
	Generation int    `json:"generation"`
	Value      []byte `json:"value,omitempty"`
	// Removed entries stay, so that a node that was down does not bring them back.
	Removed bool `json:"removed,omitempty"`
	// Sum is the checksum of Salt and Value. Only root sees Salt, so nobody else can test a guess against Sum.
	Salt string `json:"salt"`
	Sum  string `json:"sum"`
	// Ancestors are the checksums of the generations before this one, the latest last.
	Ancestors []string `json:"ancestors,omitempty"`
	// Conflict says that this generation has won over a change that its author did not know.
	Conflict bool `json:"conflict,omitempty"`
	Origin
}

// Exists reports whether the entry is recorded and not removed.
func (e Entry) Exists() bool { return e.Generation > 0 && !e.Removed }

// Lost reports whether this node knows of the entry, but has no intact copy of its value.
func (e Entry) Lost() bool { return e.Exists() && e.Path() != "" && len(e.Value) == 0 }

func (e Entry) sumOf(value []byte) string {
	return fmt.Sprintf("%.16x", sha256.Sum256(append([]byte(e.Salt), value...)))
}

// Replaces reports whether key is an earlier generation of corosync's key.
func (e Entry) Replaces(key []byte) bool { return slices.Contains(e.Ancestors, e.sumOf(key)) }

// intact reports whether another node may take the entry.
func (e Entry) intact() bool {
	if !e.Valid() || e.Generation <= 0 {
		return false
	}
	usable := e.Removed || e.check(e.Value) == nil
	return usable && e.Sum == e.sumOf(e.Value)
}

// newer orders all generations, so that all nodes choose the same. Two with the same number were made without knowing
// of each other, as on the sides of a split. Then a value that a command has set beats an adopted one, and one that
// was made with quorum beats one without. Only after that do the clocks decide.
func (e Entry) newer(o Entry) bool {
	switch {
	case e.Generation != o.Generation:
		return e.Generation > o.Generation
	case e.Adopted != o.Adopted:
		return o.Adopted
	case e.Quorate != o.Quorate:
		return e.Quorate
	}
	return cmp.Or(e.Time.Compare(o.Time), cmp.Compare(e.Sum, o.Sum)) > 0
}

// overrules reports whether e discards a value that a person has set, and was made without knowing that.
func (e Entry) overrules(o Entry) bool {
	hasValue := func(x Entry) bool { return x.Exists() && !x.Lost() }
	switch {
	case e.Path() == "", !hasValue(e), !hasValue(o):
		return false
	case o.Adopted: // No person has set it.
		return false
	case bytes.Equal(e.Value, o.Value):
		return false
	case e.Generation-o.Generation > maxAncestors: // e would not remember o anyway.
		return false
	}
	return !slices.Contains(e.Ancestors, o.Sum)
}

// Note is a line of the history. It has no value and no checksum.
type Note struct {
	Origin
	// Version is that of the cluster.conf that was active.
	Version int    `json:"version"`
	Text    string `json:"text"`
}

func (n Note) compare(o Note) int {
	return cmp.Or(cmp.Compare(n.Version, o.Version), n.Time.Compare(o.Time), cmp.Compare(n.Node, o.Node),
		cmp.Compare(n.Text, o.Text))
}

// Record is what a node knows of the cluster's keys and secrets. The zero value knows nothing. A change of a copy
// leaves the original as it is.
type Record struct {
	// Cluster is the name of the cluster in which the generations were counted, or "" if that is not known yet.
	Cluster string `json:"cluster,omitempty"`
	// Entries are sorted by ID.
	Entries []Entry `json:"entries,omitempty"`
	// History has the latest changes and repairs of all nodes, the oldest first.
	History []Note `json:"history,omitempty"`
}

// Get returns an entry. Only its ID is set if it is not recorded.
func (r *Record) Get(id ID) Entry {
	for _, e := range r.Entries {
		if e.ID == id {
			return e
		}
	}
	return Entry{ID: id}
}

// Of returns the entries of some kinds that are not removed. Without kinds, it returns those of all.
func (r *Record) Of(kinds ...Kind) []Entry {
	return slices.DeleteFunc(slices.Clone(r.Entries), func(e Entry) bool {
		wanted := kinds == nil || slices.Contains(kinds, e.Kind)
		return e.Removed || !wanted
	})
}

// Set makes the next generation of an entry.
func (r *Record) Set(id ID, value []byte, by Origin) {
	r.advance(Entry{ID: id, Value: value, Origin: by})
}

// Remove makes a generation that removes an entry from all nodes.
func (r *Record) Remove(id ID, by Origin) { r.advance(Entry{ID: id, Removed: true, Origin: by}) }

// advance records e as the next generation of its entry.
func (r *Record) advance(e Entry) {
	old := r.Get(e.ID)
	e.Generation = old.Generation + 1
	e.Time = e.Time.UTC()
	if e.Kind != Key { // A key is too random to be guessed, and Replaces needs its checksums unsalted.
		e.Salt = rand.Text()
	}
	e.Sum = e.sumOf(e.Value)
	if old.Generation > 0 {
		e.Ancestors = last(slices.Concat(old.Ancestors, []string{old.Sum}), maxAncestors)
	}
	r.put(e)
}

func last[T any](list []T, n int) []T { return list[max(0, len(list)-n):] }

func (r *Record) put(e Entry) {
	r.Entries = append(slices.DeleteFunc(slices.Clone(r.Entries), func(o Entry) bool { return o.ID == e.ID }), e)
	slices.SortFunc(r.Entries, func(a, b Entry) int { return a.compare(b.ID) })
}

// Forget drops the entries of some kinds from this node's record only. Their files stay.
func (r *Record) Forget(kinds ...Kind) {
	forgotten := func(e Entry) bool { return slices.Contains(kinds, e.Kind) }
	r.Entries = slices.DeleteFunc(slices.Clone(r.Entries), forgotten)
}

// Foreign reports whether the record comes from a cluster of another name.
func (r *Record) Foreign(cluster string) bool { return r.Cluster != "" && r.Cluster != cluster }

// Log adds lines to the history, unless it has them.
func (r *Record) Log(notes ...Note) {
	all := slices.SortedFunc(slices.Values(slices.Concat(r.History, notes)), Note.compare)
	r.History = last(slices.CompactFunc(all, func(a, b Note) bool { return a.compare(b) == 0 }), maxNotes)
}

// Merge takes what is newer and intact in the record of another node. used are the secrets that cluster.conf names.
// If the other record removes such a secret, Merge sets it again, because that node had another cluster.conf.
//
// key is corosync's key as this node uses it. An entry with any other key is ignored, because corosync would have to
// switch to that key at the same time.
func (r *Record) Merge(theirs Record, used []string, key []byte) {
	r.Log(theirs.History...)
	for _, e := range theirs.Entries {
		if !e.intact() {
			continue
		}
		inUse := key != nil && bytes.Equal(e.Value, key)
		if e.Kind == Key && !inUse {
			continue
		}
		winner, loser := chooseGeneration(r.Get(e.ID), e)
		r.put(winner)
		removesValue := winner.Removed && len(loser.Value) > 0
		needed := e.Kind == Secret && slices.Contains(used, e.Name)
		if removesValue && needed {
			r.Set(e.ID, loser.Value, Origin{Time: winner.Time, Adopted: true})
		}
	}
}

// chooseGeneration decides which of two generations of an entry the merged record keeps. It completes the winner with
// what only the loser has: the mark of a conflict, or the value.
func chooseGeneration(ours, theirs Entry) (winner, loser Entry) {
	winner, loser = theirs, ours
	if ours.newer(theirs) {
		winner, loser = ours, theirs
	}
	knownConflict := winner.Sum == loser.Sum && loser.Conflict
	if knownConflict || winner.overrules(loser) {
		winner.Conflict = true
	}
	if winner.Lost() && winner.Sum == winner.sumOf(loser.Value) {
		winner.Value = loser.Value
	}
	return winner, loser
}

// Adopt records files that people or an earlier release have put on the nodes. found has the result of Unrecorded of
// each node that has answered, this one first, and nodes is the size of the cluster. One damaged file must never
// win, so most nodes must have answered, and most of those that have the file must agree.
func (r *Record) Adopt(found [][]Entry, nodes int, now time.Time) {
	if 2*len(found) <= nodes {
		return
	}
	all := slices.Concat(found...)
	for i, e := range all {
		// all begins with this node's files. A key is adopted only from there, as in Merge.
		foreignKey := e.Kind == Key && i >= len(found[0])
		if foreignKey || !hasMajority(e, all) {
			continue
		}
		usable := e.Path() != "" && e.check(e.Value) == nil
		if usable && r.Get(e.ID).Generation == 0 {
			r.Set(e.ID, e.Value, Origin{Time: now, Adopted: true})
		}
	}
}

// hasMajority reports whether more than half of the entries with the ID of e have the value of e.
func hasMajority(e Entry, all []Entry) bool {
	lead := 0
	for _, o := range all {
		if o.ID == e.ID && bytes.Equal(o.Value, e.Value) {
			lead++
		} else if o.ID == e.ID {
			lead--
		}
	}
	return lead > 0
}

// AdoptEdits records the fence files that all nodes have been given. edits has the result of Entry.Edit of each node
// that has answered, and nodes is the size of the cluster. Most nodes must have answered, and all of those must agree.
// It returns what it has recorded.
//
// It never records a secret. Only a command tries a new password before all nodes send it, and gives it to a database.
func (r *Record) AdoptEdits(edits [][]Entry, nodes int, now time.Time) (adopted []ID) {
	if 2*len(edits) <= nodes {
		return nil
	}
	for _, e := range edits[0] {
		same := func(o Entry) bool { return o.ID == e.ID && bytes.Equal(o.Value, e.Value) }
		lacks := func(of []Entry) bool { return !slices.ContainsFunc(of, same) }
		isNewFile := e.Kind == File && !same(r.Get(e.ID))
		if isNewFile && !slices.ContainsFunc(edits, lacks) {
			r.Set(e.ID, e.Value, Origin{Time: now, Adopted: true})
			adopted = append(adopted, e.ID)
		}
	}
	return adopted
}
