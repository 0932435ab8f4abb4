package clustersim_test

import (
	"errors"
	"fmt"
	"hash/fnv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
)

// speaker is a list that knows versions.
type speaker struct {
	list
	oldest, newest uint8
	agreed         cluster.Agreement
	refusal        []byte
	differed       [][]cluster.NodeID
}

func (m *speaker) Versions() (uint8, uint8)   { return m.oldest, m.newest }
func (m *speaker) Refused() []byte            { return m.refusal }
func (m *speaker) Agreed(a cluster.Agreement) { m.agreed = a }
func (m *speaker) Sum() uint64 {
	h := fnv.New64a()
	fmt.Fprint(h, m.all)
	return h.Sum64()
}
func (m *speaker) Differed(all []cluster.Member) {
	var ids []cluster.NodeID
	for _, x := range all {
		ids = append(ids, x.Node)
	}
	m.differed = append(m.differed, ids)
}

// TestReplica_Versions: members use the newest version that all of them know, from
// each coming and going on. One that knows none of them has no part in the state, and
// gets it when there is one again.
func TestReplica_Versions(t *testing.T) {
	t.Parallel()
	s := clustersim.New(clustersim.Config{Nodes: []clustersim.NodeConfig{{ID: 1}, {ID: 2}, {ID: 3}, {ID: 4}}})
	for id := range cluster.NodeID(4) {
		s.Start(id + 1)
	}
	s.Run(5 * time.Second)
	begin := func(id cluster.NodeID, oldest, newest uint8) (*proc, *speaker) {
		m := &speaker{oldest: oldest, newest: newest}
		p := startAs(t, s, id, m, &m.list)
		s.Run(time.Second)
		return p, m
	}
	say := func(p *proc, text string) {
		t.Helper()
		if err := p.g.Send(p.r.Command([]byte(text))); err != nil {
			t.Fatal(err)
		}
		s.Run(time.Second)
	}
	check := func(what string, m *speaker, version uint8, outside, current bool, all ...string) {
		t.Helper()
		if m.agreed.Version != version || m.agreed.Outside != outside || m.current != current {
			t.Errorf("%s: %+v, current %v, want version %d, outside %v, current %v",
				what, m.agreed, m.current, version, outside, current)
		}
		if diff := cmp.Diff(all, m.all); diff != "" {
			t.Errorf("%s (-want +got)\n%s", what, diff)
		}
	}

	old, _ := begin(1, 1, 1)
	say(old, "a")
	two, m2 := begin(2, 1, 3)
	check("beside an old one", m2, 1, false, true, "1:a")
	say(two, "b")
	if diff := cmp.Diff([]string{"1:a", "2:b"}, old.l.all); diff != "" {
		t.Errorf("the old one (-want +got)\n%s", diff)
	}
	old.e.Close()
	s.Run(time.Second)
	check("the old one is gone", m2, 3, false, true, "1:a", "2:b")
	say(two, "c")
	one, m1 := begin(1, 2, 4)
	check("versions up to 4", m1, 3, false, true, "1:a", "2:b", "2:c")
	three, m3 := begin(3, 5, 6)
	check("none in common", m3, 3, true, false)
	say(two, "d")
	check("it gets nothing", m3, 3, true, false)
	check("the others go on", m1, 3, false, true, "1:a", "2:b", "2:c", "2:d")
	two.e.Close()
	one.e.Close()
	s.Run(time.Second)
	one, m1 = begin(1, 4, 6)
	check("one in common again", m3, 6, false, true)
	check("one in common again", m1, 6, false, true)
	// Those who work together go on; the others wait until they are gone.
	_, m4 := begin(4, 1, 3)
	check("an older one comes to newer ones", m4, 6, true, false)
	check("which go on", m1, 6, false, true)
	one.e.Close()
	three.e.Close()
	s.Run(time.Second)
	check("it is alone", m4, 3, false, true)
	// Back to an old release: it brings the version down.
	begin(2, 1, 1)
	check("an old one comes", m4, 1, false, true)
}

// TestReplica_BootsAlone: a member of an incompatible release has begun alone, without quorum. It does not put out
// the member that it then finds at work.
func TestReplica_BootsAlone(t *testing.T) {
	t.Parallel()
	s := clustersim.New(clustersim.Config{Nodes: []clustersim.NodeConfig{{ID: 1}, {ID: 2}, {ID: 3}}})
	s.Partition([]cluster.NodeID{1, 2}, []cluster.NodeID{3})
	for id := range cluster.NodeID(3) {
		s.Start(id + 1)
	}
	s.Run(time.Minute)
	working, booting := &speaker{oldest: 1, newest: 1}, &speaker{oldest: 2, newest: 2}
	startAs(t, s, 1, working, &working.list)
	startAs(t, s, 3, booting, &booting.list)
	s.Run(time.Second)
	s.Heal()
	s.Run(time.Minute)
	if !working.current || !booting.agreed.Outside {
		t.Errorf("the working member has %+v, and the other one %+v", working.agreed, booting.agreed)
	}
}

// TestReplica_Compare: a state that differs is found and replaced by the one that
// most members have, without any member leaving.
func TestReplica_Compare(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		wrong []cluster.NodeID // have something that the others do not have
		heals []cluster.NodeID
		want  []string
	}{
		{"none", nil, nil, []string{"1:a", "2:b"}},
		{"the lowest", []cluster.NodeID{1}, []cluster.NodeID{1}, []string{"1:a", "2:b"}},
		{"the highest", []cluster.NodeID{3}, []cluster.NodeID{3}, []string{"1:a", "2:b"}},
		{"most", []cluster.NodeID{1, 2}, []cluster.NodeID{3}, []string{"1:a", "x", "2:b"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := clustersim.New(clustersim.Config{Nodes: []clustersim.NodeConfig{{ID: 1}, {ID: 2}, {ID: 3}}})
			var procs []*proc
			var all []*speaker
			for id := range cluster.NodeID(3) {
				s.Start(id + 1)
				m := &speaker{oldest: 1, newest: 2}
				procs, all = append(procs, startAs(t, s, id+1, m, &m.list)), append(all, m)
			}
			s.Run(5 * time.Second)
			send := func(i int, b []byte) {
				t.Helper()
				if err := procs[i].g.Send(b); err != nil {
					t.Fatal(err)
				}
			}
			for _, m := range all {
				m.voids = 0 // nodes that start apart
			}
			send(0, procs[0].r.Command([]byte("a")))
			s.Run(time.Second)
			for _, id := range tc.wrong {
				all[id-1].all = append(all[id-1].all, "x")
			}
			send(2, procs[2].r.Compare())
			send(0, procs[0].r.Compare())            // two at once
			send(1, procs[1].r.Command([]byte("b"))) // while it is compared and replaced
			s.Run(time.Second)
			for i, m := range all {
				if diff := cmp.Diff(tc.want, m.all); diff != "" || !m.current || m.voids > 0 {
					t.Errorf("node %d, current %v, void %d times (-want +got)\n%s", i+1, m.current, m.voids, diff)
				}
				var want [][]cluster.NodeID
				if tc.heals != nil {
					want = [][]cluster.NodeID{tc.heals}
				}
				if diff := cmp.Diff(want, m.differed); diff != "" {
					t.Errorf("node %d was told (-want +got)\n%s", i+1, diff)
				}
			}
		})
	}
}

// All drop a command whose version is gone when it arrives, because not all could apply it.
func TestReplica_CommandOfANewerVersion(t *testing.T) {
	t.Parallel()
	g := newGroup(t, speakers(1, 2, 1, 2, 1, 1), 1, 2)
	g.view(1, 2, 3)
	g.say(2, "x")
	g.flush(1, 3, 2)
	g.want("", 1, 2, 3)
	if g.each(drops) != "0 1 0" {
		t.Errorf("commands came back: %s", g.each(drops))
	}
}

// Without a common version, those who worked together go on, however many others come.
func TestReplica_NewcomersDoNotOutvote(t *testing.T) {
	t.Parallel()
	g := newGroup(t, speakers(1, 1, 2, 2, 2, 2), 1)
	for id := 1; id <= 3; id++ {
		g.step(id, cluster.Quorum{Ring: g.ring, Quorate: true})
	}
	g.say(1, "a")
	g.view(1, 2, 3)
	g.want("1:a", 1)
	if g.all[2].current || g.all[3].current {
		t.Error("a newcomer is current")
	}
}

// After a merge, node 1 does not know the version. It neither counts for its history, nor
// sends or keeps it.
func TestReplica_OutsiderAfterAMerge(t *testing.T) {
	t.Parallel()
	for quorate, want := range map[bool]string{true: "1:a", false: ""} {
		g := newGroup(t, speakers(1, 1, 1, 2, 2, 2, 2, 2), 1, 2)
		g.step(2, cluster.Quorum{Ring: g.ring, Quorate: quorate})
		g.say(1, "a")
		g.newRing(3, 4)
		g.settle()
		g.newRing(1, 2, 3, 4)
		g.want(want, 2, 3, 4)
		if g.all[1].current {
			t.Errorf("quorate %v: node 1 is current", quorate)
		}
	}
}

// A note that is cut short is refused or dropped.
func TestReplica_ShortNotes(t *testing.T) {
	t.Parallel()
	g := newGroup(t, speakers(1, 2, 1, 2), 1, 2)
	question := g.all[1].r.Compare()
	for n := range len(question) {
		send, err := g.all[2].r.Step(cluster.Message{From: g.all[1].self, Payload: question[:n:n]})
		if len(send) > 0 || n > len(question)-8 && !errors.Is(err, cluster.ErrBadFrame) { // its number has 8 bytes
			t.Errorf("%d bytes: %v, answer %x", n, err, send)
		}
	}
}

// States are compared only if there are several that should be the same, and all can say so.
func TestReplica_NothingToCompare(t *testing.T) {
	t.Parallel()
	merging := newGroup(t, speakers(1, 2, 1, 2), 1, 2)
	merging.newRing(1)
	merging.newRing(2)
	merging.newRing(1, 2)
	merging.flush(2)
	for name, g := range map[string]*group{
		"alone":              newGroup(t, speakers(1, 2), 1),
		"without checksums":  newGroup(t, lists(2), 1, 2),
		"beside an outsider": newGroup(t, speakers(2, 2, 1, 1), 1, 2),
		"during a merge":     merging,
	} {
		if b := g.all[1].r.Compare(); b != nil {
			t.Errorf("%s: it asks %x", name, b)
		}
	}
}

// A question that arrives at a bad moment gets no answer.
func TestReplica_QuestionAtABadMoment(t *testing.T) {
	t.Parallel()
	for name, before := range map[string]func(g *group){
		"an agreement":       func(g *group) { g.view(1, 2, 3); g.flush(3) },
		"a transfer":         func(g *group) { g.view(1, 2, 3); g.flush(1, 2, 3) },
		"another's question": func(g *group) { g.ask(1); g.flush(1) },
	} {
		g := newGroup(t, speakers(1, 2, 1, 2, 1, 2), 1, 2)
		question := cluster.Message{From: g.all[2].self, Payload: g.all[2].r.Compare()}
		before(g)
		if send, err := g.all[1].r.Step(question); len(send) > 0 || err != nil {
			t.Errorf("%s: %v, answer %x", name, err, send)
		}
	}
}

// Only answers to the same question in the same view are compared.
func TestReplica_CompareNoFalseAlarm(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(g *group){
		"the asker leaves, and the next one asks": func(g *group) { g.leave(1); g.say(2, "b"); g.ask(2); g.flush(2) },
		"a member answers and leaves":             func(g *group) { g.flush(1); g.leave(1); g.say(2, "b") },
		"the asker asks again": func(g *group) {
			g.say(2, "b")
			g.flush(2)
			g.ask(1)
			g.flush(1)
			g.flush(1, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			machines := speakers(1, 2, 1, 2, 1, 2)
			g := newGroup(t, machines, 1, 2, 3)
			g.ask(1)
			g.flush(1)
			then(g)
			g.want("2:b", 2, 3)
			if len(machines[1].(*speaker).differed) > 0 {
				t.Errorf("%v differ", machines[1].(*speaker).differed)
			}
		})
	}
}

// A member whose state differs decides nothing until it has the right one; the others go
// on. That holds each time, whoever asks, and also if a view comes in between.
func TestReplica_CompareAgainAndAgain(t *testing.T) {
	t.Parallel()
	g := newGroup(t, speakers(1, 2, 1, 2, 1, 2, 1, 2), 1, 2, 3, 4)
	for i, want := range []string{"2:b", "2:b 2:b", "2:b 2:b 2:b"} {
		g.all[3].all = append(g.all[3].all, "x")
		g.ask(i + 1)
		g.flush(i + 1)
		g.flush(1, 2, 3, 4)
		if !g.all[2].current || g.all[3].current {
			t.Fatalf("node %d asks: the good one is current: %v, the bad one: %v",
				i+1, g.all[2].current, g.all[3].current)
		}
		g.say(2, "b")
		g.flush(2)
		if i == 2 {
			g.leave(4)
		}
		g.want(want, 1, 2, 3)
	}
}

// Of two states with as many members, that of the lowest one counts. A second question
// takes the place of the asker's first.
func TestReplica_CompareTwo(t *testing.T) {
	t.Parallel()
	g := newGroup(t, speakers(1, 2, 1, 2), 1, 2)
	g.ask(1)
	g.flush(1)
	g.all[2].all = []string{"x"}
	g.ask(1)
	g.want("", 1, 2)
}

// A machine without versions has version 1.
func TestReplica_BesideOneWithoutVersions(t *testing.T) {
	t.Parallel()
	g := newGroup(t, append(speakers(1, 2), lists(1)...), 1, 2)
	g.say(1, "a")
	g.want("1:a", 1, 2)
}

// A question that arrives after an outsider has joined gets no answer.
func TestReplica_QuestionBesideAnOutsider(t *testing.T) {
	t.Parallel()
	g := newGroup(t, speakers(2, 2, 2, 2, 1, 1), 1, 2)
	question := cluster.Message{From: g.all[2].self, Payload: g.all[2].r.Compare()}
	g.view(1, 2, 3)
	g.settle()
	for id := 1; id <= 3; id++ {
		if send, err := g.all[id].r.Step(question); len(send) > 0 || err != nil {
			t.Errorf("node %d: %v, answer %x", id, err, send)
		}
	}
}

// The members know who is outside, and apply its answer to their snapshot.
func TestReplica_Refusal(t *testing.T) {
	t.Parallel()
	inside := &speaker{oldest: 1, newest: 1}
	g := newGroup(t, []machine{inside, &speaker{oldest: 2, newest: 2, refusal: []byte("no")}}, 1)
	g.view(1, 2)
	g.want("2:no", 1)
	if diff := cmp.Diff([]cluster.Member{g.all[2].self}, inside.agreed.Outsiders); diff != "" {
		t.Errorf("the outsiders (-want +got)\n%s", diff)
	}
}

func TestReplica_OutsiderGetsABadSnapshot(t *testing.T) {
	t.Parallel()
	g := newGroup(t, speakers(1, 1, 2, 2), 1)
	g.view(1, 2)
	g.flush(1, 2)
	short := cluster.Message{From: g.all[1].self, Payload: g.all[1].out[0][:9]}
	if send, err := g.all[2].r.Step(short); len(send) > 0 || !errors.Is(err, cluster.ErrBadFrame) {
		t.Errorf("%v, answer %x", err, send)
	}
}
