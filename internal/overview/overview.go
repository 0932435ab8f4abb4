// Package overview builds the page of "haobox status" from the answers of one
// node's daemons: problems first, then nodes and services. A missing answer is
// unknown and never counts as healthy.
package overview

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/rgm"
	"github.com/haobox/haobox/internal/rgmctl"
)

// Facts are what the daemons of this node answered.
type Facts struct {
	// Status is rgmanager's answer, or without one the engine's; nil if neither
	// does. RGManager and Engine are the errors.
	Status            *rgmctl.Status
	RGManager, Engine error
	// Domain, Nodes and History are fenced's answers; Fenced is its error.
	Domain  fencing.Info
	Nodes   []fencing.NodeView
	History []fencing.Op
	Fenced  error
	// Proofs is fenced's word on the fencing of each node. It is empty if fenced does not say.
	Proofs []fencing.Standing
	// Rivals is what the nodes found that starts resources outside the cluster.
	Rivals []rgm.Finding
}

// Level says how urgently something needs attention.
type Level int

// Levels of a page, of a problem and of a row.
const (
	// Good is as it should be.
	Good Level = iota
	// Busy passes by itself, or is as somebody wanted it.
	Busy
	// Bad wants a person.
	Bad
)

// MarshalText gives "good", "busy" or "bad".
func (l Level) MarshalText() ([]byte, error) {
	return []byte([...]string{"good", "busy", "bad"}[l]), nil
}

// UnmarshalText is the reverse. A level that it does not know is Bad.
func (l *Level) UnmarshalText(text []byte) error {
	switch string(text) {
	case "good":
		*l = Good
	case "busy":
		*l = Busy
	default:
		*l = Bad
	}
	return nil
}

// Node is a row of the nodes.
type Node struct {
	Name  string `json:"name"`
	Local bool   `json:"local,omitempty"`
	Level Level  `json:"level"`
	// State is "online" or "offline"; Fencing is the fence domain's word on the
	// node, "unknown" if fenced does not say. Services is null if rgmanager does
	// not say.
	State    string `json:"state"`
	Fencing  string `json:"fencing"`
	Services *int   `json:"services"`
}

// Service is a row of the services.
type Service struct {
	Name  string    `json:"name"`
	Level Level     `json:"level"`
	State string    `json:"state"`
	Flags []string  `json:"flags,omitempty"`
	Node  string    `json:"node,omitempty"`
	Since time.Time `json:"since"`
	// Reason is why it failed last.
	Reason string `json:"reason,omitempty"`
}

// Page is the page. Its level is that of the worst that is on it.
type Page struct {
	Cluster string `json:"cluster"`
	Level   Level  `json:"level"`
	Quorate bool   `json:"quorate"`
	// Complete: rgmanager said which nodes and services there are. One that has just
	// begun does not know them yet.
	Complete bool      `json:"complete"`
	Problems []Problem `json:"problems"`
	Nodes    []Node    `json:"nodes"`
	Services []Service `json:"services"`
}

func (p *Page) say(l Level, format string, args ...any) {
	p.add(Problem{Level: l, Text: fmt.Sprintf(format, args...)})
}

// Judge makes the page.
func Judge(f Facts) *Page {
	p := &Page{Problems: []Problem{}, Nodes: []Node{}, Services: []Service{}}
	st := f.Status
	if st == nil {
		p.say(Bad, "%v", f.Engine)
	} else {
		p.Cluster, p.Quorate, p.Complete = st.Cluster, st.Quorate, f.RGManager == nil && st.ConfigVersion != 0
		if !st.Quorate {
			p.say(Bad, "this part of the cluster has no quorum: no service runs in it and no node is fenced from it")
		}
		if f.RGManager != nil {
			p.say(Bad, "what the services do is unknown: %v", f.RGManager)
		}
		if !st.DisarmedUntil.IsZero() {
			p.say(Bad, "disarmed until %s: no service is monitored (%s); \"haobox arm\" ends that", clock(st.DisarmedUntil), st.Disarmed)
		}
		if st.Locked {
			p.say(Busy, "services are locked, none is started; \"clusvcadm -u\" unlocks them")
		}
		p.nodes(f)
		p.services(st)
	}
	p.fencing(f)
	p.proofs(f)
	p.rivals(f.Rivals)
	slices.SortStableFunc(p.Problems, func(a, b Problem) int { return cmp.Compare(b.Level, a.Level) })
	for _, x := range p.Problems {
		p.Level = max(p.Level, x.Level)
	}
	return p
}

func (p *Page) fencing(f Facts) {
	switch in := f.Domain; {
	case f.Fenced != nil:
		p.say(Bad, "no node is fenced from here: %v", f.Fenced)
	case in.Stale:
		p.say(Bad, "this node was cut off from the cluster; restart the node")
	case !in.Joined:
		p.say(Bad, "this node is not in the fence domain; join it with \"fence_tool join\"")
	}
	if !f.Domain.DisarmedUntil.IsZero() && f.Fenced == nil {
		p.say(Bad, "disarmed until %s: no node is fenced (%s); \"haobox arm\" ends that", clock(f.Domain.DisarmedUntil), f.Domain.Disarmed)
	}
	for _, n := range f.Nodes {
		if n.State != fencing.StateVictim || f.Fenced != nil {
			continue
		}
		text := fmt.Sprintf("%s is being fenced", n.Name)
		level := Busy
		if i := slices.IndexFunc(f.History, func(o fencing.Op) bool { return o.Node == n.ID }); i >= 0 {
			last := f.History[i]
			for _, o := range f.History {
				if o.Node == n.ID && o.End.After(last.End) {
					last = o
				}
			}
			if !last.OK {
				level = Bad
				text = fmt.Sprintf("%s could not be fenced: %s (attempts: %d); if it is off, say so with \"fence_ack_manual %s\"",
					n.Name, detail(last), max(last.Attempts, 1), n.Name)
			}
		}
		p.say(level, "%s", text)
	}
}

func (p *Page) rivals(all []rgm.Finding) {
	for _, x := range all {
		level := Bad
		if x.Verdict == rgm.FoundUnknown {
			level = Busy // a node that really hangs is soon reported as offline
		}
		p.say(level, "%s", strings.TrimSuffix(x.Text+"; "+x.Fix, "; "))
	}
}

// clock is a time as people read it.
func clock(t time.Time) string { return t.Format("15:04:05 MST on 2 January") }

// detail is why an attempt failed.
func detail(o fencing.Op) string {
	if o.Detail != "" {
		return o.Detail
	}
	return o.Code.String()
}

func (p *Page) nodes(f Facts) {
	st := f.Status
	for _, n := range st.Nodes {
		if n.QDisk {
			if !n.Online {
				p.say(Bad, "the quorum device %s does not vote on this node; \"haobox qdisk show %s\" tells more", n.Name, n.Name)
			}
			continue
		}
		row := Node{Name: n.Name, Local: n.Local, State: "online", Fencing: string(fencing.StateUnknown)}
		if i := slices.IndexFunc(f.Nodes, func(v fencing.NodeView) bool { return uint32(v.ID) == n.ID }); i >= 0 && f.Fenced == nil {
			row.Fencing = string(f.Nodes[i].State)
		}
		if f.RGManager == nil {
			count := 0
			for _, g := range st.Services {
				if g.Owner == n.ID && (g.State == rgm.Started || g.State == rgm.Starting || g.State == rgm.Stopping) {
					count++
				}
			}
			row.Services = &count
		}
		switch {
		case !n.Online:
			row.State, row.Level = "offline", Bad
			p.say(Bad, "%s is offline", n.Name)
		case n.Estranged:
			row.Level = Bad
			p.say(Bad, "%s is a member and not in cluster.conf", n.Name)
		case f.RGManager == nil && !n.RGManager:
			row.Level = Bad
			p.say(Bad, "%s runs no services: rgmanager is not running there", n.Name)
		case n.Standby:
			row.Level = Busy
			p.say(Busy, "%s is on standby and gets no services; \"haobox standby --off %s\" ends that", n.Name, n.Name)
		}
		p.Nodes = append(p.Nodes, row)
	}
	slices.SortStableFunc(p.Nodes, func(a, b Node) int { return cmp.Compare(a.Name, b.Name) })
}

func (p *Page) services(st *rgmctl.Status) {
	for _, g := range st.Services {
		row := Service{Name: strings.TrimPrefix(g.Name, "service:"), State: g.StateName, Flags: g.Flags.Names(), Since: g.Transition, Reason: g.Reason}
		if row.State == "" {
			row.State = g.State.String()
		}
		if g.Owner != 0 {
			row.Node = st.NodeName(g.Owner)
		}
		owner := slices.IndexFunc(st.Nodes, func(n rgmctl.Node) bool { return n.ID == g.Owner && !n.QDisk })
		switch g.State {
		case rgm.Started, rgm.Starting, rgm.Stopping, rgm.Migrating:
			row.Reason = "" // it is over
			if owner >= 0 && !st.Nodes[owner].Online {
				row.Level, row.Reason = Bad, "starts elsewhere once "+row.Node+" is known to be off"
			} else if g.State != rgm.Started {
				row.Level = Busy
			}
		case rgm.Failed:
			row.Level = Bad
			p.say(Bad, "%s failed, and may be half stopped on %s; once all of it has stopped: \"clusvcadm -d %s\"", row.Name, st.NodeName(g.LastOwner), row.Name)
		case rgm.Stopped, rgm.Recover, rgm.Error, rgm.Checking:
			row.Level = Bad
			p.say(Bad, "%s is %s; \"haobox why %s\" tells why", row.Name, row.State, row.Name)
		default: // disabled: as somebody wanted it
			row.Level, row.Reason = Busy, ""
		}
		if g.Flags&rgm.Frozen != 0 {
			row.Level = max(row.Level, Busy)
			p.say(Busy, "%s is frozen: nobody checks, starts or stops it; \"clusvcadm -U %s\" ends that", row.Name, row.Name)
		}
		if g.Flags&rgm.Partial != 0 {
			row.Level = Bad
			p.say(Bad, "%s runs without some of its resources; \"clusvcadm -c %s\" starts them again", row.Name, row.Name)
		}
		p.Services = append(p.Services, row)
	}
	slices.SortStableFunc(p.Services, func(a, b Service) int {
		return cmp.Or(cmp.Compare(b.Level, a.Level), cmp.Compare(a.Name, b.Name))
	})
}
