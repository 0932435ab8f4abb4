package quorumdisk

import (
	"fmt"
	"math/bits"
	"strings"
	"time"
)

// StatusText is a status block as mkqdisk prints it; ctime gives the time of
// Unix seconds in the form of ctime(3).
func StatusText(s Status, ctime func(uint64) string) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line("Status block for node %d", s.Node)
	line("\tLast updated by node %d", s.Updater)
	line("\tLast updated on %s", ctime(s.Timestamp))
	line("\tState: %s", s.State)
	line("\tFlags: %04x", s.Flags)
	line("\tScore: %d/%d", s.Score, s.MaxScore)
	line("\tAverage Cycle speed: %d.%06d seconds", s.AverageWrite.Seconds, s.AverageWrite.Micros)
	line("\tLast Cycle speed: %d.%06d seconds", s.LastWrite.Seconds, s.LastWrite.Micros)
	line("\tIncarnation: %016x", s.printedIncarnation())
	return b.String()
}

// printedIncarnation returns the incarnation, which identifies one run of qdiskd, with its bytes in the order in which
// they lie on the disk. The disk is little-endian, and the original mkqdisk printed it that way.
func (s Status) printedIncarnation() uint64 {
	return bits.ReverseBytes64(s.Incarnation)
}

// DiskDump is a whole disk in the form of "haobox quorum disk show --json".
type DiskDump struct {
	Device string       `json:"device"`
	Sector int          `json:"sector_size"`
	Header HeaderDump   `json:"header"`
	Nodes  []StatusDump `json:"nodes"`
}

// DumpDisk reads a disk that is called device. Unless all is set, it leaves out the nodes in state None. The error is
// that of the header; a status block has its own.
func DumpDisk(d Disk, device string, all bool) (DiskDump, error) {
	h, err := Probe(d)
	if err != nil {
		return DiskDump{}, err
	}
	dump := DiskDump{Device: device, Sector: d.SectorSize(), Header: h.Dump(), Nodes: []StatusDump{}}
	blocks := ReadAll(d, nil) // With nil, it allocates its own buffer.
	for id := 1; id <= MaxNodes; id++ {
		b := blocks.Node(id)
		unused := b.Err == nil && b.Status.State == StateNone
		if all || !unused {
			dump.Nodes = append(dump.Nodes, b.Dump(id))
		}
	}
	return dump, nil
}

// HeaderDump is the header in a DiskDump.
type HeaderDump struct {
	Label      string    `json:"label"`
	Host       string    `json:"host"`
	Created    time.Time `json:"created"`
	Version    int       `json:"version"`
	SectorSize int       `json:"recorded_sector_size,omitempty"`
}

// Dump returns the header in its form for JSON.
func (h Header) Dump() HeaderDump {
	d := HeaderDump{Label: h.Label, Host: h.Host, Created: unixTime(h.Created), Version: 1}
	if h.Version2 {
		d.Version, d.SectorSize = 2, int(h.SectorSize)
	}
	return d
}

// StatusDump is a status block in a DiskDump. Message, Sequence and Argument belong to the election of the master.
// Online are the nodes that this one sees on the disk, and MasterMask those that the master allows to cast the disk's
// votes.
type StatusDump struct {
	Node        int       `json:"node"`
	Error       string    `json:"error,omitempty"`
	State       string    `json:"state,omitempty"`
	StateNumber int       `json:"state_number"`
	Updater     int       `json:"updated_by"`
	Time        time.Time `json:"time"`
	Flags       int       `json:"flags"`
	Score       int       `json:"score"`
	MaxScore    int       `json:"max_score"`
	Average     float64   `json:"average_write_seconds"`
	Last        float64   `json:"last_write_seconds"`
	Incarnation string    `json:"incarnation,omitempty"`
	Message     string    `json:"message,omitempty"`
	Sequence    int       `json:"sequence"`
	Argument    int       `json:"argument"`
	Online      []int     `json:"online"`
	MasterMask  []int     `json:"master_mask"`
}

// Dump returns the block of a node in its form for JSON. A block that could not be read has only its error.
func (b Block) Dump(node int) StatusDump {
	if b.Err != nil {
		return StatusDump{Node: node, Error: b.Err.Error(), Online: []int{}, MasterMask: []int{}}
	}
	s := b.Status
	seconds := func(e Elapsed) float64 { return float64(e.Seconds) + float64(e.Micros)/1e6 }
	return StatusDump{
		Node:        node,
		State:       s.State.String(),
		StateNumber: int(s.State),
		Updater:     int(s.Updater),
		Time:        unixTime(s.Timestamp),
		Flags:       int(s.Flags),
		Score:       int(s.Score),
		MaxScore:    int(s.MaxScore),
		Average:     seconds(s.AverageWrite),
		Last:        seconds(s.LastWrite),
		Incarnation: fmt.Sprintf("%016x", s.printedIncarnation()),
		Message:     s.Message.String(),
		Sequence:    int(s.Sequence),
		Argument:    int(s.Argument),
		Online:      s.Online.IDs(),
		MasterMask:  s.MasterMask.IDs(),
	}
}

// maxUnix is the last second of the year 9999, the last one that has a JSON form.
const maxUnix = 253402300799

func unixTime(seconds uint64) time.Time { return time.Unix(int64(min(seconds, maxUnix)), 0).UTC() }
