// Package lineage identifies a configuration by its history. A version number alone cannot show that a node has come
// back from a snapshot, or that two nodes were changed independently.
//
// Each node keeps a Record of the files, keys and nodes with which its cluster has had quorum. A Mark is the summary
// that nodes send to each other and write to the quorum disk. Whatever is missing from either means unknown.
package lineage

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
)

// With these limits, a Mark fits into a sector of 512 bytes, and into one packet.
const (
	maxHistory = 48
	maxRetired = 16
)

// File identifies a cluster.conf.
type File struct {
	Version uint32 `json:"version"`
	// Sum is a checksum of its meaning. It is 0 if that is unknown.
	Sum uint32 `json:"sum"`
}

// KeyID identifies a key of the cluster, and is no secret. It is 0 if the key is unknown.
type KeyID uint32

// Mark says where in the history of its cluster a node is.
type Mark struct {
	// File and Key are what the node uses now.
	File File
	Key  KeyID
	// Retired are the keys that the cluster has replaced.
	Retired []KeyID
	// History has the last files that were active with quorum, the oldest first.
	History []File
	// Nodes is a checksum of the file's list of nodes (see NodesOf). Only the mark on the quorum disk has it, and
	// otherwise it is 0.
	Nodes uint32
}

// Relation says how the file of one node is related to that of another.
type Relation int

// These are the relations. Diverged means that each side has a change which the other lacks.
const (
	Same Relation = iota
	Behind
	Ahead
	Diverged
)

// Had reports whether a file is known to have been active with quorum.
func (m Mark) Had(f File) bool { return slices.Contains(m.History, f) }

// Compare returns how m is related to other. Where the histories say nothing, as for a file that a person has edited
// while the cluster was stopped, the version decides.
func (m Mark) Compare(other Mark) Relation {
	a, b := m.File, other.File
	sumUnknown := a.Sum == 0 || b.Sum == 0
	switch {
	case a == b, a.Version == b.Version && sumUnknown:
		return Same
	case m.lacksLastOf(other) && other.lacksLastOf(m):
		return Diverged
	case a.Version > b.Version && m.lacksLastOf(other), b.Version > a.Version && other.lacksLastOf(m):
		// The file with the higher version does not descend from the other one.
		return Diverged
	case a.Version < b.Version:
		return Behind
	case a.Version > b.Version:
		return Ahead
	case other.outranks(m): // From here on, the versions are equal and the contents differ.
		return Behind
	case m.outranks(other):
		return Ahead
	}
	return Diverged
}

// lacksLastOf reports whether m is known not to descend from the last file with which other had quorum.
func (m Mark) lacksLastOf(other Mark) bool {
	if len(m.History) == 0 || len(other.History) == 0 {
		return false
	}
	last := other.History[len(other.History)-1]
	hasIt := last == m.File || m.Had(last)
	reachesBack := m.History[0].Version <= last.Version // Otherwise m may only have forgotten it.
	return reachesBack && !hasIt
}

// outranks decides between two files of one version. That of m wins if it has been active, and the other one either
// never was or has been replaced by it.
func (m Mark) outranks(other Mark) bool {
	if !m.Had(m.File) {
		return false
	}
	replacedIt := m.Had(other.File) && !other.Had(m.File)
	return !other.Had(other.File) || replacedIt
}

// ReplacedKeyOf reports whether the cluster of m has replaced the key that other uses. If each side has retired the
// key of the other, neither counts as the newer one.
func (m Mark) ReplacedKeyOf(other Mark) bool {
	return slices.Contains(m.Retired, other.Key) && !slices.Contains(other.Retired, m.Key)
}

// Supersedes reports whether m shows that the cluster has gone on without the node whose mark is old.
func (m Mark) Supersedes(old Mark) bool {
	if m.ReplacedKeyOf(old) {
		return true
	}
	relation := old.Compare(m)
	if relation == Behind { // The newer file must have been active, and the node must not have known it.
		return m.Had(m.File) && !old.Had(m.File)
	}
	return relation == Diverged
}

// Concerns reports whether m, which is the mark on the quorum disk, applies to a node. public is the ID of the key
// that a cluster without a key file makes from its name.
//
// It always applies to a node with a history. A node without one may have lost it, or may belong to a new cluster that
// reuses the disk of an old one. So m applies only if it knows the node's key. All clusters of one name share the
// public key, so with that key, m must know the node's file too.
func (m Mark) Concerns(node Mark, public KeyID) bool {
	if len(node.History) > 0 {
		return true
	}
	knowsKey := m.Key == node.Key || slices.Contains(m.Retired, node.Key)
	if node.Key == public {
		return knowsKey && m.Had(node.File)
	}
	return knowsKey
}

// ErrMalformed means that some bytes are not a Mark.
var ErrMalformed = errors.New("malformed configuration history")

// markHead begins an encoded Mark. The retired keys, the history and any Nodes follow. All integers are big-endian.
type markHead struct {
	File             File
	Key              KeyID
	Retired, History uint8 // the lengths of the two lists
}

// Encode returns the binary form of m. Its lists must be within maxRetired and maxHistory, as a Record keeps them. The
// result then has at most 466 bytes.
func (m Mark) Encode() (b []byte) {
	head := markHead{m.File, m.Key, uint8(len(m.Retired)), uint8(len(m.History))}
	for _, part := range []any{head, m.Retired, m.History} {
		b, _ = binary.Append(b, binary.BigEndian, part) // All parts have a fixed size.
	}
	if m.Nodes != 0 {
		b = binary.BigEndian.AppendUint32(b, m.Nodes)
	}
	return b
}

// Decode reads what Encode has written, and ignores any bytes after that.
func Decode(b []byte) (Mark, error) {
	var head markHead
	n, err := binary.Decode(b, binary.BigEndian, &head)
	tooLong := head.Retired > maxRetired || head.History > maxHistory
	if err != nil || tooLong {
		return Mark{}, ErrMalformed
	}
	m := Mark{File: head.File, Key: head.Key}
	m.Retired, m.History = make([]KeyID, head.Retired), make([]File, head.History)
	for _, part := range []any{m.Retired, m.History} {
		b = b[n:]
		n, err = binary.Decode(b, binary.BigEndian, part)
		if err != nil {
			return Mark{}, ErrMalformed
		}
	}
	_, _ = binary.Decode(b[n:], binary.BigEndian, &m.Nodes) // Without it, the nodes are unknown.
	return m, nil
}

// MarshalText implements encoding.TextMarshaler.
func (m Mark) MarshalText() ([]byte, error) {
	return base64.StdEncoding.AppendEncode(nil, m.Encode()), nil
}

// UnmarshalText implements encoding.TextUnmarshaler.
func (m *Mark) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err == nil {
		*m, err = Decode(b)
	}
	return err
}
