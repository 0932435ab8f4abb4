// Package machineid answers the question "is this machine that node?". It compares what the machine says about
// itself with what the node's fence devices would switch off. A cloned guest that took itself for the node
// would have its original switched off, and keep running on the shared disks.
//
// Package config compares the names. A copy of a disk may keep its guest's name, though, and cluster.conf does not
// say which system is behind an address. So fenced records the location at which it has run with each device, and
// that record is copied along with the disk. [Load] gathers the facts without the network, and [Facts.Judge] decides.
package machineid

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
)

const (
	// RecordPath has the locations where the node has run.
	RecordPath = "/var/lib/haobox/machine.json"
	// bootPath holds Facts.boot. It is in memory, so no copy of the disk has it.
	bootPath = "/run/haobox/machine.json"
)

var (
	recordFile = statefile.JSON[[]sighting]{Path: RecordPath, Mode: statefile.Public}
	bootFile   = statefile.JSON[bootState]{Path: bootPath, Mode: statefile.Public}
)

// Location tells a machine from a copy that has the same name. It is zero if the machine cannot tell.
type Location struct {
	// UUID is that of a libvirt domain. The other fields are empty if it is set.
	UUID string `json:"uuid,omitempty"`
	// Outer names the guests in which a second-level (nested) hypervisor runs, or is "".
	Outer string `json:"outer,omitempty"`
	// Partition is the logical partition, and Serial is the sequence code of its mainframe (CPC).
	Partition string `json:"partition,omitempty"`
	Serial    string `json:"serial,omitempty"`
}

// LocationOf returns the location of a machine. That of a KVM guest is its UUID, which a migration keeps.
func LocationOf(m config.Machine) Location {
	if m.UUID != "" || m.Hypervisor == config.Libvirt {
		return Location{UUID: m.UUID}
	}
	return Location{Outer: m.Outer, Partition: m.Partition, Serial: m.Serial}
}

// String describes the location, in words that can follow "runs in".
func (l Location) String() string {
	if l.UUID != "" {
		return "the domain with the UUID " + l.UUID
	}
	text := "partition " + cmp.Or(l.Partition, "(unknown)")
	if l.Outer != "" {
		text = "the second-level system " + l.Outer + " in " + text
	}
	if l.Serial != "" {
		text += " of CPC " + l.Serial
	}
	return text
}

// Reply is a hypervisor's answer to the question which of its guests this machine is. The zero value says nothing.
type Reply struct {
	// Name and UUID are those of the active guest that fits this machine. z/VM has no UUID.
	Name string `json:"name,omitempty"`
	UUID string `json:"uuid,omitempty"`
	// Absent says that this machine is certainly not running there.
	Absent bool `json:"absent,omitempty"`
}

// sighting says that the node has run at a location, as one of some targets. A target is the node as one fence device
// sees it: at one z/VM system, at an HMC, or at the hosts of a libvirt device.
type sighting struct {
	// Targets has more than one ID while it is not known on which of several z/VM systems the guest was.
	Targets  []string `json:"targets"`
	Location Location `json:"location"`
}

// bootState is what has been found out since the machine booted.
type bootState struct {
	// Accepted is the last location at which the machine was taken for the node.
	Accepted Location `json:"accepted"`
	// Replies are by the ID of their target. They were given while the machine was at AskedAt.
	Replies map[string]Reply `json:"replies,omitempty"`
	AskedAt Location         `json:"asked_at"`
}

// Facts are all that is known about this machine.
type Facts struct {
	Machine config.Machine
	seen    []sighting // the contents of RecordPath
	boot    bootState  // the contents of bootPath
}

// Load returns the facts. A record that is missing or damaged says nothing.
func Load(files platform.FS) Facts {
	seen, _ := recordFile.Read(files)
	boot, _ := bootFile.Read(files)
	return Facts{Machine: Read(files), seen: seen, boot: boot}
}

// Check says whether this machine is a node of conf. It needs no network, and changes nothing.
func Check(files platform.FS, conf *config.Config, node string) Verdict {
	return Load(files).Judge(conf, node)
}

// Note adds the reply about a target. If the machine has moved, it first drops the replies from the old location.
func (f *Facts) Note(t Target, r Reply) {
	if here := LocationOf(f.Machine); f.boot.AskedAt != here || f.boot.Replies == nil {
		f.boot.AskedAt, f.boot.Replies = here, map[string]Reply{}
	}
	r.Name = cleanName(r.Name)
	f.boot.Replies[t.id] = r
}

// reply returns the reply about a target, unless the machine has moved since.
func (f Facts) reply(t Target) (r Reply, given bool) {
	if f.boot.AskedAt == LocationOf(f.Machine) {
		r, given = f.boot.Replies[t.id]
	}
	return r, given
}

// Save writes what has changed. Only fenced calls it.
func (f Facts) Save(files platform.FS) error {
	if f.seen == nil && f.boot.Replies == nil {
		return nil
	}
	// The record is written first. If that fails, the file at bootPath keeps the old Accepted, which still shows that
	// the machine came to its new location by a live relocation and is not a copy.
	if err := save(files, recordFile, f.seen); err != nil {
		return err
	}
	return save(files, bootFile, f.boot)
}

func save[T any](files platform.FS, file statefile.JSON[T], value T) error {
	text, err := json.Marshal(value)
	old, _ := files.ReadFile(file.Path) // A file that cannot be read is replaced.
	if err != nil || bytes.Equal(old, text) {
		return err
	}
	return file.Write(files, value)
}

// Export returns a file for [RecordPath] that any node of conf may get, or nil if no location is known. machineOf
// returns what a node has last said about itself.
func (f Facts) Export(conf *config.Config, machineOf func(node string) config.Machine) []byte {
	all := slices.Clone(f.seen)
	// Add the present location of each node, as that node would record it itself.
	for _, n := range conf.Nodes {
		other := Facts{Machine: machineOf(n.Name), seen: all}
		other.Learn(conf, n.Name)
		all = other.seen
	}
	if all == nil {
		return nil
	}
	text, _ := json.Marshal(all) // It has only strings.
	return text
}

// ConfirmMove takes a person's word that the node itself has moved. It forgets where the node has run.
func ConfirmMove(files platform.FS) error {
	err := files.Remove(RecordPath)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("forget the old location of this node: %w", err)
	}
	return nil
}
