package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// The nodes of a database, and its clone.
const (
	nodeA, nodeB, nodeC cluster.NodeID = 1, 2, 3

	pg = "service:pg"
)

// These are positions of one database. The record of a new database knows atRecord.
const (
	atOld     = "7 150 1:0 2:100"
	atRecord  = "7 200 1:0 2:100"
	atNew     = "7 250 1:0 2:100"
	atChild   = "7 300 1:0 2:100 3:250"
	atForeign = "8 900 1:0"
	atNothing = ""
)

// database is a state in which a is the primary of the role r, b its synchronous standby, and c a follower.
type database struct {
	*planner
	t *testing.T
	r *Record
}

func positionOf(text string) resource.Position {
	p, _ := resource.ParsePosition(text)
	return p
}

// databasePolicy has the instances, their role, and further services.
func databasePolicy(more ...ServicePolicy) *Policy {
	p := &Policy{Version: 1}
	for id := nodeA; id <= nodeC; id++ {
		p.Nodes = append(p.Nodes, policyNode{ID: id, Name: string(rune('a' + id - 1))})
	}
	p.Services = p.expand(ServicePolicy{Name: pg, Autostart: true,
		Relations: Relations{Instances: resource.AllInstances}})
	p.Services = append(p.Services, ServicePolicy{Name: "service:db", Autostart: true, Relations: Relations{
		Roles:       []Role{{Of: pg, Synchronous: true}},
		Constraints: resource.Constraints{Require: []resource.Condition{{Service: pg}}}}})
	p.Services = append(p.Services, more...)
	return p
}

func newDatabase(t *testing.T, more ...ServicePolicy) database {
	t.Helper()
	st, err := Simulate(databasePolicy(more...), Scenario{}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	d := database{&planner{st: st, now: 1000, view: cluster.View{Ring: cluster.RingID{Seq: 1}}}, t,
		st.Records["service:db"]}
	for _, n := range st.Nodes {
		d.view.Members = append(d.view.Members, n.Process())
	}
	d.from(nodeA, RequestMsg{ID: 1, Request: Promote{Service: d.r.Name, Node: nodeA}})
	d.done(d.r, true)
	d.observe(nil, "b", "c")
	d.from(nodeA, d.appointment(nodeB))
	if d.r.State != api.ServiceStarted || st.Pairs.SyncState(d.r) != record.Synced {
		t.Fatalf("%s, and the standby is %v", d.r.Summary(), st.Pairs.SyncState(d.r))
	}
	return d
}

func (d database) from(id cluster.NodeID, m Message) {
	d.t.Helper()
	d.send(d.st.Node(id), m.Encode(d.stamp()))
	if d.err != nil {
		d.t.Fatal(d.err)
	}
}

func (d database) done(r *Record, ok bool) {
	d.from(r.Owner, ReportMsg{Kind: ReportDone, Service: r.Name, Epoch: r.Epoch, OK: ok})
}

func (d database) pair() Pair                         { return d.st.Pairs.PairOf(d.r) }
func (d database) instance(id cluster.NodeID) *Record { return d.st.RecordOn(pg, id) }
func (d database) role() *Role                        { return &d.st.PolicyOf(d.r).Roles[0] }

func (d database) appointment(id cluster.NodeID) PairMsg {
	return PairMsg{Op: PairAppoint, Pair: d.pair().Next(d.now, "a", d.st.NodeName(id)),
		Incarnation: d.st.Pairs.IncarnationOf(pg, d.st.Node(id))}
}

func (d database) observe(lagging []string, followers ...string) {
	seen := Observation{Lagging: lagging, Position: positionOf(atRecord)}
	for _, node := range followers {
		seen.Followers = append(seen.Followers, resource.Follower{Node: node})
	}
	d.from(d.r.Owner, PairMsg{Op: PairObserve, Pair: d.pair(), Observation: seen})
}

func (d database) alone() { d.from(nodeA, PairMsg{Op: PairSaved, Pair: d.pair().Next(d.now, "a", "")}) }

// ask sends a request about a service, and lets its owner do the first task that follows.
func (d database) ask(word string, r *Record) {
	d.from(nodeC, RequestMsg{ID: 1, Request: NewServiceRequest(word, r.Name, Options{})})
	if r.Task != record.NoTask {
		d.done(r, true)
	}
}

// stop disables the role, and returns the database.
func (d database) stop() database {
	d.ask("disable", d.r)
	return d
}

// restartInstance restarts the instance of a node.
func (d database) restartInstance(id cluster.NodeID) {
	d.ask("disable", d.instance(id))
	d.ask("enable", d.instance(id))
}

// rejoin lets the rgmanager of a node join again, with all that it runs.
func (d database) rejoin(id cluster.NodeID) {
	m := JoinMsg{Serial: d.st.Node(id).JoinSerial + 1, ConfigVersion: 1}
	for _, r := range d.st.OrderedRecords() {
		if r.Owner == id {
			m.Running = append(m.Running, r.Name)
		}
	}
	d.from(id, m)
}

// hold lets the instances say what they hold, from a on. "-" is no answer, and "?" data that cannot be read.
func (d database) hold(positions ...string) {
	for i, text := range positions {
		h := record.PositionReport{Read: true, Position: new(positionOf(text))}
		if text == "?" {
			h.Position = nil
		}
		if text != "-" {
			d.from(cluster.NodeID(i+1), PositionMsg{pg, h})
		}
	}
}

// where returns the names of the nodes for which something is true.
func (d database) where(is func(*Node) bool) (all names) {
	for _, n := range d.st.Nodes {
		if is(n) {
			all = append(all, n.Name)
		}
	}
	return all
}

func (d database) eligible() names {
	return d.where(func(n *Node) bool { return d.st.Promotion.Promotable(d.r, n.ID) })
}

// databaseCase is a story that begins with newDatabase. want is its result, or a text that the result prints as.
type databaseCase struct {
	name string
	want any
	play func(d database) any
}

func playCases(t *testing.T, all []databaseCase, more ...ServicePolicy) {
	t.Helper()
	for _, tc := range all {
		d := newDatabase(t, more...)
		got := tc.play(d)
		if text, isText := tc.want.(string); isText {
			printed := fmt.Sprint(got)
			matches := printed == text || len(text) > 12 && strings.Contains(printed, text)
			if !matches {
				t.Errorf("%s: got %s, want %s", tc.name, printed, text)
			}
		} else if diff := diffFields(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
		restored, err := Restore(d.st.Snapshot(), Version)
		if err != nil || restored.Checksum() != d.st.Checksum() {
			t.Errorf("%s: the snapshot gives another state: %v", tc.name, err)
		}
	}
}
