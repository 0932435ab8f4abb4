// This file tells whether a node that a command's output names, such as the group leader, is this node. RSCT is IBM's
// cluster infrastructure below KSYS and PowerHA, and gives each node a numeric id.

package ksys

import (
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/platform"
)

// Identity holds the names of this node.
type Identity struct {
	// Names are the node's names: configured, host name, its first label.
	Names []string
	// ID is the node's RSCT id, 0 if it cannot be read.
	ID uint64
}

// NodeNames are the names of this node: the configured one, the host name
// and its first label.
func NodeNames(configured, host string) []string {
	var out []string
	for _, n := range []string{configured, host, FirstLabel(host)} {
		if n != "" {
			out = append(out, n)
		}
	}
	return slices.Compact(out)
}

// Is reports whether the name and RSCT id are this node's. When both ids are
// known they alone decide; names change, ids do not.
func (i Identity) Is(name string, id uint64) bool {
	if id != 0 && i.ID != 0 {
		return id == i.ID
	}
	return slices.ContainsFunc(i.Names, func(n string) bool { return SameHost(n, name) })
}

// SameHost reports whether two host names can mean one host: equal without
// regard to case, or, when one of them has no domain part, equal first
// labels. Two full names of different domains are different.
func SameHost(a, b string) bool {
	if a == "" || b == "" {
		return false
	}
	if strings.EqualFold(a, b) {
		return true
	}
	labelA, domainA, _ := strings.Cut(a, ".")
	labelB, domainB, _ := strings.Cut(b, ".")
	if domainA != "" && domainB != "" {
		return false
	}
	return strings.EqualFold(labelA, labelB)
}

// FirstLabel is a host name without its domain.
func FirstLabel(name string) string {
	l, _, _ := strings.Cut(name, ".")
	return l
}

// ShortName is the first label in lower case, for use as a key.
func ShortName(name string) string { return strings.ToLower(FirstLabel(name)) }

// ParseNodeID reads /etc/ct_node_id: the RSCT node id in hexadecimal on the
// first line. It returns 0 for anything else.
func ParseNodeID(text string) uint64 {
	line, _, _ := strings.Cut(text, "\n")
	id, err := strconv.ParseUint(strings.TrimPrefix(strings.ToLower(strings.TrimSpace(line)), "0x"), 16, 64)
	if err != nil {
		return 0
	}
	return id
}

// nodeID reads the RSCT node id from where RSCT keeps it.
func nodeID(files platform.FS) uint64 {
	for _, p := range [...]string{"/etc/ct_node_id", "/var/ct/cfg/ct_node_id"} {
		if data, err := files.ReadFile(p); err == nil {
			if id := ParseNodeID(string(data)); id != 0 {
				return id
			}
		}
	}
	return 0
}
