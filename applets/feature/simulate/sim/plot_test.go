package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// The faults of Run depend on what the cluster does, and all of them are mended before
// the services are judged. So Run cannot see a service that waits for a node that stays
// away. The acts of a plot are fixed beforehand, and their effects last.

// act is a fault, or something that an operator does.
type act struct {
	text string
	do   func(w *world)
	// moves says that the act asks for a service on another node.
	moves bool
}

// Twins plays one plot twice: with z/VM's events, and with fence_events="0". All nodes must
// be z/VM guests. RecoveryLimit after each act, every service must run that can run, and
// none may be down or unmovable only because of the events. Of cfg it reads Conf, Rules,
// Seed and Trace.
func Twins(cfg Config) *Result {
	cfg.Fencing, cfg.Events = true, 1
	plain, conf := cfg, *cfg.Conf
	plain.Conf, conf.FenceDaemon.Events = &conf, false
	acts := newPlot(cfg)
	with, got := playPlot(cfg, acts)
	without, want := playPlot(plain, acts)
	for i := range min(len(got), len(want)) {
		with.count("compared acts")
		for k, s := range with.services {
			if want[i][k] != 0 && (got[i][k] == 0 || acts[i].moves && got[i][k] != want[i][k]) {
				with.violation("events cost nothing",
					"after act %d (%s), %s is on node %d, and without events on node %d",
					i, acts[i].text, s.name, got[i][k], want[i][k])
			}
		}
		if !slices.Equal(got[i], want[i]) {
			break // the next act would hit other services
		}
	}
	r := with.res
	for _, v := range without.res.Violations {
		r.Violations = append(r.Violations, "without events, "+v)
	}
	if r.Failure == "" {
		r.Failure = without.res.Failure
	}
	r.Lines = append(r.Lines, without.res.Lines...)
	return r
}

// playPlot returns where each service runs after each act, 0 for nowhere.
func playPlot(cfg Config, acts []act) (w *world, places [][]cluster.NodeID) {
	w = newWorld(cfg, 0x7477696e)
	w.runProtected(func(w *world) {
		w.build()
		for i, a := range acts {
			w.faults++
			w.line(0, platform.LevelInfo, "act %d: %s", i, a.text)
			a.do(w)
			w.run(w.elapsed() + RecoveryLimit)
			w.check.checkAfterAct()
			var at []cluster.NodeID
			for _, s := range w.services {
				at = append(at, s.node)
			}
			places = append(places, at)
		}
		w.finish()
	})
	return w, places
}

// checkAfterAct expects the services to run if there is quorum, and fencing works.
func (ck *checker) checkAfterAct() {
	if ck.w.res.Counts["resets"] > 0 {
		ck.w.violation("stays on", "a node has reset itself, although it could stop all its services")
	}
	for _, h := range ck.w.hosts {
		if quorate, _ := ck.w.sim.Votes(h.id); !quorate || !h.running() || ck.w.sim.Now() < ck.w.fencingFailsUntil {
			continue
		}
		if h.rgmanager == nil || !h.rgmanager.Core().Ready() {
			ck.w.violation("back again", "%s has quorum, but is not a working member after %v", h.name, RecoveryLimit)
			continue
		}
		st := h.rgmanager.Core().Status()
		ck.checkLiveness(&st, RecoveryLimit)
	}
}

// plot draws acts. Nodes and services are named by their places in world.
type plot struct {
	*rand.Rand
	nodes, services int
	acts            []act
}

// newPlot returns two chapters. After each, all nodes are started.
func newPlot(cfg Config) []act {
	p := &plot{
		Rand: rand.New(rand.NewPCG(cfg.Seed, 0x706c6f74)), nodes: len(cfg.Conf.Nodes),
		services: len(cfg.Conf.Set(cfg.Rules).Tree),
	}
	chapters := []func(service int){p.powerFails, p.fencingFails, p.stopFails, p.anything}
	p.onNodes("are started", (*host).start, p.Perm(p.nodes)...)
	for range 2 {
		chapters[p.IntN(len(chapters))](p.IntN(p.services))
		p.onNodes("are started", (*host).start, p.Perm(p.nodes)...)
	}
	return p.acts
}

func (p *plot) add(text string, do func(*world)) { p.acts = append(p.acts, act{text: text, do: do}) }

func (p *plot) onNodes(what string, do func(*host), nodes ...int) {
	p.add(fmt.Sprintf("the nodes at %v %s", nodes, what), func(w *world) {
		for _, i := range nodes {
			do(w.hosts[i])
		}
	})
}

// powerFails takes quorum away. One of the other nodes is shut down, and the first come back.
func (p *plot) powerFails(int) {
	all := p.Perm(p.nodes)
	dead, other := all[:(p.nodes+1)/2], all[p.nodes-1]
	p.onNodes("lose their power", (*host).losesPower, dead...)
	if p.IntN(3) == 0 {
		p.onNodes("lose their power", (*host).losesPower, other)
		p.onNodes("are started", (*host).start, other)
	}
	p.onNodes("are shut down", (*host).shutDown, other)
	p.onNodes("are started", (*host).start, dead...)
}

// fencingFails lets the cluster go on beside a node that cannot be fenced.
func (p *plot) fencingFails(service int) {
	p.add("SMAPI is away", func(w *world) { w.setSMAPI(zvmsim.MemberNoService, wholeRun) })
	if node := p.IntN(p.nodes); p.IntN(2) == 0 {
		p.onNodes("hang", (*host).hangs, node)
	} else {
		p.onNodes("lose their power", (*host).losesPower, node)
	}
	p.anything(service)
	p.anything(service)
	p.add("SMAPI is back", func(w *world) { w.setSMAPI(zvmsim.MemberUp, 0) })
}

// stopFails has an operator clean up after a failed stop, as rgmanager(8) says.
func (p *plot) stopFails(service int) {
	to := p.IntN(p.nodes)
	p.add(fmt.Sprintf("the service at %d cannot be stopped, is cleaned by hand and enabled at %d", service, to),
		func(w *world) {
			s := w.services[service]
			h := w.host(s.node)
			if h == nil {
				return
			}
			h.stopFailsUntil[s.name] = wholeRun
			for range 2 {
				w.sendRequest(h, state.Disable{Service: s.name})
				w.run(w.elapsed() + 10*time.Second)
			}
			clear(h.stopFailsUntil)
			for _, part := range s.parts {
				h.set(s.name+"/"+part, down)
			}
			s.forgetIfStopped(h)
			w.sendRequest(h, state.Enable{Service: s.name, Node: w.hosts[to].id, Lenient: true})
		})
	if p.IntN(3) == 0 {
		p.powerFails(service)
	} else {
		p.anything(service)
	}
}

// anything is one act that concerns a service, or the node that runs it then.
func (p *plot) anything(service int) {
	onOwner := func(what string, do func(*host, *world)) {
		p.add(fmt.Sprintf("the owner of the service at %d %s", service, what), func(w *world) {
			if h := w.host(w.services[service].node); h != nil {
				do(h, w)
			}
		})
	}
	switch p.IntN(7) {
	case 0:
		onOwner("loses its power", func(h *host, _ *world) { h.losesPower() })
	case 1:
		onOwner("panics", func(h *host, _ *world) { h.halted = true; h.panics() })
	case 2:
		onOwner("is shut down", func(h *host, _ *world) { h.shutDown() })
	case 3:
		onOwner("restarts its rgmanager", func(h *host, _ *world) { h.rgmanager.Shutdown(true) })
	case 4:
		onOwner("finds it broken", func(_ *host, w *world) { w.breakPart(w.services[service]) })
	default:
		to := p.IntN(p.nodes)
		onOwner(fmt.Sprint("is asked to move it to the node at ", to), func(h *host, w *world) {
			w.sendRequest(h,
				state.Relocate{Service: w.services[service].name, Node: w.hosts[to].id, Lenient: true})
		})
		p.acts[len(p.acts)-1].moves = true
	}
}

// setSMAPI puts all SMAPI servers into a state, in which fencing fails for d.
func (w *world) setSMAPI(state zvmsim.MemberState, d time.Duration) {
	w.fencingFailsUntil = w.sim.Now() + d
	for _, m := range w.fences.hv.Members {
		w.fences.hv.Do(zvmsim.SetMember{Member: m, State: state})
	}
}

// start is an operator who boots a host, or resets it if it hangs.
func (h *host) start() {
	if h.poweredOn && h.w.sim.Frozen(h.id) {
		h.off("a person resets it")
	}
	h.boot()
}

func (h *host) hangs() {
	if h.running() {
		h.freeze()
	}
}

func (h *host) losesPower() {
	h.halted = true
	h.logOff()
}

// shutDown ends the daemons in the order of their units, and then logs the guest off.
func (h *host) shutDown() {
	w := h.w
	if !h.running() {
		return
	}
	h.halted = true
	if h.rgmanager != nil {
		h.rgmanager.Shutdown(false)
	}
	ended := w.until(RecoveryLimit, func() bool { return h.rgmanager == nil })
	if d := h.fenced; d != nil {
		w.fences.toldToLeave[d.Self()] = true
		d.Terminate()
	}
	if !w.until(RecoveryLimit, func() bool { return h.fenced == nil }) || !ended {
		w.violation("ends in order", "the daemons of %s have not ended after %v", h.name, RecoveryLimit)
	}
	w.run(w.elapsed() + time.Second)
	w.sim.Stop(h.id)
	w.run(w.elapsed() + time.Second)
	h.logOff()
}
