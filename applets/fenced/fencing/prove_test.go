package fencing

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

func failing(p *api.Proof)       { p.Answers[0].Outcome = api.OutcomeFailed }
func unanswered(p *api.Proof)    { p.Answers[0].Outcome = api.OutcomeUnknown }
func denied(p *api.Proof)        { p.Answers[0].Outcome = api.OutcomeDenied }
func authoritative(p *api.Proof) { p.Authoritative = true }
func otherConfig(p *api.Proof)   { p.Sum++ }

func TestProve_NextIsDue(t *testing.T) {
	t.Parallel()
	restart := func(r *rig) {
		r.quit(2, cluster.Left)
		r.nojoin = true
		r.boot(2)
		r.identify(2, "A")
		r.tell(2, Join{})
	}
	for name, tc := range map[string]struct {
		then func(*rig)
		want time.Duration
	}{
		"after a success":       {func(*rig) {}, proveEvery},
		"without a result":      {func(r *rig) { r.tell(1, ProofStarted{Node: 2}) }, reproveFirst},
		"when a device is back": {func(r *rig) { r.tell(1, ProveAgain{}) }, 0},
		"with another state": {func(r *rig) {
			(*stateMachine)(r.core(1)).Restore(r.core(2).state.encode(), false)
		}, 0},
		"when a refused password is accepted": {func(r *rig) {
			r.tell(2, LoginEnded{typo(0, 1), api.VerdictRefused})
			r.prove(2)
			r.tell(2, LoginEnded{typo(0, 1), api.VerdictAccepted})
		}, 0},
		"when more servers refuse it": {func(r *rig) {
			r.tell(2, LoginEnded{fencingAt(0, "typo", "a").Login, api.VerdictRefused})
			r.prove(2)
			r.tell(2, LoginEnded{fencingAt(0, "typo", "b").Login, api.VerdictRefused})
		}, proveEvery},
		"twice without a result":   {func(r *rig) { r.tellAll(ProofStarted{2}, ProofStarted{2}) }, 2 * reproveFirst},
		"after a failure":          {func(r *rig) { r.prove(2, failing) }, reproveFirst},
		"after an outdated result": {func(r *rig) { r.prove(2, otherConfig) }, reproveFirst},
		"after fence_node":         {func(r *rig) { r.prove(2, authoritative) }, 0},
		"with a new password":      {func(r *rig) { r.tell(1, PasswordChanged{}) }, 0},
		"after a refusal":          {func(r *rig) { r.tell(2, LoginEnded{typo(0, 1), api.VerdictRefused}) }, 0},
		"if the clock is set back": {func(r *rig) { r.core(1).now = r.now.Add(-time.Hour) }, 0},
		"with a new daemon":        {restart, 0},
		"without a result, of two daemons": {func(r *rig) {
			r.tell(1, ProofStarted{2})
			restart(r)
			r.tell(1, ProofStarted{2})
		}, reproveFirst},
		"after a result during a split": {func(r *rig) {
			r.asks = true
			away := r.cutOff(2)
			r.prove(2)
			r.merge(away)
		}, reproveFirst},
		"after another node's check": {func(r *rig) {
			r.tell(2, Proved{Proof: api.Proof{Node: 2, Answers: []api.DeviceAnswer{{Outcome: api.OutcomeFailed}}}})
		}, 0},
		"on another machine":         {func(r *rig) { r.identify(2, "B") }, 0},
		"after its own identity":     {func(r *rig) { r.identify(1, "B") }, proveEvery},
		"after news of the same one": {func(r *rig) { r.prove(2, calledOff("a")) }, proveEvery},
		"after an outdated identity": {func(r *rig) {
			r.tell(1, Identities{{Node: "n2", Time: r.now.Add(-1)}, {Node: "n9", Time: r.now}})
		}, proveEvery},
	} {
		r := newRig(t, 2, withPowerStatus)
		r.identify(2, "A")
		r.prove(2)
		tc.then(r)
		if id, at := r.core(1).NextProof(); id != 2 || max(at.Sub(r.now), 0) != tc.want {
			t.Errorf("%s: node %d is next, at %v", name, id, at)
		}
	}
}

// A new proof is on its way until it comes back itself. A saved one reaches the others too.
func TestProve_InFlight(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.still = true
	r.tell(1, Weight{Weight: 1})
	r.tell(2, Proved{Proof: api.Proof{Node: 9, Answers: make([]api.DeviceAnswer, 1)}})
	r.tell(1, Proofs{{Node: 1, By: 2, Time: r.now}})
	r.prove(2)
	r.wantQueue(4)
	for i, want := range []bool{true, true, true, false} {
		r.deliver()
		if got := r.core(1).ProofInFlight(); got != want {
			t.Errorf("after message %d, a proof is on its way: %v", i, got)
		}
	}
	if all := r.core(2).ProofStatuses(r.now); all[0].By != "n2" || all[1].By != "n1" {
		t.Errorf("%+v", all)
	}
}

// May node 1 ask devices, and what does it say about the proof of node 1?
func TestProve_Waits(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		then   func(*rig)
		may    bool
		reason string
	}{
		"at rest":          {func(*rig) {}, true, ""},
		"switched off":     {func(r *rig) { r.core(1).cfg.Prove = false }, false, `cluster.conf has fence_proof="0"`},
		"after a leave":    {func(r *rig) { r.tell(1, Leave{}) }, false, ""},
		"alone":            {func(r *rig) { r.tell(2, Leave{}) }, true, "no other node is in the fence domain"},
		"a victim":         {func(r *rig) { r.fail(2) }, false, "a node must be fenced first"},
		"a relocation":     {func(r *rig) { r.report(api.VoteMoving, 2, 1) }, false, "n2 is moving to another host"},
		"a report":         {func(r *rig) { r.still = true; r.report(api.VoteOff, 2, 1) }, false, ""},
		"a late heartbeat": {func(r *rig) { r.silence(2) }, true, ""},
		"a stalled ring":   {func(r *rig) { r.silence(2); r.wait(stallTime) }, false, ""},
		"cut off": {func(r *rig) { r.core(1).group.stale = true }, false,
			`this node does not know the fence domain; "haobox status" shows how to continue`},
	} {
		r := newRig(t, 2, withPowerStatus)
		tc.then(r)
		c := r.core(1)
		if reason := c.ProofStatuses(r.now)[0].WaitReason; c.MayProve() != tc.may || reason != tc.reason {
			t.Errorf("%s: it may prove: %v; it says %q", name, c.MayProve(), reason)
		}
	}
}

func TestProve_Status(t *testing.T) {
	t.Parallel()
	r := provenRig(t, 2)
	r.prove(1, func(p *api.Proof) { p.Sum++ })
	lastMoment := r.now.Add(api.ProofMaxAge)
	if s := r.core(2).ProofStatuses(lastMoment)[1]; !s.Proven() || !s.Member {
		t.Errorf("a good proof: %+v", s)
	}
	if s := r.core(2).ProofStatuses(lastMoment.Add(1))[0]; !s.ConfigChanged || !s.Expired || !s.SelfChecked {
		t.Errorf("a node's own old proof, of another configuration: %+v", s)
	}
}

// TestProve_NodeIsAlone: nobody can renew its proof while the other node is down, and its own check must still pass.
func TestProve_NodeIsAlone(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	works := []api.DeviceAnswer{{Outcome: api.OutcomeWorks}}
	r.tell(2, Proved{Proof: api.Proof{Node: 1, Routine: true, Answers: works}})
	provenAfter := func(d time.Duration) bool { return r.core(1).ProofStatuses(r.now.Add(d))[0].Proven() }
	if provenAfter(time.Hour) {
		t.Error("a proof that node 2 should have renewed still counts")
	}
	r.quit(2, cluster.Left)
	if !provenAfter(time.Hour) || provenAfter(api.ProofMaxAge+time.Hour) {
		t.Errorf("want a proof for two days, got %+v", r.core(1).ProofStatuses(r.now.Add(time.Hour))[0])
	}
}

// TestProve_NodeShutsDown: a slow device is right to say "off" of a node that has left since it was asked.
func TestProve_NodeShutsDown(t *testing.T) {
	t.Parallel()
	r := provenRig(t, 2)
	r.tell(1, ProofStarted{2})
	r.quit(2, cluster.Left)
	r.prove(2, func(p *api.Proof) {
		p.Routine, p.Answers[0].Outcome, p.CalledOff = true, api.OutcomeFailed, []api.TargetID{"t"}
	})
	if failure := r.core(1).ProofStatuses(r.now)[1].Proof.Failure(); failure != nil {
		t.Errorf("the proof has failed: %+v", failure)
	}
}

// Which node does node 1 prove next?
func TestProve_WhoIsNext(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		then func(*rig)
		want cluster.NodeID
	}{
		"the older proof":         {func(r *rig) { r.prove(2); r.wait(1); r.prove(3) }, 2},
		"the failed proof":        {func(r *rig) { r.prove(2); r.prove(3, failing) }, 3},
		"not one without methods": {func(r *rig) { r.core(1).cfg.Nodes[1].HasMethods = false }, 3},
		"not one that has left":   {func(r *rig) { r.tell(2, Leave{}); r.prove(2, failing); r.prove(3) }, 3},
		"none while it joins":     {func(r *rig) { r.core(1).state.member(1).Established = false }, 0},
	} {
		r := newRig(t, 3)
		tc.then(r)
		if id, _ := r.core(1).NextProof(); id != tc.want {
			t.Errorf("%s: node %d is next", name, id)
		}
	}
	r := provenRig(t, 1)
	if id, _ := r.core(1).NextProof(); id != 1 || !r.core(1).ProofStatuses(r.now)[0].Proven() {
		t.Error("a cluster of one node does not prove itself")
	}
}

// Node 1 makes two proofs of a node. What does the second one change?
func TestProve_SecondProof(t *testing.T) {
	t.Parallel()
	type edits = []func(*api.Proof)
	const ignored, confirms, replaces = "is ignored", "confirms", "replaces"
	withheld := func(p *api.Proof) { failing(p); p.Answers[0].Detail = WithheldDetail }
	otherMethod := func(p *api.Proof) { p.Answers[0].Method = "other" }
	otherDevice := func(p *api.Proof) { p.Answers[0].Device = "other" }
	backup := func(p *api.Proof) {
		p.Answers = append(p.Answers, api.DeviceAnswer{Method: "backup", Outcome: api.OutcomeWorks})
	}
	for i, tc := range []struct {
		node          cluster.NodeID
		first, second edits
		effect        string
		outcome       api.Outcome
	}{
		{2, nil, nil, confirms, api.OutcomeWorks},
		{2, nil, edits{failing}, replaces, api.OutcomeFailed},
		{2, nil, edits{unanswered}, ignored, api.OutcomeWorks},
		{2, nil, edits{unanswered, otherConfig}, replaces, api.OutcomeUnknown},
		{2, nil, edits{unanswered, backup}, confirms, api.OutcomeUnknown},
		{2, edits{failing}, nil, replaces, api.OutcomeWorks},
		{2, edits{failing}, edits{unanswered, backup}, confirms, api.OutcomeFailed},
		{2, edits{failing}, edits{withheld}, confirms, api.OutcomeFailed},
		{2, edits{denied}, nil, confirms, api.OutcomeDenied},
		{2, edits{denied}, edits{authoritative}, replaces, api.OutcomeWorks},
		{2, edits{denied}, edits{otherMethod}, replaces, api.OutcomeWorks},
		{2, edits{denied}, edits{otherDevice}, replaces, api.OutcomeWorks},
		// Its word about itself counts only if it is news.
		{1, nil, nil, ignored, api.OutcomeWorks},
		{1, nil, edits{otherConfig}, replaces, api.OutcomeWorks},
		{1, edits{failing}, nil, replaces, api.OutcomeWorks},
		// Node 3 has failed in between.
		{3, nil, edits{failing}, ignored, api.OutcomeWorks},
		{3, nil, edits{failing, authoritative}, replaces, api.OutcomeFailed},
	} {
		r := newRig(t, 3)
		r.prove(tc.node, tc.first...)
		r.fail(3)
		r.wait(time.Second)
		r.prove(tc.node, tc.second...)
		p, effect := r.core(2).state.Proofs.find(tc.node), ignored
		if p.Since.Equal(r.now) {
			effect = replaces
		} else if p.Time.Equal(r.now) {
			effect = confirms
		}
		if effect != tc.effect || p.Answers[0].Outcome != tc.outcome || p.Answers[0].Detail != "" {
			t.Errorf("case %d: it %s: %+v", i, effect, p)
		}
	}
}

func TestProve_LogsOnlyNews(t *testing.T) {
	t.Parallel()
	r := provenRig(t, 2, unanswered)
	for range 3 {
		r.prove(2, failing)
	}
	r.wantLog(1, "fence device d does not work for n2")
	r.prove(2)
	r.prove(2)
	r.prove(2, otherConfig)
	r.wantLog(2, "the fence devices answer for n2")
}

// A node sends only proofs that the others can use. They save the newest one.
func TestProve_WhatIsShared(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	answers := make([]api.DeviceAnswer, maxAnswers+1)
	newest := api.Proof{Node: 2, By: 1, Sum: 7, Time: r.now, Answers: answers[1:]}
	r.still = true
	r.tell(1, Proofs{newest})
	r.tell(2, Proofs{{Node: 2, Time: r.now.Add(-time.Hour)}})
	r.resume()
	r.want("2: proofs")
	if p := r.core(2).state.Proofs.find(2); p.Sum != newest.Sum {
		t.Errorf("an older proof has won: %+v", p)
	}

	r.still = true
	r.tell(1, Proofs{newest, {Node: 9, Time: r.now}, {Node: 1, Time: r.now, Answers: answers}})
	r.tell(1, Proved{Proof: api.Proof{Node: 2}})
	r.wantQueue(0)
	r.core(1).group.stale = true
	r.tell(1, Proved{Proof: newest})
	r.wantSent(0, kindProof)
}

// The others could not read a proof with too many answers, so it is cut.
func TestProve_TooManyAnswers(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2)
	r.tell(1, Proved{Proof: api.Proof{Node: 2, Answers: make([]api.DeviceAnswer, maxAnswers+1)}})
	if p := r.core(2).ProofStatuses(r.now)[1].Proof; p == nil || len(p.Answers) != maxAnswers {
		t.Errorf("node 2 has the proof %+v", p)
	}
}

// A node does not write its disk while the group has only an older proof than the saved one.
func TestProve_DiskIsAhead(t *testing.T) {
	t.Parallel()
	r := provenRig(t, 2, failing)
	r.wait(time.Second)
	newer := workingProof(2)
	newer.By, newer.Time = 1, r.now
	r.tell(1, Proofs{newer})
	r.want("2: proofs")
}

// Each change to the fencing of a node voids its proof. The checksum tells too little to guess a password.
func TestFingerprint(t *testing.T) {
	t.Parallel()
	const conf = `<cluster name="c" config_version="1"><clusternodes><clusternode name="n" nodeid="1"><fence>
<method name="first"><device name="d" port="PORT"/><device name="undefined"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="d" agent="AGENT" passwd="SECRET" all_systems="SYSTEMS"/>
</fencedevices></cluster>`
	with := func(old, value string) uint64 {
		doc, err := config.Parse("cluster.conf", []byte(strings.Replace(conf, old, value, 1)))
		if err != nil {
			t.Fatal(err)
		}
		c := config.Decode(doc)
		return Fingerprint(c, c.Node("n"))
	}
	const value, twin = "v206", "v222" // Their hashes begin with the same 16 bits.
	for word, hashed := range map[string]bool{
		"first": false, "undefined": false, "PORT": false, "AGENT": false, "SECRET": true, "SYSTEMS": true,
	} {
		if with(word, value) == with(word, word) {
			t.Errorf("%s does not count", word)
		}
		if got := with(word, value) == with(word, twin); got != hashed {
			t.Errorf("%s counts with only 16 bits: %v", word, got)
		}
	}
}

// TestProve_WithoutTLS: a proof that has worked is not repeated by the clock, and status says how old it is.
func TestProve_WithoutTLS(t *testing.T) {
	t.Parallel()
	inClear := func(c *Config) { c.Nodes[0].SendsInClear, c.Nodes[1].SendsInClear = true, true }
	r := newRig(t, 2, withPowerStatus, inClear)
	if n := r.proveWhenDue(time.Hour); n[1] != 1 || n[2] != 1 {
		t.Errorf("the nodes were proven %v times, want once each", n)
	}
	if s := r.core(1).ProofStatuses(r.now)[1]; !s.Proven() || !s.Unrenewed {
		t.Errorf("after an hour: %+v", s)
	}
	if s := r.core(1).ProofStatuses(r.now.Add(api.ProofMaxAge))[1]; s.Proven() {
		t.Errorf("after two days: %+v", s)
	}
	r.tell(1, ProveAgain{})
	if n := r.proveWhenDue(time.Hour); n[2] != 1 {
		t.Errorf("after news of the device, the node was proven %d times, want once", n[2])
	}
	const failures = 10
	for range failures {
		r.tell(1, ProofStarted{2})
	}
	if _, due := r.core(1).NextProof(); due.Sub(r.now) != reproveFirst<<(failures-1) {
		t.Errorf("after %d failures, the pause is %v", failures, due.Sub(r.now))
	}
}
