//go:build linux

package fencedhost

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
)

const (
	// identifyEvery is how often fenced looks at what the machine is, so that it records a live relocation. Our
	// choice: each read of /proc/sysinfo asks the hypervisor.
	identifyEvery = 10 * time.Second
	// identifyLimit bounds a question to a hypervisor, including the wait for this node's turn to log in. The nodes
	// take turns, so that a wrong password is not tried by all of them. Our choice: two turns.
	identifyLimit = 2 * fencing.TurnLimit
	// identifyRetryMax is the longest pause after a hypervisor has not replied. Our choice.
	identifyRetryMax = 10 * time.Minute
	// firstJoinWait is how long the join waits for replies if the node has no record. Our choice: it delays a boot by
	// less than a second.
	firstJoinWait = 700 * time.Millisecond
	// movedJoinWait is that time if the node has booted at a new location. Our choice: enough to ask 8 z/VM systems
	// that take 0.5 s each.
	movedJoinWait = 5 * time.Second
)

// identityWatch keeps checking that this machine is the node that fenced runs as, and records its location. A cloned
// guest could otherwise join as its original, and fencing that node would switch the wrong machine off. Any goroutine
// may call checkAgent, request and problems.
//
// The "location" is where the guest runs, and the "record" is a file with the locations that were confirmed. A
// "verdict" compares this machine with cluster.conf and with the record. It is Recorded if the node has run at this
// location before, and Pending if the guest has booted at a new one. Its Ask lists the hypervisors whose replies would
// tell more.
type identityWatch struct {
	host    guestwatch.Host
	drivers guestwatch.Set
	conf    func() *config.Config
	nodeID  int
	// due holds a request to look now.
	due     chan struct{}
	verdict atomic.Pointer[machineid.Verdict]
	// unsaved says that the last write of the record has failed. Only run uses it.
	unsaved bool
}

// watchIdentity tells the core, which is fenced's state machine, what this machine is, now and after each change. The
// core does not join while this is the wrong machine. At a location that is not recorded, it also waits a short time
// for the hypervisors' replies.
func (h *daemonHost) watchIdentity() {
	w := h.identity
	first := w.check()
	w.verdict.Store(&first)
	// waiting ends when no question is left, or with the timer below. Only the daemon's event loop uses it.
	waiting := !first.Recorded && canAsk(first)
	tellCore := func() {
		v := w.verdict.Load()
		waiting = waiting && canAsk(*v)
		h.Step(fencing.Identified{Machine: v.Machine, HoldJoin: waiting || v.Err() != nil})
		if v.Err() != nil {
			h.d.Errorf("%s, so it will not join the cluster or fence other nodes; %s", v.Fault, v.Remedy)
			h.d.Status(v.Fault)
		}
	}
	tellCore()
	if waiting {
		limit := firstJoinWait
		if first.Pending {
			limit = movedJoinWait
		}
		h.d.Infof("waiting up to %v for the hypervisor to confirm that this machine is the node",
			phrase.Duration(limit))
		h.After(limit, func() {
			waiting = false
			tellCore()
		})
	}
	// Other nodes report it if they run on the wrong machine. The core has to know that too.
	h.d.OnWrongMachine(func(node string, is config.Machine) { h.Step(fencing.StaysOut{Node: node, Machine: is}) })
	go w.run(h.ctx, func() { h.d.Loop.Post(tellCore) })
}

// canAsk reports whether there are questions to a hypervisor whose replies could be recorded.
func canAsk(v machineid.Verdict) bool {
	return v.Ask != nil && machineid.LocationOf(v.Machine) != machineid.Location{}
}

// node returns the running configuration, and this node's name in it.
func (w *identityWatch) node() (*config.Config, string) {
	conf := w.conf()
	return conf, cmp.Or(conf.NodeByID(w.nodeID), &config.Node{}).Name
}

// check returns a fresh verdict. It needs no network.
func (w *identityWatch) check() machineid.Verdict {
	conf, node := w.node()
	return machineid.Check(w.host.Env().FS, conf, node)
}

// checkAgent returns why this machine must not run a fence agent, or nil.
func (w *identityWatch) checkAgent(agent string) error {
	v := w.check()
	published := w.verdict.Load() // It is nil if an agent runs before watchIdentity.
	differs := published != nil && !sameVerdict(v, *published)
	if v.Pending || differs {
		w.request()
	}
	return v.CheckAgent(agent)
}

func sameVerdict(a, b machineid.Verdict) bool {
	return a.Comparison == b.Comparison && a.Machine == b.Machine && canAsk(a) == canAsk(b)
}

// request makes run check the machine at once. It does not wait.
func (w *identityWatch) request() {
	select {
	case w.due <- struct{}{}:
	default:
	}
}

// problems returns the problem to report if this is the wrong machine. watchIdentity must have been called before.
func (w *identityWatch) problems() []finding.Finding {
	_, node := w.node()
	v := w.verdict.Load()
	return statuspage.WrongMachine(node, v.Fault, v.Remedy)
}

// run checks the machine again and again until ctx ends. It calls changed after each new verdict. While questions to
// the hypervisors stay open, it asks them at growing intervals, unless the verdict is Pending.
func (w *identityWatch) run(ctx context.Context, changed func()) {
	env := w.host.Env()
	var askAt time.Time
	for pause := identifyEvery; ctx.Err() == nil; {
		v := w.update(machineid.Load(env.FS), changed)
		askIsDue := v.Pending || !env.Clock.Now().Before(askAt)
		if canAsk(v) && askIsDue {
			w.askAll(ctx, v, changed)
			askAt = env.Clock.Now().Add(pause)
			pause = min(2*pause, identifyRetryMax)
		}
		again, stop := env.Clock.After(identifyEvery)
		select {
		case <-w.due:
			askAt, pause = time.Time{}, identifyEvery
		case <-again:
		case <-ctx.Done():
		}
		stop()
	}
}

// update records what the facts show, and publishes their verdict.
func (w *identityWatch) update(facts machineid.Facts, changed func()) machineid.Verdict {
	conf, node := w.node()
	facts.Learn(conf, node)
	err := facts.Save(w.host.Env().FS)
	if err != nil && !w.unsaved {
		w.host.Warnf("record where this node is running: %v", err)
	}
	w.unsaved = err != nil
	v := facts.Judge(conf, node)
	old := w.verdict.Swap(&v)
	if !sameVerdict(v, *old) {
		changed()
	}
	if v.Fault != old.Fault || v.Pending != old.Pending {
		w.host.ProveAgain() // Earlier tests of the fence devices from this node may no longer be true.
	}
	return v
}

// askAll asks the targets of a verdict one after the other, until no question is left.
func (w *identityWatch) askAll(ctx context.Context, v machineid.Verdict, changed func()) {
	for _, t := range v.Ask {
		reply, err := w.ask(ctx, t.Options)
		facts := machineid.Load(w.host.Env().FS)
		if err != nil || machineid.LocationOf(facts.Machine) != machineid.LocationOf(v.Machine) {
			// A reply says nothing if the guest has moved meanwhile. An error is not logged, because the regular tests
			// of the fence devices report it.
			continue
		}
		facts.Note(t, reply)
		if !canAsk(w.update(facts, changed)) {
			return
		}
	}
}

// ask asks one hypervisor, within the cluster's budget for wrong passwords.
func (w *identityWatch) ask(ctx context.Context, device config.FenceOptions) (reply machineid.Reply, fault error) {
	ctx, cancel := context.WithTimeout(ctx, identifyLimit)
	defer cancel()
	env := w.host.Env()
	w.host.AwaitSecrets(ctx)
	account := w.drivers.Account(ctx, env, device.Get("agent"), device.Input())
	if account == nil { // There is no account that wrong passwords could lock.
		return w.drivers.Identify(ctx, env, device)
	}
	fault = account.Withheld // It stays if Login does not call the function, because the password was refused before.
	_, err := w.host.Login(ctx, account.PasswordID, api.UrgeRoutine, func() api.LoginVerdict {
		reply, fault = w.drivers.Identify(ctx, env, device)
		switch {
		case fault == nil:
			return api.VerdictAccepted
		case fence.CauseOf(fault).Has(fence.PasswordRefused):
			return api.VerdictRefused
		}
		return api.VerdictUnknown
	})
	return reply, cmp.Or(err, fault)
}
