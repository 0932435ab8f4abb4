package secrets

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
)

// Holder is what is known of the secrets of a node. It has no values.
type Holder struct {
	Node string `json:"node"`
	// Down says that the node is not a member, and Error why a member's secrets are not known.
	Down  bool   `json:"down,omitempty"`
	Error string `json:"error,omitempty"`
	// Has is true for a secret with the value that the asking node has, and false for one with another.
	Has map[string]bool `json:"has,omitempty"`
}

// Compare returns the holder of theirs, as the node with own sees it.
func Compare(node string, own, theirs All) Holder {
	h := Holder{Node: node, Has: map[string]bool{}}
	for _, name := range theirs.Names() {
		h.Has[name] = theirs[name].Value == own[name].Value
	}
	return h
}

// Inventory says who has which secret. The first holder is the node that has asked.
type Inventory struct {
	Holders []Holder `json:"holders"`
	// Used are the names in cluster.conf.
	Used []string `json:"used,omitempty"`
}

// Faults returns a sentence for each member that could not be asked.
func (s Inventory) Faults() (out []string) {
	for _, h := range s.Holders {
		if h.Error != "" {
			out = append(out, "node "+h.Node+": "+h.Error)
		}
	}
	return out
}

// Table has a row for each secret, and a column for each node. agreed is false if a node
// that has answered lacks a secret, or has another value.
func (s Inventory) Table() (text string, agreed bool) {
	names, head := slices.Clone(s.Used), "NAME\tIN USE"
	for _, h := range s.Holders {
		head += "\t" + h.Node
		for name := range h.Has {
			names = append(names, name)
		}
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, head)
	slices.Sort(names)
	agreed = true
	for _, name := range slices.Compact(names) {
		row := name + "\tno"
		if slices.Contains(s.Used, name) {
			row = name + "\tyes"
		}
		for _, h := range s.Holders {
			switch same, has := h.Has[name]; {
			case h.Down:
				row += "\tdown"
			case h.Error != "":
				row += "\tunknown"
			case !has:
				row, agreed = row+"\tMISSING", false
			case !same:
				row, agreed = row+"\tDIFFERS", false
			default:
				row += "\tok"
			}
		}
		fmt.Fprintln(w, row)
	}
	_ = w.Flush() // to memory
	return b.String(), agreed
}
