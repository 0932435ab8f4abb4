// This file parses the output of the commands of PowerHA, KSYS and AIX. "The paper" is "Achieving KSYS high
// availability through IBM PowerHA", which describes the setup that this package implements.

package ksys

import (
	"errors"
	"slices"
	"strings"
)

// Filesets returns the AIX packages that must be installed for a KSYS cluster of the type "ha" (high availability) or
// "dr" (disaster recovery). The names of KSYS are from the paper, and those of PowerHA from its public documentation.
func Filesets(clusterType string) []string {
	out := []string{"cluster.es.server.rte", "cluster.es.client.rte", "ksys.main.rte", "ksys.main.cmds"}
	if clusterType == "ha" {
		return append(out, "ksys.hautils.rte", "ksys.ha.license")
	}
	return append(out, "ksys.license")
}

// OptionalFilesets returns the packages that the paper installs too. No source says that the HA edition still has
// ksys.license.
func OptionalFilesets(clusterType string) []string {
	if clusterType == "ha" {
		return []string{"ksys.license", "ksys.main.msg.en_US.cmds"}
	}
	return []string{"ksys.main.msg.en_US.cmds"}
}

// NodeText is one node's part of the output of clcmd.
type NodeText struct{ Node, Text string }

// ParseClcmd splits the output of clcmd: a line of dashes, "NODE name",
// dashes, and what the node printed. It also reads the form that is left
// after the paper's egrep, without the dashes.
func ParseClcmd(text string) []NodeText {
	var out []NodeText
	for line := range strings.Lines(text) {
		trimmed := strings.TrimSpace(line)
		if isDashes(trimmed) {
			continue
		}
		if name, ok := strings.CutPrefix(trimmed, "NODE "); ok && !strings.Contains(strings.TrimSpace(name), " ") {
			out = append(out, NodeText{Node: strings.TrimSpace(name)})
			continue
		}
		if len(out) > 0 {
			out[len(out)-1].Text += line
		}
	}
	return out
}

func isDashes(line string) bool { return len(line) >= 3 && strings.Trim(line, "-") == "" }

// GroupState is a resource group's state on one node.
type GroupState struct{ Group, State, Node string }

// ParseGroups reads "clRGinfo -c": each line has the group, its state and the
// node, and more fields, with colons between them. The table that clRGinfo
// prints for people cuts long names short.
func ParseGroups(text string) []GroupState {
	var out []GroupState
	for line := range strings.Lines(text) {
		fields := strings.Split(strings.TrimSpace(line), ":")
		if len(fields) < 3 {
			continue
		}
		group, state := fields[0], fields[1]
		node, _, _ := strings.Cut(fields[2], "@") // The name of a site may follow.
		// An error message may have colons too. Unlike a record, it has a blank after the first colon, or in a name.
		isMessage := strings.HasPrefix(state, " ") || strings.Contains(group+node, " ")
		if isMessage || slices.Contains([]string{group, state, node}, "") {
			continue
		}
		out = append(out, GroupState{Group: group, State: state, Node: node})
	}
	return out
}

// ClusterManagerState returns what follows "Current state:" in the long
// status of clstrmgrES, "" if there is no such line.
func ClusterManagerState(text string) string {
	for line := range strings.Lines(text) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), "Current state:"); ok {
			return strings.TrimSpace(v)
		}
	}
	return ""
}

// ForcedDown returns the nodes that were stopped with "unmanage", from the long status of clstrmgrES. They remain
// ST_STABLE, but take no groups.
func ForcedDown(text string) []string {
	for line := range strings.Lines(text) {
		if nodes, ok := strings.CutPrefix(strings.TrimSpace(line), "Forced down node list:"); ok {
			return SplitList(nodes)
		}
	}
	return nil
}

// Attribute is one ATTR="value" line of clmgr.
type Attribute struct{ Key, Value string }

// ParseAttributes reads ATTR="value" lines; lines of another form do not
// count.
func ParseAttributes(text string) []Attribute {
	var out []Attribute
	for line := range strings.Lines(text) {
		k, v, ok := strings.Cut(strings.TrimSpace(line), "=")
		isKey := k != "" && !strings.ContainsAny(k, " \t\"")
		if !ok || !isKey {
			continue
		}
		quoted := strings.HasPrefix(v, `"`) && strings.HasSuffix(v, `"`)
		if !quoted || len(v) < 2 {
			continue
		}
		out = append(out, Attribute{k, v[1 : len(v)-1]})
	}
	return out
}

// Attr returns the value of an attribute, without regard to case.
func Attr(attrs []Attribute, key string) (string, bool) {
	for _, a := range attrs {
		if strings.EqualFold(a.Key, key) {
			return a.Value, true
		}
	}
	return "", false
}

// SplitList splits an attribute's value at blanks and commas.
func SplitList(value string) []string {
	return strings.FieldsFunc(value, func(r rune) bool { return r == ' ' || r == ',' })
}

// KsysCluster holds the output of "ksysmgr query cluster".
type KsysCluster struct{ Name, State, Type string }

// ErrNoKsysCluster means that ksysmgr printed no cluster.
var ErrNoKsysCluster = errors.New("no KSYS cluster")

// ParseKsysmgr reads Name, State and Type, with any blanks after the colon.
func ParseKsysmgr(text string) (KsysCluster, error) {
	var c KsysCluster
	for line := range strings.Lines(text) {
		k, v, ok := strings.Cut(line, ":")
		if !ok {
			continue
		}
		v = strings.TrimSpace(v)
		switch strings.TrimSpace(k) {
		case "Name":
			c.Name = v
		case "State":
			c.State = v
		case "Type":
			c.Type = v
		}
	}
	if c.Name == "" {
		return c, ErrNoKsysCluster
	}
	return c, nil
}

// KsysNames returns the values of all "Name:" lines: the host groups.
func KsysNames(text string) []string {
	var out []string
	for line := range strings.Lines(text) {
		if v, ok := strings.CutPrefix(strings.TrimSpace(line), "Name:"); ok {
			v = strings.TrimSpace(v)
			if v != "" {
				out = append(out, v)
			}
		}
	}
	return out
}

// Volume is one line of lspv.
type Volume struct{ Name, PVID, Group string }

// ParseVolumes reads lspv: disk, physical volume id or "none", volume group.
func ParseVolumes(text string) []Volume {
	var out []Volume
	for line := range strings.Lines(text) {
		if f := strings.Fields(line); len(f) >= 3 {
			out = append(out, Volume{f[0], f[1], f[2]})
		}
	}
	return out
}

// Fileset is one fileset's line of "lslpp -lc".
type Fileset struct {
	Level  string
	Broken bool
}

// FindFileset looks for a fileset in the output of "lslpp -lc NAME". Each line begins with PATH:FILESET:LEVEL, and one
// of the later fields is the state.
func FindFileset(text, name string) (Fileset, bool) {
	for line := range strings.Lines(text) {
		f := strings.Split(strings.TrimSpace(line), ":")
		if len(f) >= 3 && f[1] == name {
			return Fileset{Level: f[2], Broken: slices.Contains(f, "BROKEN")}, true
		}
	}
	return Fileset{}, false
}
