package fenced

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// prover is a node in a world that proves.
type prover struct {
	*node
	// status is what its agent answers to a question, and fences to all else. asked counts the questions.
	status, fences method.Ended
	hangs          bool
	asked          int
	disk           fencing.Proofs
	identities     fencing.Identities
}

func (p *prover) AskStatus(_ method.Start, ended func(method.Ended)) (kill func()) {
	p.asked++
	if !p.hangs {
		p.After(time.Second, func() { ended(p.status) })
	}
	return func() { p.did = append(p.did, "killed") }
}

func (p *prover) Run(s method.Start, ended func(method.Ended)) (kill func()) {
	return p.node.Run(s, func(method.Ended) { ended(p.fences) })
}

func (p *prover) Do(a fencing.Action) {
	if saved, is := a.(fencing.Identities); is {
		p.identities = saved
	}
	if saved, is := a.(fencing.Proofs); is {
		p.disk = saved
	}
}

// bootProver starts a node of a pair that has the proofs of disk.
func bootProver(
	t *testing.T, sim *clustersim.Sim, id cluster.NodeID, disk fencing.Proofs, change ...func(*prover),
) *prover {
	p := &prover{node: newNode(t, sim, id, setup{own: oneDevice, other: oneDevice})}
	for _, f := range change {
		f(p)
	}
	p.Daemon = New(p, nil)
	if err := p.Start(nil); err != nil {
		t.Fatal(err)
	}
	p.Step(disk)
	p.Step(fencing.Join{})
	return p
}

// provers are a pair, two minutes after its start.
func provers(t *testing.T, change ...func(*prover)) (first, second *prover) {
	sim := newSim()
	first, second = bootProver(t, sim, 1, nil, change...), bootProver(t, sim, 2, nil, change...)
	sim.Run(2 * time.Minute)
	return first, second
}

// knows expects what this node says of both nodes, after some time.
func (p *prover) knows(t *testing.T, after time.Duration, want string) {
	t.Helper()
	p.sim.Run(after)
	var words []string
	for _, s := range p.Core().ProofStatuses(p.Now()) {
		var word string
		switch {
		case s.Proven():
			word = "proven"
		case s.Proof == nil:
			word = "none"
		case s.ConfigChanged, s.Expired, s.SelfChecked:
			word = map[bool]string{s.ConfigChanged: "changed", s.Expired: "old", s.SelfChecked: "own"}[true]
		case s.Proof.Failure() != nil:
			word = "failed"
		default:
			word = "untold"
		}
		words = append(words, word+" by "+cmp.Or(s.By, "nobody"))
	}
	if got := strings.Join(words, ", "); got != want {
		t.Fatalf("%s, want %s", got, want)
	}
}

func (p *prover) hasAsked(t *testing.T, want int) {
	t.Helper()
	if p.asked != want {
		t.Fatalf("%d questions, want %d", p.asked, want)
	}
}

// check is fence_check on this node.
func (p *prover) check(id int, code api.FenceCode, insist bool) {
	proof := method.ProofOfStatus(p.conf, p.conf.NodeByID(id), []fencing.DeviceResult{{Code: code}}, true)
	proof.Authoritative = insist
	p.Step(fencing.Proved{Proof: proof})
}

const bothProven = "proven by n2, proven by n1"

func TestProve_When(t *testing.T) {
	t.Parallel()
	a, b := provers(t)
	a.knows(t, 0, bothProven)
	a.asked, b.asked = 0, 0

	for _, p := range []*prover{a, b} {
		p.conf = configure(t, oneDevice, strings.Replace(oneDevice, `"d"`, `"d" passwd="new"`, 1))
		p.Reload()
	}
	b.knows(t, 0, "proven by n2, changed by n1")
	b.knows(t, 2*time.Second, bothProven)
	a.hasAsked(t, 1)
	b.hasAsked(t, 0) // the change does not touch n1

	a.Step(fencing.LoginEnded{Login: fencing.Login{PasswordID: "p"}, Verdict: api.VerdictRefused})
	b.knows(t, 2*time.Second, bothProven)
	b.hasAsked(t, 1) // it may be this device's password

	b.status = method.Ended{Exit: 1}
	b.Step(fencing.ProveAgain{})
	a.knows(t, 20*time.Second, bothProven) // It may pass.
	a.knows(t, 15*time.Second, "failed by n2, proven by n1")
}

func TestProve_Failures(t *testing.T) {
	t.Parallel()
	for name, status := range map[string]method.Ended{"an error": {Exit: 1}, "a member is off": {Exit: 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a, b := provers(t, func(p *prover) { p.status = status })
			b.knows(t, 0, "failed by n2, failed by n1")
			since := b.Core().ProofStatuses(b.Now())[1].Proof.Since
			b.knows(t, time.Hour, "failed by n2, failed by n1")
			a.hasAsked(t, 17) // after 10, 20, 40, 80 and 160 s, then every 5 minutes
			if got := b.Core().ProofStatuses(b.Now())[1].Proof.Since; !got.Equal(since) {
				t.Errorf("it fails since %v, and then since %v", since, got)
			}
			a.status = method.Ended{}
			b.knows(t, 11*time.Minute, "failed by n2, proven by n1")
			// The check of a node about itself calls for the other one's word.
			a.check(1, api.CodeStatusOn, false)
			b.knows(t, 500*time.Millisecond, "own by n1, proven by n1")
			b.knows(t, time.Second, "failed by n2, proven by n1")
		})
	}
}

// TestProve_ByHand: a person's check counts where the daemon cannot ask, for two days, and outlives all daemons.
func TestProve_ByHand(t *testing.T) {
	t.Parallel()
	unasked := func(p *prover) { p.status = method.Ended{Failure: method.NotAsked} }
	a, b := provers(t, unasked)
	a.knows(t, 0, "untold by n2, untold by n1")
	for _, p := range []*prover{a, b} {
		p.check(1, api.CodeStatusOn, false)
		p.check(2, api.CodeStatusOn, false)
		p.sim.Run(time.Minute)
	}
	a.knows(t, 0, bothProven)

	sim, off := newSim(), func(p *prover) { p.conf.FenceDaemon.Prove = false }
	a = bootProver(t, sim, 1, nil, off)
	bootProver(t, sim, 2, b.disk, off)
	a.knows(t, time.Minute, bothProven)
	a.hasAsked(t, 0)
	if len(a.disk) != 2 {
		t.Errorf("the node that had none saves %v", a.disk)
	}
	for _, s := range a.Core().ProofStatuses(a.Now().Add(api.ProofMaxAge + time.Hour)) {
		if s.Proven() || !s.Expired {
			t.Errorf("after two days: %+v", s)
		}
	}
}

// TestProve_Fencing: a proof gives way to fencing. No status disproves that fencing has lacked authority.
func TestProve_Fencing(t *testing.T) {
	t.Parallel()
	a, b := provers(t, func(p *prover) { p.hangs = true })
	a.hangs, a.fences = false, method.Ended{Exit: 1, Cause: fence.CausePrivileges}
	b.Close()
	if len(b.did) != 1 {
		t.Errorf("at its end, a daemon with a question did %q", b.did)
	}
	a.sim.Crash(2)
	a.knows(t, 5*time.Minute, "none by nobody, failed by n1")
	if did := strings.Join(a.did, " "); !strings.HasPrefix(did, "killed reboot reboot") {
		t.Errorf("did %q", did)
	}
	a.hasAsked(t, 1)
	a.Ack("n2")
	bootProver(t, a.sim, 2, nil)
	a.knows(t, 2*time.Minute, "proven by n2, failed by n1")
	a.hasAsked(t, 3)
	a.check(2, api.CodeStatusOn, true)
	a.knows(t, time.Second, bothProven)

	a, b = provers(t, func(p *prover) { p.status.Exit = 1 })
	b.Close()
	a.sim.Crash(2)
	a.knows(t, 5*time.Minute, "failed by n2, proven by n1")
}

// TestProve_SeenGuests: a proof or an event shows that a guest exists, but only in the configuration of that time.
func TestProve_SeenGuests(t *testing.T) {
	t.Parallel()
	a, _ := provers(t)
	seen := func(want ...method.Guest) {
		t.Helper()
		if got := a.seenGuests(a.conf, fencing.Fence{Node: 2}); !slices.Equal(got, want) {
			t.Errorf("seen %v, want %v", got, want)
		}
	}
	seen(method.Guest{Device: "d"})
	a.Vote(fencing.Vote{Verb: api.VoteArrived, Node: 2, Device: "d", Guest: "G"})
	seen(method.Guest{Device: "d", Plug: "G"}, method.Guest{Device: "d"})
	a.conf = configure(t, oneDevice, strings.Replace(oneDevice, `"d"`, `"d" ipaddr="other"`, 1))
	seen()
}

// TestProve_Watched: with proven devices that are trusted to tell the power, missed heartbeats speed up a failover.
func TestProve_Watched(t *testing.T) {
	t.Parallel()
	a, _ := provers(t)
	a.Step(fencing.Heartbeats{Visible: true})
	for _, optIn := range []bool{false, true} {
		a.conf.FenceDaemon.TrustAllAgents = optIn
		a.Reload()
		if n := a.Core().Nodes()[0]; n.Watched != optIn {
			t.Errorf("opted in: %v, but %+v", optIn, n)
		}
	}
}

// TestReplacedAgent: the name of our agent is not enough for successors, nor for an early proof.
func TestReplacedAgent(t *testing.T) {
	t.Parallel()
	for _, replaced := range []bool{false, true} {
		a, _ := pair(t, setup{own: oneDevice, other: oneDevice, exits: exits{"status": "2"}})
		a.conf.FenceDevices[0].Agent, a.agentReplaced = "fence_zvmip", replaced
		a.conf.FenceDaemon.TrustAllAgents = false
		a.Reload()
		a.Vote(fencing.Vote{Verb: api.VoteWatch, Node: 1})
		a.carryOut(fencing.Fence{Node: 2, Name: "n2", StatusOnly: true, Early: true})
		a.sim.Run(2 * time.Second)
		if watched := a.Core().Nodes()[0].Watched; watched == replaced || slices.Contains(a.did, "OK") == replaced {
			t.Errorf("replaced: %v, but watched: %v, after %q", replaced, watched, a.did)
		}
	}
}

// TestProve_HoldOff: the device may still be switching the node on, and may take only one login.
func TestProve_HoldOff(t *testing.T) {
	t.Parallel()
	a, _ := provers(t)
	a.asked = 0
	a.conf.FenceDevices[0].Agent = config.AgentZVMIP // It starts without a permit.
	a.carryOut(fencing.Fence{Node: 2, Name: "n2"})
	a.Step(fencing.ProveAgain{})
	a.sim.Run(proofHoldOff - time.Second)
	a.hasAsked(t, 0)
	a.sim.Run(2 * time.Second)
	a.hasAsked(t, 1)
}

// TestProve_GraceByCause: the cause says whether a failure gets time to pass, whatever the message advises.
func TestProve_GraceByCause(t *testing.T) {
	t.Parallel()
	for cause, want := range map[fence.Cause]string{
		fence.CauseNoTLS: bothProven, fence.CauseSystemsUndeclared: "proven by n2, failed by n1",
	} {
		a, _ := provers(t)
		a.status = method.Ended{Exit: 1, Detail: "also set all_systems=1", Cause: cause}
		a.Step(fencing.ProveAgain{})
		a.knows(t, 5*time.Second, want)
		a.knows(t, time.Minute, "proven by n2, failed by n1")
	}
}
