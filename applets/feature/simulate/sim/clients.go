package sim

import (
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// This file checks three rules while resource agents have lasting faults (see Defect):
//   - "backs off": the cluster does not repeat a failing action, or reset a node, in a tight loop.
//   - "loops are shown": if it keeps repeating an action, "haobox status" counts failures for the service.
//   - "green means served": "haobox status" does not exit with 0 while a wanted service stays down.
//
// A service "serves" while all resources that its clients need are up on one host. It is "steady" once it has served
// for longer than a defect needs to show. A part is one resource. Its key in host.parts is "SERVICE/PART". A sensor is
// a service with only ping resources. All limits are our own choice.

const (
	// peopleLimit is how long the simulated administrator needs, after the faults have ended, to undo earlier requests
	// such as a freeze or a standby (see world.repair).
	peopleLimit = 5 * time.Minute
	// loopWindow and loopLimit say what a loop is: so many starts, promotions or demotions of one resource on one
	// node, with no fault or request between them. Retries that begin at once and back off to a minute reach only half
	// of that limit.
	loopWindow = 5 * time.Minute
	loopLimit  = 24
	// resetWindow and resetLimit say the same for a node that asks to be fenced. Each defect may cause that twice.
	resetWindow = 20 * time.Minute
	resetLimit  = 2 * maxDefects
	// shownRepeats is how often an action may be repeated before the status must count a failure.
	shownRepeats = 3
	// statusGrace is how long the status may be 0 for an outage that checks have had time to find: a service that is
	// starting or stopping needs no person.
	statusGrace = time.Minute
	// statusEvery is how often somebody asks for the status. It shares no factor with the usual intervals.
	statusEvery = 1700 * time.Millisecond
)

// clients is what the clients of a service see.
type clients struct {
	// servedOn is where all resources run that the service cannot do without, or 0. since is when that changed.
	servedOn cluster.NodeID
	since    time.Duration
	// troubledSince is the beginning of the first outage since the service was last steady.
	troubledSince time.Duration
	// triedOn are the hosts that have started it since then, in their present boot. movedAt is when the last of them
	// did so first: nothing speaks against a new node until its checks have run.
	triedOn []*host
	movedAt time.Duration
	// actedAt is when an agent last began to change something.
	actedAt time.Duration
	repeats []*repeat
}

// repeat has the times at which one action of one resource began on one host, within loopWindow.
type repeat struct {
	h            *host
	part, action string
	at           []time.Duration
}

// loadMembers notes what the rules of this file need to know about the resources of a service. Its "members" are the
// resources that are checked regularly, and so can have a defect. The "vital" ones are those that its clients need.
// noticeLimit is how long its checks need to find a failure.
func (s *service) loadMembers(top *resource.Node) {
	s.members, s.vital, s.noticeLimit = nil, nil, 0
	s.hardRecovery = top.Service().HardRecovery
	top.All(func(n *resource.Node) {
		if n.Resource.Rule.Type == "service" || !slices.Contains(s.parts, n.ID()) {
			return
		}
		if slices.Contains(s.checked, n.ID()) && checkInterval(n) > 0 {
			s.members = append(s.members, n.ID())
		}
		if !below(n, func(x *resource.Node) bool { return x.NonCritical }) {
			s.vital = append(s.vital, s.name+"/"+n.ID())
		}
		s.noticeLimit = max(s.noticeLimit, time.Duration(n.MaxFailures+1)*checkInterval(n))
	})
	s.loadExtras(top)
	s.sensor = !slices.ContainsFunc(s.members, func(part string) bool { return !strings.HasPrefix(part, "ping:") })
}

// below reports whether is returns true for a resource, or for one of its ancestors.
func below(n *resource.Node, is func(*resource.Node) bool) bool {
	for ; n != nil; n = n.Parent {
		if is(n) {
			return true
		}
	}
	return false
}

// checkInterval returns the shortest interval of the checks of a resource, or 0 if it has none.
func checkInterval(n *resource.Node) (least time.Duration) {
	for _, a := range n.Actions {
		d := time.Duration(a.Interval) * time.Second
		if a.Name != "status" || d <= 0 {
			continue
		}
		if least == 0 || d < least {
			least = d
		}
	}
	return least
}

// steadyAfter is the time after which a defect would have ended a service that runs. holdLimit is how long a defective
// action seems to have worked.
func (s *service) steadyAfter() time.Duration { return s.noticeLimit + 2*holdLimit }

// observeClients follows where a service serves.
func (ck *checker) observeClients(s *service) {
	var at cluster.NodeID
	for _, h := range ck.w.hosts {
		lacks := func(key string) bool { return h.parts[key] != up }
		if !h.running() || !s.touches(h) {
			continue
		}
		if !slices.ContainsFunc(s.vital, lacks) {
			at = h.id
		}
	}
	c, now := &s.clients, ck.w.sim.Now()
	if at == c.servedOn {
		return
	}
	if ck.steady(s) { // It was steady until now, so a new outage begins.
		c.troubledSince, c.triedOn = now, []*host{ck.w.host(c.servedOn)}
	}
	c.servedOn, c.since = at, now
}

// steady reports whether a service serves, and has done so for long.
func (ck *checker) steady(s *service) bool {
	return s.clients.servedOn != 0 && ck.w.sim.Now()-s.clients.since >= s.steadyAfter()
}

// noteAction records the beginning of an action, and checks that it is not part of a loop.
func (h *host) noteAction(s *service, part, action string) {
	w, c, now := h.w, &s.clients, h.w.sim.Now()
	if !slices.Contains([]string{"start", "recover", "stop", actionPromote, actionDemote}, action) {
		return
	}
	h.changedAt[s.name+"/"+part], c.actedAt = now, now
	if action == "stop" || !slices.Contains(s.members, part) {
		return
	}
	if !slices.Contains(c.triedOn, h) {
		c.triedOn, c.movedAt = append(c.triedOn, h), now
	}
	i := slices.IndexFunc(c.repeats, func(r *repeat) bool { return r.h == h && r.part == part && r.action == action })
	if i < 0 {
		i, c.repeats = len(c.repeats), append(c.repeats, &repeat{h: h, part: part, action: action})
	}
	r := c.repeats[i]
	r.at = append(w.check.recent(r.at), now)
	if len(r.at) > loopLimit && !s.sensor {
		w.check.lastingViolation("backs off", "%s runs the %s of %s %d times in %v", h.name, action, part, len(r.at),
			(now - r.at[0]).Round(time.Second))
	}
}

// lastingViolation reports a rule that stays broken once it is broken. Only the first report goes into the timeline.
func (ck *checker) lastingViolation(rule, format string, args ...any) {
	if !ck.w.brokenRules[rule] {
		ck.w.violation(rule, format, args...)
	}
}

// recent returns those of the sorted times that lie within loopWindow, and follow the last fault and the last request.
func (ck *checker) recent(times []time.Duration) []time.Duration {
	from := max(ck.w.sim.Now()-loopWindow, ck.w.disturbedAt)
	first, _ := slices.BinarySearch(times, from)
	return times[first:]
}

// watchStatus checks now and then what "haobox status" would say on any node.
func (ck *checker) watchStatus(round int) {
	ck.w.sim.After(statusEvery, func() { ck.watchStatus(round + 1) })
	h := ck.w.hosts[round%len(ck.w.hosts)]
	mustBeShown := func(s *service) bool { return ck.overdue(s) || ck.repeated(s) != nil }
	if !h.ready() || !slices.ContainsFunc(ck.w.services, mustBeShown) {
		return
	}
	st := h.rgmanager.Core().Report()
	page := h.statusPage(st)
	for _, x := range st.Services {
		s := ck.w.service(x.Name)
		if s == nil {
			continue
		}
		if ck.overdue(s) && ck.wanted(&st, s, x) {
			ck.w.count("statuses in an outage")
			if page.Level != finding.Bad {
				ck.lastingViolation("green means served",
					"the status on %s is 0, and calls %s %s, which has not served steadily for %v",
					h.name, s.name, x.State, (ck.w.sim.Now() - s.clients.troubledSince).Round(time.Second))
			}
		}
		r := ck.repeated(s)
		if r != nil && x.State != api.ServiceDisabled {
			ck.w.count("statuses in a loop")
			ck.checkShown(h, page, s, r)
		}
	}
}

// overdue reports whether a service has been down for so long that the status must report it. That needs time for the
// checks and statusGrace, counted from the last fault, and from the last move of this or a linked service.
func (ck *checker) overdue(s *service) bool {
	c := &s.clients
	since := max(c.troubledSince, ck.w.disturbedAt, ck.w.faultEnd)
	limit := s.noticeLimit + statusGrace
	if !s.autostart || c.servedOn != 0 {
		return false
	}
	if ck.w.sim.Now()-since <= limit || ck.blind(s) {
		return false
	}
	return !slices.ContainsFunc(ck.w.services, func(o *service) bool {
		return ck.w.sim.Now()-o.clients.movedAt <= o.noticeLimit+statusGrace && ck.linked(s, o)
	})
}

// blind reports whether a check hides that a resource of a service is broken.
func (ck *checker) blind(s *service) bool {
	return slices.ContainsFunc(ck.w.defects, func(d *defect) bool {
		return d.blinds() && slices.ContainsFunc(ck.w.hosts, func(h *host) bool {
			return h.parts[s.name+"/"+d.Resource] == broken && d.appliesTo(h)
		})
	})
}

// wanted reports whether people and the configuration want a service to run.
func (ck *checker) wanted(st *executor.Status, s *service, x api.Service) bool {
	switch {
	case x.Flags&api.FlagFrozen != 0 || st.Locked:
		return false
	case x.State == api.ServiceDisabled: // After other faults, the cluster may have forgotten who disabled it.
		return !s.userDisable && !ck.w.cfg.Conf.RM.CentralProcessing && ck.onlyDefects()
	case x.State == api.ServiceStopped:
		// The instance of a clone is not wanted while its own node is in standby.
		ownNodeInStandby := func(n executor.NodeStatus) bool { return n.Standby && n.ID == s.instanceNode }
		return !slices.ContainsFunc(st.Nodes, ownNodeInStandby) && ck.hasEligibleNode(st, s)
	}
	return true
}

// repeated returns an action of a service that the cluster keeps repeating, or nil. The result has only the recent
// times.
func (ck *checker) repeated(s *service) *repeat {
	if s.sensor {
		return nil // Its start is a measurement, which is repeated on purpose.
	}
	for _, r := range s.clients.repeats {
		at := ck.recent(r.at)
		// The loop must be long enough, and still be going on.
		if len(at) > shownRepeats && ck.w.sim.Now()-at[len(at)-1] < holdLimit {
			return &repeat{h: r.h, part: r.part, action: r.action, at: at}
		}
	}
	return nil
}

// checkShown checks that the status has a count of failures for a service whose action is repeated. The count may be
// that of a service that it goes up and down with.
func (ck *checker) checkShown(h *host, page *statuspage.Page, s *service, r *repeat) {
	for _, row := range page.Services {
		counted := func(o *service) bool {
			return strings.TrimPrefix(o.confName, "service:") == row.Name && ck.linked(s, o)
		}
		if row.Failures > 0 && slices.ContainsFunc(ck.w.services, counted) {
			return
		}
	}
	ck.lastingViolation("loops are shown", "%s has run the %s of %s %d times, and the status on %s counts no failure",
		r.h.name, r.action, r.part, len(r.at), h.name)
}

// linked reports whether two services are the same, or one depends on the other through at most one more.
func (ck *checker) linked(s, o *service) bool {
	near := func(a, b *service) bool { return a == b || a.relatesTo(b) || b.relatesTo(a) }
	return slices.ContainsFunc(ck.w.services, func(x *service) bool { return near(s, x) && near(x, o) })
}

// noteReset records that a node resets itself, and checks that this is not part of a loop.
func (h *host) noteReset() {
	w := h.w
	if len(w.defects) == 0 {
		return
	}
	for _, s := range w.services {
		s.clients.repeats = nil // The reset causes new starts, which are not a loop.
		s.clients.triedOn = slices.DeleteFunc(s.clients.triedOn, func(o *host) bool { return o == h })
	}
	from := max(w.sim.Now()-resetWindow, w.disturbedAt)
	h.resets = append(slices.DeleteFunc(h.resets, func(t time.Duration) bool { return t < from }), w.sim.Now())
	if len(h.resets) > resetLimit {
		w.check.lastingViolation("backs off", "%s has itself fenced %d times in %v", h.name, len(h.resets),
			(w.sim.Now() - h.resets[0]).Round(time.Second))
	}
}

// statusPage returns the page of "haobox status" for what rgmanager reports. It assumes that fencing is in order, so
// that only the services can spoil the verdict.
func (h *host) statusPage(st executor.Status) *statuspage.Page {
	f := statuspage.Facts{Now: h.now(), Domain: api.FenceDomain{Joined: true}, Status: &api.Status{
		Quorate: st.Quorate, Local: h.id, GroupMember: true, Locked: st.Locked, ConfigVersion: st.ConfigVersion,
		Services: st.Services,
	}}
	if st.MaintenanceUntil != 0 {
		f.Status.MaintenanceUntil = time.Unix(st.MaintenanceUntil, 0)
	}
	for _, n := range st.Nodes {
		f.Status.Nodes = append(f.Status.Nodes, api.Node{
			ID: n.ID, Name: n.Name, Local: n.ID == h.id, Online: slices.Contains(h.rgmanager.ring.members, n.ID),
			RGManager: n.RGManager, Joining: n.Joining, Standby: n.Standby,
		})
		f.Nodes = append(f.Nodes, api.FenceNode{ID: n.ID, Name: n.Name, State: api.NodeMember})
	}
	return statuspage.Judge(f)
}

// countGreen counts a run with defects that ends with status 0. A status that is never 0 would satisfy the rule "green
// means served" trivially; this count shows that it is not so.
func (ck *checker) countGreen() {
	h := ck.w.hosts[0]
	if !ck.w.cfg.hasDefects() || !h.ready() {
		return
	}
	if h.statusPage(h.rgmanager.Core().Report()).Level != finding.Bad {
		ck.w.count("green ends")
	}
}
