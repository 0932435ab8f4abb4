package explain

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/haobox/haobox/internal/util/phrase"
)

// JSON writes the page as one JSON object.
func (p *Page) JSON(w io.Writer) error {
	enc := json.NewEncoder(w)
	enc.SetIndent("", "  ")
	enc.SetEscapeHTML(false)
	return enc.Encode(p)
}

// Text writes the page for people.
func (p *Page) Text(w io.Writer) error {
	b := bufio.NewWriter(w)
	t := printer{b}
	t.line("Cluster %s, version %d, id %d, multicast %s", p.Cluster, p.Version, p.ClusterID, p.Multicast)
	t.nodes(p)
	t.quorum(p)
	t.fencing(p)
	t.domains(p)
	for i := range p.Services {
		t.service(&p.Services[i])
	}
	t.head("Findings")
	if len(p.Findings) == 0 {
		t.line("  Nothing is wrong, and nothing looks dangerous.")
	}
	for _, f := range p.Findings {
		t.line("  %s", f)
	}
	return b.Flush()
}

// printer writes the sections of a page. It checks no errors, because the bufio.Writer keeps the first one for Flush.
type printer struct{ b *bufio.Writer }

func (t printer) line(format string, args ...any) { fmt.Fprintf(t.b, format+"\n", args...) }

func (t printer) head(title string) {
	t.line("\n%s\n%s", title, strings.Repeat("-", len([]rune(title))))
}

func (t printer) nodes(p *Page) {
	t.head("Nodes")
	for _, n := range p.Nodes {
		details := ""
		if n.AltName != "" {
			details = ", second ring " + n.AltName
		}
		if len(n.Attributes) > 0 {
			details += ", attributes " + strings.Join(n.Attributes, " ")
		}
		if n.Capacity != "" {
			details += ", capacity " + n.Capacity
		}
		t.line("  %s: node %d, %s%s", n.Name, n.ID, phrase.Count(n.Votes, "vote"), details)
	}
	if len(p.Nodes) == 0 {
		t.line("  none")
	}
}

func (t printer) quorum(p *Page) {
	q := p.Quorum
	t.head("Quorum")
	// A quorum device on the network (Qnetd) takes the place of the disk, also in DiskVotes and Case.Disk.
	device := "disk"
	if q.Qnetd != "" {
		device = "device at " + q.Qnetd
	}
	t.line("  Expected votes: %d (%s). The nodes have %d, the quorum %s has %d.",
		q.Expected, q.ExpectedWhy, q.NodeVotes, device, q.DiskVotes)
	if q.TwoNode {
		t.line("  Two-node mode: one vote is quorum. A node that loses contact with the other fences it " +
			"and continues.")
	} else {
		t.line("  Quorum: %s, more than half of the expected votes and of those present.",
			phrase.Count(q.Quorum, "vote"))
	}
	for _, c := range q.Cases {
		disk := ""
		if p.Disk != nil || q.Qnetd != "" {
			disk = ", " + device + " counts"
			if !c.Disk {
				disk = ", " + device + " does not count"
			}
		}
		verdict := "quorate"
		if !c.Quorate {
			verdict = "no quorum: services are stopped"
		}
		down := phrase.Count(c.Down, "node") + " down"
		if c.Down == 0 {
			down = "all nodes up"
		}
		t.line("    %s%s: %s, %s", down, disk, phrase.Count(c.Votes, "vote"), verdict)
	}
	if p.Disk != nil {
		t.quorumDisk(p.Disk)
	}
}

func (t printer) quorumDisk(d *Disk) {
	auto := ""
	if d.VotesAuto {
		auto = " (one less than there are nodes)"
	}
	t.line("  Quorum disk: %s, %s%s.", d.Where, phrase.Count(d.Votes, "vote"), auto)
	t.line("    Each node writes every %s; one that misses more than %d in a row is evicted, after %s. "+
		"A new master is elected after %s.", d.Interval, d.TKO, d.Evicts, d.Recovery)
	if d.MasterWins {
		t.line("    The vote goes only to the master, so one node wins if two lose contact.")
	}
	for _, h := range d.Heuristics {
		t.line("    Heuristic %s", h)
	}
	if len(d.Heuristics) > 0 {
		outcome := "gives up its vote"
		if d.Reboots {
			outcome += " and reboots"
		}
		t.line("    A node with a score below %d of %d %s.", d.MinScore, d.MaxScore, outcome)
	}
}

func (t printer) fencing(p *Page) {
	t.head("Fencing")
	f := p.Failure
	t.line("  A node that does not respond is dropped after %s (token) and %s (consensus).", f.Token, f.Consensus)
	t.line("  It is fenced %s later; at the start of the cluster, missing nodes after %s.", f.FailDelay, f.JoinDelay)
	for _, n := range p.Nodes {
		if len(n.Methods) == 0 {
			t.line("  %s: no method. Its services wait until you confirm that it is off (haobox fence confirm %s).",
				n.Name, n.Name)
			continue
		}
		for i, m := range n.Methods {
			when := "first"
			if i > 0 {
				when = "if that fails"
			}
			t.line("  %s, %s: %s", n.Name, when, m.Name)
			for _, u := range m.Devices {
				t.line("    %s", u)
			}
		}
		for _, u := range n.Unfence {
			t.line("  %s is unfenced by %s", n.Name, u)
		}
	}
	t.line("  If every method fails, fencing is retried indefinitely, with %s for you to confirm through %s.",
		f.OverrideTime, f.Override)
	for _, d := range p.Devices {
		t.line("  Device %s: %s", d.Name, strings.TrimSpace(d.Agent+" "+strings.Join(d.Args, " ")))
	}
	for _, l := range p.ZVMLosses {
		t.line("  Note: %s.", l)
	}
}

// String is "device (agent) arguments".
func (u Use) String() string {
	return strings.TrimSpace(u.Device + " (" + u.Agent + ") " + strings.Join(u.Args, " "))
}

func (t printer) domains(p *Page) {
	if len(p.Domains) == 0 {
		return
	}
	t.head("Failover domains")
	for _, d := range p.Domains {
		words := []string{"unordered"}
		if d.Ordered {
			words[0] = "ordered"
		}
		if d.Restricted {
			words = append(words, "restricted to these nodes")
		}
		if d.NoFailback {
			words = append(words, "no failback")
		}
		t.line("  %s: %s; %s", d.Name, strings.Join(d.Nodes, ", "), strings.Join(words, ", "))
	}
}

func (t printer) service(s *Service) {
	t.head("Service " + s.ID)
	on := cmp.Or(strings.Join(s.RunsOn, ", "), "no node")
	if s.Elsewhere {
		on += "; elsewhere if none of them is available"
	}
	if s.Domain != "" {
		on += " (domain " + s.Domain + ")"
	}
	t.line("  Runs on: %s", on)
	start := "starts automatically when there is quorum"
	if !s.Autostart {
		start = "waits for you to enable it"
	}
	if s.Exclusive {
		start += "; only on a node that runs nothing else"
	}
	if s.Depends != "" {
		start += "; after " + s.Depends
	}
	t.line("  Start: %s", start)
	for _, rule := range s.Rules {
		t.line("  %s", rule)
	}
	t.line("  Recovery: %s", s.Recovery)
	t.line("  In start order:")
	t.resource(&s.Tree, 2)
	t.line("  Stop order: %s", strings.Join(s.StopOrder, ", "))
	t.line("  What happens when")
	for _, o := range s.Failures {
		t.line("    %s:", o.When)
		t.line("      %s.", o.Then)
	}
}

func (t printer) resource(r *Resource, depth int) {
	var notes []string
	if r.What != "" {
		notes = append(notes, r.What)
	}
	if len(r.Checks) > 0 {
		notes = append(notes, "checked "+strings.Join(r.Checks, ", "))
	}
	if r.Mark != "" { // It says how the resource is recovered, if that differs from its service.
		notes = append(notes, r.Mark)
	}
	if r.Shared {
		notes = append(notes, "shared")
	}
	line := strings.Repeat("  ", depth) + r.ID
	if len(notes) > 0 {
		line += ": " + strings.Join(notes, "; ")
	}
	t.line("%s", line)
	for i := range r.Children {
		t.resource(&r.Children[i], depth+1)
	}
}
