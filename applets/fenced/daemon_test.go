package fenced

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

type exits = map[string]string

const (
	oneDevice  = `<fence><method name="m"><device name="d"/></method></fence>`
	twoDevices = `<fence><method name="m"><device name="d"/><device name="d"/></method></fence>`
)

// TestFence: the other node crashes. then happens 2 s after it has become a victim.
func TestFence(t *testing.T) {
	t.Parallel()
	hangs := setup{other: oneDevice, exits: exits{"reboot": "hangs"}}
	for _, tc := range []struct {
		name    string
		setup   setup
		checker int
		then    func(n *node)
		// did is the beginning of node.did if it ends with a blank.
		did, state, log string
	}{
		{name: "it is off before it is on again, which is tried anew",
			setup: setup{other: twoDevices, exits: exits{"on": "1"}}, did: "off off OK on on on FAILED", state: "off",
			log: "WARN fence n2 dev 0.1: the node is off, but was not switched on"},
		{name: "without a method it is tried again", did: "FAILED FAILED ", state: "victim"},
		{name: "a node never fences itself", state: "victim", log: "ERROR fence n1.x failed",
			setup: setup{own: oneDevice, adjust: func(c fencing.Config) fencing.Config {
				c.Nodes[1].Name = "n1.x"
				return c
			}}},
		{name: "a person's word ends the agent", setup: hangs, then: func(n *node) { n.Ack("N2") },
			did: "reboot killed CANCELED", state: "off"},
		{name: "so does the end of the daemon", setup: hangs, then: func(n *node) { n.Close(); n.Close() },
			did: "reboot killed", state: "victim"},
		{name: "the end of another attempt does not", setup: hangs, then: func(n *node) {
			n.carryOut(fencing.Cancel{Run: 99})
		},
			did: "reboot", state: "victim"},
		{name: "a fence_check that goes on is stopped", setup: setup{other: oneDevice}, checker: 7,
			did: "stops fence_check reboot OK", state: "off"},
		{name: "also while rgmanager is asked once a second", checker: 7, did: "stops fence_check reboot OK",
			state: "off",
			setup: setup{other: oneDevice, adjust: func(c fencing.Config) fencing.Config {
				c.Race = fencing.RaceServices
				return c
			}}},
		{name: "one that ends in time is not", setup: setup{other: oneDevice}, checker: 7, then: func(n *node) {
			n.checker = 0
		},
			did: "reboot OK", state: "off"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			n, _ := pair(t, tc.setup)
			n.checker = tc.checker
			n.sim.Run(pollEvery / 2) // between two questions
			n.sim.Crash(2)
			n.sim.Until(time.Hour, func() bool { return n.states() == "member victim" })
			if n.Ack("n1") || n.Ack("n3") {
				t.Error("the word about a node that is not a victim is taken")
			}
			if tc.then != nil {
				n.After(2*time.Second, func() { tc.then(n) })
			}
			n.sim.Run(time.Minute)
			did := strings.Join(n.did, " ")
			if did != tc.did && !(strings.HasSuffix(tc.did, " ") && strings.HasPrefix(did, tc.did)) ||
				n.shown != "member "+tc.state {
				t.Errorf("did %q, and shows %q", did, n.shown)
			}
			if log := strings.Join(n.lines, "\n"); !strings.Contains(log, tc.log) {
				t.Errorf("want %q in\n%s", tc.log, log)
			}
		})
	}
}

// TestLook: only if a node that was never seen is not off does the daemon ask whether its network can be reached.
func TestLook(t *testing.T) {
	t.Parallel()
	look := fencing.Fence{StatusOnly: true}
	for _, tc := range []struct {
		fence  fencing.Fence
		exit   string
		linked answer
		want   string
	}{
		{look, "0", answer{n: 1}, "status LINKED, asked"},
		{look, "0", answer{}, "status FAILED, asked"},
		{look, "0", answer{n: 1, err: ErrNoAnswer}, "status FAILED, asked"},
		{look, "2", answer{n: 1}, "status OK"},
		{fencing.Fence{StatusOnly: true, Early: true}, "0", answer{n: 1}, "status FAILED"},
		{fencing.Fence{StatusOnly: true, Probe: true}, "0", answer{n: 1}, "status FAILED"},
		{fencing.Fence{}, "1", answer{n: 1}, "reboot FAILED"},
	} {
		n, _ := pair(t, setup{other: oneDevice, exits: exits{"status": tc.exit, "reboot": tc.exit}})
		n.answers = map[Question][]answer{Linked{2}: {tc.linked}}
		n.conf.FenceDevices[0].Agent = config.AgentZVMIP // It starts without a permit.
		tc.fence.Node, tc.fence.Name = 2, "n2"
		n.carryOut(tc.fence)
		n.sim.Run(time.Second)
		if got := strings.Join(n.did, " ") + strings.Repeat(", asked", len(n.story)); got != tc.want {
			t.Errorf("%+v, exit status %s: %q, want %q", tc.fence, tc.exit, got, tc.want)
		}
	}
}

// TestUnfence: a node joins only after its unfence devices have let it in, or if it no longer has any.
func TestUnfence(t *testing.T) {
	t.Parallel()
	const device = `<unfence><device name="d" action="on"/></unfence>`
	for _, tc := range []struct {
		setup setup
		joins bool
	}{
		{setup{own: device}, true},
		{setup{own: device, exits: exits{"on": "1"}}, false},
		{setup{adjust: func(c fencing.Config) fencing.Config { c.Unfence = true; return c }}, true},
	} {
		if n, _ := pair(t, tc.setup); n.Core().Info().Joined != tc.joins {
			t.Errorf("%+v: joined is not %v after %q", tc.setup, tc.joins, n.did)
		}
	}
}

// TestVote: a report is ignored if the votes cannot be counted. A promise to watch does not need them.
func TestVote(t *testing.T) {
	t.Parallel()
	n, _ := pair(t, setup{})
	n.answers = map[Question][]answer{SpareVotes{}: {{err: ErrNoAnswer}}}
	n.Vote(fencing.Vote{Verb: api.VoteWatch, Node: 1})
	n.sim.Run(time.Second)
	n.Vote(fencing.Vote{Verb: api.VoteOff, Node: 2})
	if got := strings.Join(n.story, ", "); got != "1s SpareVotes, 1s WARN" || !n.Core().Nodes()[0].Watched {
		t.Errorf("%s; %+v", got, n.Core().Nodes()[0])
	}
}

// TestStep_Order: an event that comes of an action waits until that is carried out, and no event counts twice.
func TestStep_Order(t *testing.T) {
	t.Parallel()
	n, _ := pair(t, setup{})
	n.lines, n.onLog = nil, func() {
		n.Step(fencing.Ack{Name: "second"})
		n.lines = append(n.lines, "carried out")
	}
	n.Step(fencing.Ack{Name: "first"})
	if !slices.EqualFunc(n.lines, []string{"first", "carried out", "second"}, strings.Contains) {
		t.Errorf("%q", n.lines)
	}
}

// deaf is an engine that cannot be watched.
type deaf struct{ cluster.Engine }

func (deaf) Watch(func(cluster.Event)) (func(), error) { return nil, errors.ErrUnsupported }

func TestStart_Fails(t *testing.T) {
	t.Parallel()
	for want, spoil := range map[string]func(n *node){
		"is not in the configuration": func(n *node) { n.conf = &config.Config{} },
		"join the group":              func(n *node) { _ = n.engine.Close() },
		"watch the cluster":           func(n *node) { n.engine = deaf{n.engine} },
	} {
		n := newNode(t, newSim(), 1, setup{})
		spoil(n)
		if err := n.Start(nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

func TestReload(t *testing.T) {
	t.Parallel()
	n, _ := pair(t, setup{})
	n.conf.Nodes[1].Name = "new"
	n.Reload()
	if n.Core().Nodes()[1].Name != "new" {
		t.Errorf("%+v", n.Core().Nodes())
	}
}

// TestLogView: "fence_tool dump" has one line of the original for each change of the group.
func TestLogView(t *testing.T) {
	t.Parallel()
	n, _ := pair(t, setup{other: oneDevice})
	n.lines = nil
	n.sim.Crash(2)
	n.sim.Run(5 * time.Minute)
	got := slices.DeleteFunc(n.lines, func(l string) bool { return !strings.Contains(l, "fenced:daemon conf") })
	if !slices.Equal(got, []string{"DEBUG fenced:daemon conf 1 0 1 memb 1 join left 2"}) {
		t.Errorf("%q", got)
	}
}

// TestVote_Relocation: its beginning and its end count even if the votes cannot be counted.
func TestVote_Relocation(t *testing.T) {
	t.Parallel()
	n, _ := pair(t, setup{})
	n.answers = map[Question][]answer{SpareVotes{}: {{err: ErrNoAnswer}}}
	for _, verb := range []api.VoteVerb{api.VoteMoving, api.VoteArrived} {
		n.Vote(fencing.Vote{Verb: verb, Node: 2})
		if moving := n.Core().Nodes()[1].Moving; moving != (verb == api.VoteMoving) {
			t.Errorf("after %s, moving is %v", verb, moving)
		}
	}
}

// TestVote_QuorumDisk: a node without a vote to spare switches the other off only if it would get the disk's votes.
func TestVote_QuorumDisk(t *testing.T) {
	t.Parallel()
	disk := &config.Quorumd{Votes: 1}
	for name, tc := range map[string]struct {
		disk        *config.Quorumd
		about       cluster.NodeID
		spare, next answer
		asks, off   bool
	}{
		"it is next in line":     {disk, 2, answer{}, answer{n: 1}, true, true},
		"it is not":              {disk, 2, answer{}, answer{}, true, false},
		"qdiskd does not answer": {disk, 2, answer{}, answer{n: 1, err: ErrNoAnswer}, true, false},
		"it has a vote to spare": {disk, 2, answer{n: 1}, answer{}, false, true},
		"there is no disk":       {nil, 2, answer{}, answer{n: 1}, false, false},
		"there is no such node":  {disk, 3, answer{}, answer{n: 1}, false, false},
	} {
		n, _ := pair(t, setup{other: oneDevice})
		n.conf.Quorumd, n.answers = tc.disk, map[Question][]answer{SpareVotes{}: {tc.spare}, DiskNext{}: {tc.next}}
		n.sim.Crash(2)
		n.Vote(fencing.Vote{Verb: api.VoteFailed, Node: tc.about, Voter: "z/VM"})
		n.sim.Run(time.Second)
		if slices.Contains(n.story, "0s DiskNext") != tc.asks || slices.Contains(n.did, "off") != tc.off {
			t.Errorf("%s: %q; did %q", name, n.story, n.did)
		}
	}
}

// TestSave: the next daemon finds this node in the domain, unless it has left. Leaving does not end the daemon.
func TestSave(t *testing.T) {
	t.Parallel()
	n, _ := pair(t, setup{})
	for _, step := range []struct {
		ev   fencing.Event
		want []cluster.NodeID
	}{
		{fencing.Leave{}, []cluster.NodeID{2}},
		{fencing.Join{}, []cluster.NodeID{1, 2}},
		{fencing.Cluster{Event: cluster.Lost{}}, []cluster.NodeID{1, 2}},
	} {
		n.Step(step.ev)
		n.sim.Run(time.Second)
		if !slices.Equal(n.saved, step.want) {
			t.Errorf("after %T it has saved %v, want %v", step.ev, n.saved, step.want)
		}
	}
}

// TestRejoin: only a clear answer lets a node that was frozen rejoin, or tells the other one that it runs nothing.
func TestRejoin(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		dlm, idle     answer
		member, shown bool
	}{
		{member: true},
		{idle: answer{n: 1}, member: true, shown: true},
		{idle: answer{n: 1, err: ErrNoAnswer}, member: true},
		{dlm: answer{n: 1}},
	} {
		n, other := pair(t, setup{})
		n.answers = map[Question][]answer{UsesDLM{}: {tc.dlm}, Idle{}: {tc.idle}}
		n.sim.Freeze(1)
		n.sim.Run(5 * time.Minute)
		n.sim.Thaw(1)
		n.sim.Run(5 * time.Minute)
		got := other.Core().Nodes()[0]
		if (got.State == api.NodeMember) != tc.member || (got.IdleRing > 0) != tc.shown {
			t.Errorf("%+v: %+v", tc, got)
		}
	}
}

// TestPermit_IsAnswered: an agent that waits for its permit gets one answer, whatever ends the wait.
func TestPermit_IsAnswered(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(n *node){
		"granted": func(*node) {}, "confirmed": func(n *node) { n.Ack("n2") }, "closed": (*node).Close,
	} {
		n, _ := pair(t, setup{other: oneDevice, exits: exits{"reboot": "hangs"}})
		n.conf.FenceDevices[0].Agent = config.AgentZVMIP
		n.sim.Crash(2)
		n.sim.Run(5 * time.Minute)
		var got []bool
		request := api.PermitRequest{Ticket: n.ticket(n.attempts[0])}
		n.AskPermit(request, func(granted bool) { got = append(got, granted) })
		end(n)
		n.sim.Run(time.Minute)
		if !slices.Equal(got, []bool{name == "granted"}) {
			t.Errorf("%s: the answers are %v", name, got)
		}
	}
}
