// This file has the overview of the secrets that an administrator sees. It never contains their values. "The record"
// is the list of the keys, secrets and files that all nodes share. Each change of an entry makes a new generation.

package secrets

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
)

// Holder is what is known of the secrets of a node. It has no values.
type Holder struct {
	Node string `json:"node"`
	// Down says that the node is not a member, and Error why a member's secrets are not known.
	Down  bool   `json:"down,omitempty"`
	Error string `json:"error,omitempty"`
	// Has has an entry for each secret of the node, by its name. The entry is true if the value equals that of the
	// asking node, and false if it differs.
	Has map[string]bool `json:"has,omitempty"`
}

// Item describes an entry of the record. It has nothing against which a guess of the value could be tested.
type Item struct {
	// Kind is "key", "secret", "file" or another kind of the record.
	Kind string `json:"kind"`
	Name string `json:"name"`
	// Generation counts the changes. It is 0 for a file that is not recorded yet.
	Generation int `json:"generation"`
	// Checksum tells generations apart. It is made with a salt that is never shown.
	Checksum string `json:"checksum,omitempty"`
	// Changed is when this generation was made, and By is who has made it.
	Changed time.Time `json:"changed,omitzero"`
	By      string    `json:"by,omitempty"`
	// Conflict says that nodes have been given different values, so a person has to set it again.
	Conflict bool `json:"conflict,omitempty"`
	// HeldBy are the members that have an intact copy, and UsedBy the parts of cluster.conf that need it.
	HeldBy []string `json:"held_by,omitempty"`
	UsedBy []string `json:"used_by,omitempty"`
}

// Inventory says who has which secret. The first holder is the node that has asked.
type Inventory struct {
	Holders []Holder `json:"holders"`
	// Used are the names of the secrets that cluster.conf refers to.
	Used []string `json:"used,omitempty"`
	// Record has all that the nodes share, including the key.
	Record []Item `json:"record,omitempty"`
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
				row += "\tMISSING"
				agreed = false
			case !same:
				row += "\tDIFFERS"
				agreed = false
			default:
				row += "\tok"
			}
		}
		fmt.Fprintln(w, row)
	}
	_ = w.Flush() // It writes to memory.
	return b.String(), agreed
}

// RecordTable has a row for each item of the record.
func (s Inventory) RecordTable() string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "KIND\tNAME\tGENERATION\tCHECKSUM\tHELD BY\tUSED BY")
	for _, x := range s.Record {
		generation := strconv.Itoa(x.Generation)
		if x.Generation == 0 {
			generation = "not recorded"
		}
		if x.Conflict {
			generation += " (CONFLICT)"
		}
		fmt.Fprintf(w, "%s\t%.64s\t%s\t%s\t%s\t%s\n", x.Kind, x.Name, generation, cmp.Or(x.Checksum, "-"),
			cmp.Or(strings.Join(x.HeldBy, ", "), "-"), cmp.Or(strings.Join(x.UsedBy, ", "), "-"))
	}
	_ = w.Flush() // It writes to memory.
	return b.String()
}
