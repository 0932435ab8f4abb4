package sim

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
)

// RecoveryLimit is how long the services have after a lasting fault. Ours: fenced's
// longest pause between two attempts (30 s), executor.RetryAfter (60 s), and the time to boot.
const RecoveryLimit = 2 * time.Minute

// Loss is what became of the services when a z/VM system failed and stayed away.
type Loss struct {
	// System is the address of its SMAPI server.
	System string `json:"system"`
	// Crashed is true if it stopped without a word, and false if it was shut down and its LPAR deactivated.
	Crashed bool `json:"crashed"`
	// Down names the services that ran before the loss, and were not running at the end, DefaultSettle after it.
	Down []string `json:"down"`
	// Seconds is the longest outage of the other services.
	Seconds float64 `json:"seconds"`
}

// String is the loss in one line.
func (l Loss) String() string {
	how := "is shut down"
	if l.Crashed {
		how = "stops without a word"
	}
	return fmt.Sprintf("%s %s: %s", l.System, how, outcome(l.Down, l.Seconds))
}

// outcome says what has become of the services after a loss.
func outcome(down []string, seconds float64) string {
	switch {
	case len(down) > 0:
		return "an administrator is needed for " + strings.Join(down, ", ")
	case seconds == 0:
		return "no service is interrupted"
	}
	return fmt.Sprintf("all services run again after %.0f s", seconds)
}

// LoseSystems plays two runs for each z/VM system that has a node: it is shut down, or it crashes. The nodes of an
// SSI cluster are spread over its members. The services are first moved to that system, as far as they may run
// there. results has each run's violations of the safety rules. Of cfg it reads Conf, Rules, Seed, Stop and Trace.
func LoseSystems(cfg Config) (losses []Loss, results []*Result) {
	// Any value of Events above 0 makes z/VM send events. These runs have no random faults.
	cfg.Fencing, cfg.Events = true, 1
	const lossStream = 0x6c6f7374 // Any constant will do. It gives these runs random numbers of their own.
	// An error is not reported here, because the function Assumptions does that.
	layout, _ := layoutZVM(cfg.Conf, spreadGuests)
	for _, c := range layout.clusters {
		for _, address := range c.Addresses {
			for _, crashed := range []bool{false, true} {
				l := Loss{System: address, Crashed: crashed, Down: []string{}}
				w := newWorld(cfg, lossStream)
				hasNode := false
				r := w.runProtected(func(w *world) { hasNode = w.playLoss(&l) })
				if r.Stopped {
					return losses, results
				}
				if hasNode {
					losses = append(losses, l)
				}
				results = append(results, r)
			}
		}
	}
	return losses, results
}

// playLoss fills in what comes of a loss. It returns false if no node runs on that system.
func (w *world) playLoss(l *Loss) (hasNode bool) {
	w.buildSites()
	hv := w.fences.hv
	lost := slices.DeleteFunc(slices.Clone(w.hosts), func(h *host) bool { return hv.AddressOf(h.guest) != l.System })
	if len(lost) == 0 {
		return false
	}
	w.bootWithServicesOn(lost)
	// These services must survive: all that are running, except the instances of clones that end with their nodes.
	before := slices.DeleteFunc(slices.Clone(w.services), func(s *service) bool {
		return s.node == 0 || slices.Contains(lost, w.host(s.instanceNode))
	})
	for _, s := range before {
		s.stats.Longest = 0 // Only outages from now on count.
	}
	w.faults++
	w.line(0, platform.LevelInfo, "the z/VM system %s fails for good", l.System)
	for _, h := range lost {
		h.halted, h.systemLost = true, true
		h.watched = false // z/VM reports nothing more.
		h.lparOff = !l.Crashed
	}
	how := zvmsim.MemberDown
	if l.Crashed {
		how = zvmsim.MemberCrashed
	}
	hv.SetSystem(l.System, how)
	// A site without a name of its own is called after its z/VM system. If the quorum disk or device is in that site,
	// it is lost too.
	if w.arbiterSite != nil && w.arbiterSite.name == l.System {
		w.arbiterSite.block(voteTraffic)
	}
	w.run(w.elapsed() + DefaultSettle)
	for _, s := range before {
		if s.node == 0 {
			l.Down = append(l.Down, s.name)
		} else {
			l.Seconds = max(l.Seconds, s.stats.Longest.Seconds())
		}
	}
	w.finish()
	return true
}

// withoutPower returns the result of an agent that cannot switch a node off, but only finds evidence that it is down:
// the state of its LPAR, or a kernel dump. known is false if the caller must simulate the agent as an ordinary device.
func withoutPower(agent, action string, victim *host) (e method.Ended, known bool) {
	switch path.Base(agent) {
	case config.AgentHostLPAR:
		switchesOff := action != agentproto.Status && action != agentproto.On
		switch {
		case action == agentproto.Status && victim.lparOff:
			e.Exit = exitOff
		case switchesOff && !victim.lparOff:
			e.Exit, e.Detail = 1, "the LPAR is not deactivated"
		}
		return e, true
	case "fence_kdump":
		// A guest of a lost system cannot write a dump.
		return method.Ended{Exit: 1, Detail: "the node writes no dump"}, victim.systemLost
	}
	return e, false
}

// bootWithServicesOn boots the cluster, and asks for each service on one of some hosts, so that their loss hits it.
func (w *world) bootWithServicesOn(to []*host) {
	for _, h := range w.hosts {
		h.boot()
	}
	w.nameFirstPrimaries()
	w.run(RecoveryLimit)
	for i, s := range w.services {
		h := w.host(s.node)
		if h == nil || s.instanceNode != 0 {
			continue
		}
		if !slices.Contains(to, h) {
			w.sendRequest(h, state.Relocate{Service: s.name, Node: to[i%len(to)].id, Lenient: true})
		}
	}
	w.run(w.elapsed() + RecoveryLimit)
}
