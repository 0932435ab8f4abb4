package fencing

import (
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/platform/rapidtest"
)

var everything = cmp.Exporter(func(reflect.Type) bool { return true })

func drawTime(t *rapid.T, label string) time.Time {
	if n := rapid.Int64Range(0, 1<<60).Draw(t, label); n > 0 {
		return time.Unix(0, n).UTC()
	}
	return time.Time{}
}

func drawID(t *rapid.T, label string) cluster.NodeID {
	return cluster.NodeID(rapid.Uint32().Draw(t, label))
}

func drawText(t *rapid.T, label string) string {
	return rapid.StringN(0, 20, 60).Draw(t, label)
}

func drawOp(t *rapid.T) api.FenceOp {
	return api.FenceOp{
		Node: drawID(t, "node"), Name: drawText(t, "name"), Master: drawID(t, "master"),
		How:    api.FenceHow(rapid.IntRange(0, 4).Draw(t, "how")),
		Method: rapid.IntRange(0, 7).Draw(t, "method"), Device: rapid.IntRange(0, 7).Draw(t, "device"),
		Agent: drawText(t, "agent"),
		Code:  api.FenceCode(rapid.IntRange(0, 14).Draw(t, "code")), OK: rapid.Bool().Draw(t, "ok"),
		Start:    drawTime(t, "start"),
		End:      drawTime(t, "end"),
		Attempts: rapid.IntRange(0, 1<<30).Draw(t, "attempts"),
		Reason:   api.FenceReason(rapid.IntRange(0, 3).Draw(t, "reason")),
		Detail:   drawText(t, "detail"),
	}
}

func drawProof(t *rapid.T) api.Proof {
	p := api.Proof{Node: drawID(t, "node"), By: drawID(t, "by"), Sum: rapid.Uint64().Draw(t, "sum"),
		Time:  drawTime(t, "time"),
		Since: drawTime(t, "since"), Authoritative: rapid.Bool().Draw(t, "final")}
	for range rapid.IntRange(0, 3).Draw(t, "answers") {
		p.Answers = append(p.Answers,
			api.DeviceAnswer{
				Method: drawText(t, "method"), Device: drawText(t, "device"), Outcome: api.OutcomeFailed,
				Detail: drawText(t, "detail"),
			})
	}
	return p
}

// TestCommand_RoundTrip: what is encoded comes back, and nothing shorter does.
func TestCommand_RoundTrip(t *testing.T) {
	t.Parallel()
	rapidtest.Check(t, func(t *rapid.T) {
		c := command{version: version, kind: kind(rapid.IntRange(int(kindNewDaemon), int(kindProof)).Draw(t, "kind")),
			sentAt: drawTime(t, "time")}
		switch c.kind {
		case kindJoin:
			for range rapid.IntRange(0, 5).Draw(t, "nodes") {
				c.startupVictims = append(c.startupVictims, namedNode{drawID(t, "id"), drawText(t, "name")})
			}
		case kindRaceAck:
			c.raceVersion = rapid.Uint64().Draw(t, "version")
		case kindStart, kindComplete:
			c.changeSeq = rapid.Uint64().Draw(t, "change")
		case kindVictimDone:
			c.node = drawID(t, "victim")
			c.failureID = rapid.Uint64().Draw(t, "id")
			c.how = api.HowAgent
			c.op = drawOp(t)
		case kindAttemptFailed:
			c.op = drawOp(t)
		case kindExternal:
			c.node, c.externalRing = drawID(t, "victim"), rapid.Uint64().Draw(t, "ring")
		case kindOverride:
			c.node, c.failureID = drawID(t, "victim"), rapid.Uint64().Draw(t, "id")
		case kindFenceIssued:
			c.node = drawID(t, "victim")
			c.failureID = rapid.Uint64().Draw(t, "id")
			c.issued = rapid.Bool().Draw(t, "on")
		case kindDisarm:
			c.disarmUntil, c.disarmedBy = drawTime(t, "until"), drawText(t, "by")
		case kindSavedDisarm:
			c.disarmUntil, c.disarmedBy, c.decidedAt = drawTime(t, "until"), drawText(t, "by"), drawTime(t, "at")
		case kindLoginTurn:
			c.wantsTurn = rapid.Bool().Draw(t, "on")
		case kindLoginVerdict:
			c.passwordID = drawText(t, "password")
			c.configVersion = rapid.Uint64().Draw(t, "config")
			c.accepted = rapid.Bool().Draw(t, "on")
		case kindProof:
			c.fromDisk, c.proof = rapid.Bool().Draw(t, "on"), drawProof(t)
		case kindRaceInput:
			c.weight, c.diskMaster = rapid.Uint32().Draw(t, "weight"), drawID(t, "master")
		}
		b := c.encode()
		got, err := decodeCommand(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c, got, everything); diff != "" {
			t.Fatalf("(-want +got)\n%s", diff)
		}
		if _, err := decodeCommand(b[:rapid.IntRange(0, len(b)-1).Draw(t, "cut")]); !errors.Is(err, ErrBadMessage) {
			t.Fatalf("a cut command gives %v", err)
		}
		if _, err := decodeCommand(append(b, 0)); !errors.Is(err, ErrBadMessage) {
			t.Fatalf("a long command gives %v", err)
		}
	})
}

func drawState(t *rapid.T) *state {
	s := &state{
		version: version, changeSeq: rapid.Uint64().Draw(t, "change"), joinPending: rapid.Bool().Draw(t, "joining"),
		raceVersion: rapid.Uint64().Draw(t, "race"),
	}
	few := rapid.IntRange(0, 3)
	for range few.Draw(t, "domain") {
		s.members = append(s.members,
			member{drawID(t, "id"), rapid.Uint32().Draw(t, "instance"), rapid.Bool().Draw(t, "complete"),
				rapid.Uint64().Draw(t, "started"),
				rapid.Uint64().Draw(t, "ring"), rapid.Uint32().Draw(t, "weight"), drawID(t, "disk"),
				rapid.Uint64().Draw(t, "known")})
	}
	for range few.Draw(t, "victims") {
		s.victims = append(s.victims,
			victim{drawID(t, "id"), drawText(t, "name"), rapid.Uint32().Draw(t, "instance"),
				rapid.Bool().Draw(t, "complete"),
				api.ReasonNode, rapid.Uint64().Draw(t, "fate"), rapid.Uint64().Draw(t, "ring"),
				rapid.Uint64().Draw(t, "incarnation"),
				rapid.Bool().Draw(t, "settled"), uint8(rapid.IntRange(0, 15).Draw(t, "wins")),
				rapid.Bool().Draw(t, "shot")})
	}
	for range few.Draw(t, "records") {
		s.records = append(s.records,
			nodeRecord{drawID(t, "id"), departureOff, rapid.Uint64().Draw(t, "off"), drawID(t, "master"),
				api.HowMember,
				drawTime(t, "time")})
	}
	for range few.Draw(t, "history") {
		s.history = append(s.history, drawOp(t))
	}
	s.loginTurn = cluster.Member{Node: drawID(t, "turn"), Instance: rapid.Uint32().Draw(t, "instance")}
	for range few.Draw(t, "refusals") {
		s.refusals = append(s.refusals,
			refusal{drawText(t, "password"), rapid.Uint8().Draw(t, "count"), rapid.Uint64().Draw(t, "config")})
	}
	for range few.Draw(t, "proofs") {
		s.proofs = append(s.proofs, drawProof(t))
	}
	s.disarm = DisarmDecision{drawTime(t, "disarmed"), drawText(t, "by"), drawTime(t, "at")}
	return s
}

func TestState_RoundTrip(t *testing.T) {
	t.Parallel()
	rapidtest.Check(t, func(t *rapid.T) {
		s := drawState(t)
		b := s.encode()
		got, err := decodeState(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(s, got, everything); diff != "" {
			t.Fatalf("(-want +got)\n%s", diff)
		}
		if _, err := decodeState(b[:rapid.IntRange(0, len(b)-1).Draw(t, "cut")]); !errors.Is(err, ErrBadMessage) {
			t.Fatalf("a cut state gives %v", err)
		}
	})
}

// TestState_EachVersion: a node takes a snapshot of each version that it works with, also one with a full history.
func TestState_EachVersion(t *testing.T) {
	t.Parallel()
	for v := uint8(oldest); v <= version; v++ {
		s := &state{version: v, victims: []victim{{node: 2}, {node: 3}}, history: make([]api.FenceOp, HistorySize)}
		if got, err := decodeState(s.encode()); err != nil || !cmp.Equal(s, got, everything) {
			t.Errorf("version %d: %+v, %v", v, got, err)
		}
	}
}

// TestCommand_Bytes: the first bytes of a message.
func TestCommand_Bytes(t *testing.T) {
	t.Parallel()
	c := command{version: 3, kind: kindOverride, sentAt: time.Unix(0, 0x0102030405060708), node: 2, failureID: 3}
	want := []byte{3, 9, 1, 2, 3, 4, 5, 6, 7, 8, 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 3}
	if diff := cmp.Diff(want, c.encode()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// TestWire_Refusals: a version that is too old or too new is not the same as a broken message.
func TestWire_Refusals(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		message []byte
		want    error
	}{
		{[]byte{version + 1, 1}, ErrVersion},
		{[]byte{oldest - 1, 1}, ErrVersion},
		{nil, ErrBadMessage},
		{command{kind: kindProof + 1}.encode(), ErrBadMessage},
	} {
		if _, err := decodeCommand(tc.message); !errors.Is(err, tc.want) {
			t.Errorf("the command %x gives %v", tc.message, err)
		}
		if _, err := decodeState(tc.message); !errors.Is(err, tc.want) {
			t.Errorf("the state %x gives %v", tc.message, err)
		}
	}
}

// FuzzCommand: no message makes the decoder panic or a state machine fall over.
func FuzzCommand(f *testing.F) {
	for k := kindNewDaemon; k <= kindProof; k++ {
		f.Add(command{kind: k, node: 2, startupVictims: []namedNode{{2, "CNODE2"}},
			op: api.FenceOp{Name: "CNODE2"}}.encode())
	}
	f.Add([]byte{version, byte(kindJoin), 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		c, err := decodeCommand(b)
		if err != nil {
			return
		}
		one := cluster.Member{Node: 1, Instance: 1}
		v := cluster.View{Ring: cluster.RingID{Node: 1, Seq: 4}, Members: []cluster.Member{one}}
		s := &state{}
		s.apply(one, v, c)
		s.apply(one, v, command{kind: kindJoin, startupVictims: []namedNode{{2, "CNODE2"}, {1, "CNODE1"}}})
		s.apply(one, v, c)
		if _, err := decodeState(s.encode()); err != nil {
			t.Fatalf("after %+v: %v", c, err)
		}
	})
}

func FuzzState(f *testing.F) {
	f.Add((&state{}).encode())
	f.Add((&state{members: []member{{node: 1}}, victims: []victim{{node: 2}}, records: []nodeRecord{{node: 3}},
		history: []api.FenceOp{{Node: 4}}}).encode())
	f.Add(append((&state{}).encode()[:18], 0xff, 0xff, 0xff, 0xff))
	f.Fuzz(func(t *testing.T, b []byte) {
		s, err := decodeState(b)
		if err != nil {
			return
		}
		if again, err := decodeState(s.encode()); err != nil || !cmp.Equal(s, again, everything) {
			t.Fatalf("%v", err)
		}
	})
}

// TestHistory_Limit: old operations go, failures in a row are one.
func TestHistory_Limit(t *testing.T) {
	t.Parallel()
	s := &state{}
	for i := range HistorySize + 10 {
		s.addToHistory(api.FenceOp{Node: cluster.NodeID(i), OK: true})
	}
	if len(s.history) != HistorySize || s.history[0].Node != 10 {
		t.Errorf("%d operations from node %d on", len(s.history), s.history[0].Node)
	}
	s.history = nil
	for _, o := range []api.FenceOp{{Node: 1, Attempts: 1}, {Node: 2, Attempts: 1}, {Node: 1, Attempts: 1},
		{Node: 1, Code: api.CodeAgent, Attempts: 1}, {Node: 1, OK: true, Attempts: 1},
		{Node: 1, Code: api.CodeAgent, Attempts: 1}} {
		s.addToHistory(o)
	}
	var got []int
	for _, o := range s.history {
		got = append(got, o.Attempts)
	}
	if diff := cmp.Diff([]int{2, 1, 1, 1, 1}, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// TestRank: whatever two sides of a split know, as long as it can happen, their
// turns differ.
func TestRank(t *testing.T) {
	t.Parallel()
	rapidtest.Check(t, func(t *rapid.T) {
		weights := [2]uint32{rapid.Uint32Range(0, 2).Draw(t, "w1"), rapid.Uint32Range(0, 2).Draw(t, "w2")}
		disks := [2]cluster.NodeID{cluster.NodeID(rapid.IntRange(0, 2).Draw(t, "d1")),
			cluster.NodeID(rapid.IntRange(0, 2).Draw(t, "d2"))}
		cfg := Config{Race: Race(rapid.IntRange(1, 3).Draw(t, "race")), TwoNode: true,
			Nodes: []Node{{ID: 1, Delay: time.Duration(rapid.IntRange(0, 9).Draw(t, "delay")) * time.Second},
				{ID: 2}}}.withDefaults()
		// One log of commands; each side has seen a part of it, and what a
		// side has not seen the other has not confirmed.
		var log []func(s *state)
		join := func(id cluster.NodeID) func(s *state) {
			return func(s *state) { s.members = append(s.members, member{node: id, instance: uint32(id)}) }
		}
		log = append(log, join(1), join(2))
		version := uint64(0)
		ack := func(id cluster.NodeID, v uint64) func(s *state) {
			return func(s *state) { s.member(id).ackedRaceVersion = v }
		}
		sizes := []int{}
		for i := range 2 {
			version++
			log = append(log, func(s *state) {
				s.raceVersion++
				s.members[i].weight, s.members[i].diskMaster = weights[i], disks[i]
			})
			sizes = append(sizes, len(log))
			first := cluster.NodeID(rapid.IntRange(1, 2).Draw(t, "first"))
			log = append(log, ack(first, version), ack(3-first, version))
		}
		seen := [2]int{rapid.IntRange(2, len(log)).Draw(t, "seen by 1"),
			rapid.IntRange(2, len(log)).Draw(t, "seen by 2")}
		// A side has confirmed only what it has seen: cut the other's log
		// before a confirmation that cannot be there.
		for side := range 2 {
			for pos := 2; pos < seen[side]; pos++ {
				probe := &state{}
				for _, do := range log[:pos+1] {
					do(probe)
				}
				other := probe.member(cluster.NodeID(2 - side))
				if other.ackedRaceVersion > 0 && seen[1-side] < sizes[other.ackedRaceVersion-1] {
					seen[side] = pos
					break
				}
			}
		}
		var rank [2]int
		for side := range 2 {
			s := &state{}
			for _, do := range log[:seen[side]] {
				do(s)
			}
			settled, wins := s.decideRace([]cluster.NodeID{cluster.NodeID(2 - side)})
			rank[side] = cfg.rank(&victim{reason: api.ReasonNode, raceSettled: settled, raceWins: wins})
		}
		if rank[0] == rank[1] {
			t.Fatalf("both sides have rank %d; seen %v of %d", rank[0], seen, len(log))
		}
	})
}

// TestTurn: the arithmetic of the package comment.
func TestTurn(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		cfg  Config
		want time.Duration
	}{
		{"the defaults of cman", Config{}, 15 * time.Second},
		{"a short token", Config{Token: time.Second}, 6 * time.Second},
		{"configured", Config{RaceDelay: 8 * time.Second, Token: time.Second}, 8 * time.Second},
		{"with the delay of a node",
			Config{Token: time.Second, Nodes: []Node{{ID: 1}, {ID: 2, Delay: 4 * time.Second}}}, 10 * time.Second},
	} {
		cfg := tc.cfg.withDefaults()
		if got := cfg.Turn(); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
	cfg := Config{Race: RaceLowest, Token: time.Second}.withDefaults()
	base := time.Unix(100, 0)
	for _, tc := range []struct {
		name string
		v    victim
		at   time.Duration
		want bool
		next time.Duration
	}{
		{"the winner at once", victim{reason: api.ReasonNode, raceSettled: true, raceWins: 1 << RaceLowest}, 0, true,
			0},
		{"the winner in the first half of its turn",
			victim{reason: api.ReasonNode, raceSettled: true, raceWins: 1 << RaceLowest},
			3 * time.Second, true, 3 * time.Second},
		{"but not in the second", victim{reason: api.ReasonNode, raceSettled: true, raceWins: 1 << RaceLowest},
			4 * time.Second,
			false, 12 * time.Second},
		{"nor in the other's turn", victim{reason: api.ReasonNode, raceSettled: true, raceWins: 1 << RaceLowest},
			7 * time.Second,
			false, 12 * time.Second},
		{"the loser waits", victim{reason: api.ReasonNode, raceSettled: true}, 0, false, 6 * time.Second},
		{"for its turn", victim{reason: api.ReasonNode, raceSettled: true}, 6 * time.Second, true, 6 * time.Second},
		{"in doubt the lower waits two turns", victim{reason: api.ReasonNode, raceWins: 1 << RaceLowest}, 0, false,
			12 * time.Second},
		{"and the higher three", victim{reason: api.ReasonNode}, 0, false, 18 * time.Second},
		{"there is no race with a dead daemon", victim{reason: api.ReasonProcess}, 0, true, 0},
		{"so its retries wait for no turn", victim{reason: api.ReasonProcess}, 7 * time.Second, true, 0},
	} {
		ok, next := cfg.mayStart(&tc.v, base, base.Add(tc.at))
		if ok != tc.want || next.Sub(base) != tc.next {
			t.Errorf("%s: %v at %v, want %v at %v", tc.name, ok, next.Sub(base), tc.want, tc.next)
		}
	}
}

// TestWire_Golden pins every command and the snapshot of each version, with a value
// of its own in each field: nodes of different releases understand each other. Only
// the file of a version that was never released may change.
func TestWire_Golden(t *testing.T) {
	t.Parallel()
	for v := uint8(oldest); v <= version; v++ {
		goldentest.Compare(t, fmt.Sprintf("testdata/wire-%d.golden", v), wireOf(v))
	}
}

func wireOf(version uint8) string {
	at := func(n int64) time.Time { return time.Unix(n, n).UTC() }
	op := api.FenceOp{Node: 2, Name: "CNODE2", Master: 1, How: api.HowAgent, Method: 3, Device: 4,
		Agent: "fence_zvmip",
		Code:  api.CodeAgent, OK: true,
		Start: at(5), End: at(6), Attempts: 7, Reason: api.ReasonNode, Detail: strings.Repeat("x", maxText+1)}
	proof := api.Proof{
		Node: 50, By: 51, Sum: 52, Time: at(53), Since: at(54), Authoritative: true,
		Answers: []api.DeviceAnswer{{Method: "m", Device: "d", Outcome: api.OutcomeFailed, Detail: "why"}},
	}
	var out strings.Builder
	for k := kindNewDaemon; k <= kindProof; k++ {
		c := command{version: version, kind: k, changeSeq: 1<<40 + 8, node: 9, failureID: 10, externalRing: 11,
			how: api.HowMember, op: op,
			startupVictims: []namedNode{{12, "a"}, {13, ""}}, weight: 14, diskMaster: 15,
			raceVersion: 1<<40 + 8, configVersion: 1<<40 + 8, issued: true, wantsTurn: true, accepted: true,
			fromDisk: true, disarmUntil: at(36), decidedAt: at(39), passwordID: "U/1", proof: proof,
			disarmedBy: "root: why", sentAt: at(16)}
		fmt.Fprintf(&out, "command %d: %x\n", k, c.encode())
	}
	s := &state{version: version, changeSeq: 17, joinPending: true, raceVersion: 18,
		members: []member{
			{node: 19, instance: 20, established: true, startedSeq: 21, joinRing: 22, weight: 23, diskMaster: 24,
				ackedRaceVersion: 25},
			{node: 26},
		},
		victims: []victim{
			{node: 27, name: "b", instance: 28, wasEstablished: true, reason: api.ReasonProcess, failureID: 29,
				failRing: 30, aliveRing: 31,
				raceSettled: true, raceWins: 5, fenceIssued: true},
		},
		records: []nodeRecord{
			{node: 32, departure: departureOff, offRing: 33, fencedBy: 34, how: api.HowAgent, endedAt: at(35)},
		},
		proofs:  Proofs{proof},
		history: []api.FenceOp{op, {}}, disarm: DisarmDecision{at(37), "root: why", at(38)},
		loginTurn: cluster.Member{Node: 40, Instance: 41}, refusals: refusals{{"U/1", 2, 42}},
	}
	fmt.Fprintf(&out, "snapshot: %x\n", s.encode())
	return out.String()
}

func TestWire_UnknownKindOrVersion(t *testing.T) {
	t.Parallel()
	for want, cmd := range map[error]command{ErrBadMessage: {}, ErrVersion: {version: nextVersion, kind: kindLeave}} {
		if _, err := decodeCommand(cmd.encode()); !errors.Is(err, want) {
			t.Errorf("%v, want %v", err, want)
		}
	}
}
