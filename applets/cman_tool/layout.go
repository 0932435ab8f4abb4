//go:build linux

// This file has the output of "cman_tool status" and "nodes", which scripts read byte for byte.

package cmantool

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
)

// protocolVersion is what cman 3 printed as its version; scripts compare it.
const protocolVersion = "6.2.0"

// noTime fills the column of a join time that is not known.
const noTime = "                   "

// statusText returns the output of "cman_tool status". Corosync 3 has no active subsystems, bound ports or
// multicast addresses, so those lines have fixed values. The trailing blanks are cman's. cfg may be nil.
func statusText(s cluster.Status, cfg *config.Config) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	local, _ := s.Node(s.Local) // If the node is not listed, its lines show zero values.
	member, state := "No", "Not-in-Cluster"
	if slices.Contains(s.Members(), s.Local) {
		member, state = "Yes", "Cluster-Member"
	}
	line("Version: %s", protocolVersion)
	line("Config Version: %d", s.ConfigVersion)
	line("Cluster Name: %s", s.Cluster)
	line("Cluster Id: %d", config.RunningID(s.Cluster, cfg))
	line("Cluster Member: %s", member)
	line("Cluster Generation: %d", uint32(s.Ring.Seq))
	line("Membership state: %s", state)
	line("Nodes: %d", len(s.Members()))
	line("Expected votes: %d", s.Expected)
	if s.DeviceName != "" {
		line("Quorum device votes: %d", s.DeviceVotes)
	}
	line("Total votes: %d", s.Total)
	line("Node votes: %d", local.Votes)
	blocked := " "
	if !s.Quorate {
		blocked = "Activity blocked"
	}
	line("Quorum: %d %s", s.Needed, blocked)
	line("Active subsystems: 0")
	flags := ""
	if s.TwoNode {
		flags = "2node "
	}
	line("Flags: %s", flags)
	line("Ports Bound: 0  ")
	line("Node name: %s", local.Name)
	line("Node ID: %d", s.Local)
	line("Multicast addresses: ")
	line("Node addresses: %s", spaced(local.Addresses))
	return b.String()
}

// spaced puts a blank after each word.
func spaced(words []string) string { return strings.Join(append(slices.Clip(words), ""), " ") }

// nodesOptions holds the options of "cman_tool nodes".
type nodesOptions struct {
	Addresses bool
	// Names are the nodes to show; none means all.
	Names []string
	// Format are the fields of -F; none means the table.
	Format []string
	// Zone is where times are shown. It must not be nil.
	Zone *time.Location
}

// nodesText returns the output of "cman_tool nodes". The quorum device is node 0.
func nodesText(s cluster.Status, o nodesOptions) string {
	var b strings.Builder
	if len(o.Format) == 0 {
		b.WriteString("Node  Sts   Inc   Joined               Name\n")
	}
	nodes := slices.Clone(s.Nodes)
	if s.DeviceName != "" {
		nodes = append(nodes,
			cluster.NodeStatus{
				Node: cluster.Node{Name: s.DeviceName}, State: cluster.NodeMember, Votes: s.DeviceVotes,
			})
	}
	slices.SortFunc(nodes, func(a, b cluster.NodeStatus) int { return cmp.Compare(a.ID, b.ID) })
	for _, n := range nodes {
		if len(o.Names) > 0 && !slices.Contains(o.Names, n.Name) {
			continue
		}
		if len(o.Format) > 0 {
			for _, f := range o.Format {
				if v, known := field(n, f); known {
					b.WriteString(v + " ")
				}
			}
			b.WriteByte('\n')
			continue
		}
		at := noTime
		if n.State == cluster.NodeMember && !n.JoinedAt.IsZero() {
			at = n.JoinedAt.In(o.Zone).Format(time.DateTime)
		}
		letter, _ := stateOf(n.State)
		fmt.Fprintf(&b, "%4d   %c  %5d   %s  %s\n", n.ID, letter, n.Incarnation, at, n.Name)
		if o.Addresses && len(n.Addresses) > 0 {
			fmt.Fprintf(&b, "       Addresses: %s\n", spaced(n.Addresses))
		}
	}
	return b.String()
}

// stateOf returns a state as a letter and as a word.
func stateOf(s cluster.NodeState) (letter rune, word string) {
	switch s {
	case cluster.NodeJoining:
		return 'X', "Joining"
	case cluster.NodeMember:
		return 'M', "Member"
	case cluster.NodeDead:
		return 'X', "Dead"
	case cluster.NodeLeaving:
		return 'X', "Leaving"
	}
	return '?', "Unknown"
}

// field returns one field of -F.
func field(n cluster.NodeStatus, name string) (string, bool) {
	letter, word := stateOf(n.State)
	switch name {
	case "id":
		return fmt.Sprint(n.ID), true
	case "name":
		return n.Name, true
	case "type":
		return string(letter), true
	case "addr":
		return strings.Join(n.Addresses, ","), true
	case "votes":
		return fmt.Sprint(n.Votes), true
	case "exp":
		return fmt.Sprint(n.Expected), true
	case "state":
		return word, true
	}
	return "", false
}
