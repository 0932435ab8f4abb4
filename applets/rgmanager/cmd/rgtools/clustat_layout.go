//go:build linux

// This file formats the output of clustat as text, XML and JSON. Scripts parse the text and the XML of the original,
// which is the clustat of rgmanager 3, so its columns and its quirks are kept.

package rgtools

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/phrase"
)

const (
	// defaultWidth is the width of clustat's text when standard output is not
	// a terminal.
	defaultWidth = 80
	// maxName is the widest column of names.
	maxName = 64
	// stateWidth is the width of the column of the state.
	stateWidth = 14
	// reservedWidth is what the two columns of names in the table of services leave for the state and the blanks.
	reservedWidth = 20
	// minName is the narrowest of those columns. It holds one letter in parentheses.
	minName = len("(x)")
	// xmlVersion is the version attribute that scripts of rgmanager 3 find.
	xmlVersion = "4.1.1"
)

// clustatView says what clustat shows.
type clustatView struct {
	// Width is that of the terminal in columns; 0 means defaultWidth.
	Width int
	// Member and Service restrict the output to one; Service is a full name.
	Member, Service string
	Long            bool
	// Now and Zone are those of the first line and of the times.
	Now  time.Time
	Zone *time.Location
}

// time formats t as ctime(3) does, without the line end.
func (v *clustatView) time(t time.Time) string {
	return t.In(cmp.Or(v.Zone, time.Local)).Format(time.ANSIC)
}

// pad cuts or fills s to width bytes, as printf(3) does; fmt counts characters.
func pad(s string, width int) string { return (s + strings.Repeat(" ", width))[:width] }

// clustatText is clustat's plain and long output.
func clustatText(s *api.Status, v clustatView) string {
	if v.Width <= 0 {
		v.Width = defaultWidth
	}
	var b strings.Builder
	if v.Member != "" {
		writeMembers(s, &b, v)
		return b.String()
	}
	if v.Service == "" {
		fmt.Fprintf(&b, "Cluster Status for %s @ %s\n", s.Cluster, v.time(v.Now))
		quorate := "Inquorate"
		if s.Quorate {
			quorate = "Quorate"
		}
		fmt.Fprintf(&b, "Member Status: %s\n", quorate)
		if !s.MaintenanceUntil.IsZero() {
			fmt.Fprintf(&b, "Maintenance mode until %s (%s)\n", v.time(s.MaintenanceUntil), s.MaintenanceBy)
		}
		b.WriteByte('\n')
		writeMembers(s, &b, v)
		b.WriteByte('\n')
	}
	if len(s.Services) == 0 {
		return b.String()
	}
	if v.Long {
		writeServiceDetails(s, &b, v)
	} else {
		writeServiceTable(s, &b, v)
	}
	return b.String()
}

// writeMembers is the table of nodes.
func writeMembers(s *api.Status, b *strings.Builder, v clustatView) {
	w := min(max(v.Width/2, 1), maxName)
	fmt.Fprintf(b, " %s%-4.4s %s\n", pad("Member Name", w), "ID", "Status")
	fmt.Fprintf(b, " %s%-4.4s %s\n", pad("------ ----", w), "----", "------")
	for _, n := range sortedNodes(s, v.Member) {
		fmt.Fprintf(b, " %s %4d %s\n", pad(n.Name, w), n.ID, nodeWords(n))
	}
}

// sortedNodes returns the nodes by ID. If only is not "", it returns just the node with that name. An estranged node,
// which cluster.conf does not list, is shown only while it is online.
func sortedNodes(s *api.Status, only string) []api.Node {
	nodes := slices.DeleteFunc(slices.Clone(s.Nodes), func(n api.Node) bool {
		gone := n.Estranged && !n.Online
		unwanted := only != "" && n.Name != only
		return gone || unwanted
	})
	slices.SortStableFunc(nodes, func(a, b api.Node) int { return cmp.Compare(a.ID, b.ID) })
	return nodes
}

// nodeWords returns the column "Status" of a node.
func nodeWords(n api.Node) string {
	out := "Offline"
	if n.Online {
		out = "Online"
	}
	nonMaster := n.RGManager && !n.Master
	for _, f := range []struct {
		set  bool
		word string
	}{
		{n.Local, "Local"}, {n.Estranged, "Estranged"},
		{nonMaster && !n.Worker, "rgmanager"},
		{n.RGManager && n.Master, "RG-Master"}, {nonMaster && n.Worker, "RG-Worker"},
		{n.QDisk, "Quorum Disk"}, {n.Standby, "Standby"},
	} {
		if f.set {
			out += ", " + f.word
		}
	}
	return out
}

func writeServiceTable(s *api.Status, b *strings.Builder, v clustatView) {
	nameWidth := min(max((v.Width-reservedWidth)/2, minName), maxName)
	row := func(name, owner, state string) {
		fmt.Fprintf(b, " %s %s %s\n", pad(name, nameWidth), pad(owner, nameWidth), pad(state, stateWidth))
	}
	row("Service Name", "Owner (Last)", "State")
	row("------- ----", "----- ------", "-----")
	for _, g := range sortedServices(s, v.Service) {
		owner := s.NodeName(g.Owner)
		switch g.State {
		case api.ServiceStopped, api.ServiceDisabled, api.ServiceRecoverable, api.ServiceFailed:
			last := s.NodeName(g.LastOwner)
			owner = "(" + last[:min(len(last), nameWidth-len("()"))] + ")"
		}
		row(g.Name, owner, stateField(g))
	}
}

// stateField is the state with the letters of its flags.
func stateField(g api.Service) string {
	letters := g.Flags.Letters()
	state := g.State.String()
	if letters == "" {
		return state
	}
	w := stateWidth - (len("[]") + len(letters))
	return pad(state, w) + "[" + letters + "]"
}

// sortedServices returns the services by name. If only is not "", it returns just that service, or the instances of
// that clone.
func sortedServices(s *api.Status, only string) []api.Service {
	var out []api.Service
	for _, g := range s.Services {
		named := g.Name == only || g.InstanceOf == only
		if only == "" || named {
			out = append(out, g)
		}
	}
	slices.SortStableFunc(out, func(a, b api.Service) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

func writeServiceDetails(s *api.Status, b *strings.Builder, v clustatView) {
	b.WriteString("Service Information\n------- -----------\n\n")
	for _, g := range sortedServices(s, v.Service) {
		names := cmp.Or(strings.Join(g.Flags.Names(), ", "), "none")
		fmt.Fprintf(b, "Service Name      : %s\n", g.Name)
		fmt.Fprintf(b, "  Current State   : %s (%d)\n", g.State.String(), g.State)
		fmt.Fprintf(b, "  Flags           : %s (%d)\n", names, g.Flags)
		fmt.Fprintf(b, "  Owner           : %s\n", s.NodeName(g.Owner))
		fmt.Fprintf(b, "  Last Owner      : %s\n", s.NodeName(g.LastOwner))
		fmt.Fprintf(b, "  Last Transition : %s\n", v.time(transitionTime(g.Transition)))
		for _, c := range statuspage.InstancesOf(s, g.InstanceOf) {
			if c.Node == g.InstanceOn && c.Role != "" {
				fmt.Fprintf(b, "  Role            : %s\n", strings.TrimSuffix(c.Word()+", "+c.Lag(), ", "))
			}
		}
		if f := statuspage.FailoverOf(s, &g); f != nil {
			fmt.Fprintf(b, "  Failover        : %s\n", f.Text)
		}
		if g.Reason != "" {
			fmt.Fprintf(b, "  Last Failure    : %s\n", g.Reason)
		}
		if g.Wait.Text != "" {
			fmt.Fprintf(b, "  Waiting         : %s\n", g.Wait.Text)
		}
		b.WriteByte('\n')
	}
}

// transitionTime returns the time of a last transition as clustat shows it. "Never" is the beginning of 1970.
func transitionTime(t time.Time) time.Time {
	if t.IsZero() {
		return time.Unix(0, 0)
	}
	return t
}

// attr escapes an attribute's value. That includes line ends and tabs, which an XML parser would turn into blanks.
func attr(s string) string {
	return strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&quot;",
		"\n", "&#10;", "\t", "&#9;", "\r", "&#13;").Replace(s)
}

// clustatXML is the output of clustat -x.
func clustatXML(s *api.Status, v clustatView) string {
	var b strings.Builder
	line := func(format string, args ...any) { fmt.Fprintf(&b, format+"\n", args...) }
	line(`<?xml version="1.0"?>`)
	line(`<clustat version="%s">`, xmlVersion)
	if v.Member == "" && v.Service == "" {
		line(`  <cluster name="%s" id="%d" generation="%d"/>`, attr(s.Cluster), s.ID, s.Generation)
		// The original breaks the line after quorate="0".
		after := ""
		if !s.Quorate {
			after = "\n"
		}
		line(`  <quorum quorate="%d"%s groupmember="%d"/>`, phrase.Bit(s.Quorate), after, phrase.Bit(s.GroupMember))
	}
	if v.Service == "" {
		line(`  <nodes>`)
		for _, n := range sortedNodes(s, v.Member) {
			line(`    <node name="%s" state="%d" local="%d" estranged="%d" rgmanager="%d" rgmanager_master="%d" `+
				`qdisk="%d" nodeid="0x%08x"/>`,
				attr(n.Name), phrase.Bit(n.Online), phrase.Bit(n.Local), phrase.Bit(n.Estranged),
				phrase.Bit(n.RGManager), phrase.Bit(n.Master), phrase.Bit(n.QDisk), n.ID)
		}
		line(`  </nodes>`)
	}
	if v.Member == "" && len(s.Services) > 0 {
		line(`  <groups>`)
		for _, g := range sortedServices(s, v.Service) {
			t, optional := transitionTime(g.Transition), ""
			if g.Reason != "" {
				optional = fmt.Sprintf(` reason="%s"`, attr(g.Reason))
			}
			if g.Wait.For != "" {
				optional += fmt.Sprintf(` waits_for="%s" waits_on="%s"`, attr(string(g.Wait.For)), attr(g.Wait.On))
			}
			optional += cloneAttrs(&g)
			line(`    <group name="%s" state="%d" state_str="%s" flags="%d" flags_str="%s" owner="%s" `+
				`last_owner="%s" restarts="%d" last_transition="%d" last_transition_str="%s"%s/>`,
				attr(g.Name), g.State, g.State.String(), g.Flags, strings.Join(g.Flags.Names(), " "),
				attr(s.NodeName(g.Owner)), attr(s.NodeName(g.LastOwner)), g.Restarts, t.Unix(), v.time(t), optional)
		}
		line(`  </groups>`)
	}
	line(`</clustat>`)
	return b.String()
}

// cloneAttrs returns the attributes that only instances of clones and their roles have.
func cloneAttrs(g *api.Service) (text string) {
	if g.InstanceOf != "" {
		text = fmt.Sprintf(` copy_of="%s" copy_on="%s" role="%s"`,
			attr(g.InstanceOf), attr(g.InstanceOn), attr(g.Role))
	}
	if data := g.Replication; data != nil {
		text += fmt.Sprintf(` promotes="%s" eligible="%s" synchronous_standby="%s"`,
			attr(strings.Join(data.Instances, " ")), attr(strings.Join(data.Eligible, " ")), attr(data.SyncStandby))
	}
	return text
}

// clustatJSON is the output of clustat --json: Status, with names beside the ids,
// restricted as the text is.
func clustatJSON(s *api.Status, v clustatView) (string, error) {
	out := *s
	out.LastErrors = nil // Monitoring systems store this output, and show it to others.
	out.Nodes = sortedNodes(s, v.Member)
	out.Services = sortedServices(s, v.Service)
	for i := range out.Services {
		g := &out.Services[i]
		g.StateName = g.State.String()
		g.OwnerName, g.LastOwnerName = s.NodeName(g.Owner), s.NodeName(g.LastOwner)
	}
	b, err := json.MarshalIndent(out, "", "  ")
	return string(b) + "\n", err
}
