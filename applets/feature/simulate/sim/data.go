package sim

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file models a replicated database, so that the simulation can tell whether a failover loses commits. Each node
// has a replica with a log. The promoted replica (the primary) appends commits, and streams them to its standbys. It
// acknowledges a commit once the synchronous standby has it, or at once if it waits for none. Each promotion forks a
// new timeline, as in PostgreSQL. A promoted replica must have every acknowledged commit.
//
// The model knows nothing of rgmanager. It has no timers: data moves only when somebody calls replicateData. A "role"
// is the service whose <promote> element promotes an instance of the database.

// linkDelay is how long a commit needs to reach the disk of a standby.
const linkDelay = 3 * time.Millisecond

// timeline is the part of a log that one promotion has written.
type timeline struct {
	id   uint32
	fork position // It is the end of the log that the timeline continues.
	// inSplit says that it began while the network was split, so the other side may never hear of it.
	inSplit bool
}

// position is the end of a log. The zero value is the empty log.
type position struct {
	line    *timeline // It is nil before the first promotion.
	commits int       // It counts from the start of the log, across all timelines.
}

// has reports whether the log p contains all commits of the log o. It walks back through the forks of p until it is on
// the timeline of o.
func (p position) has(o position) bool {
	for p.line != o.line && p.line != nil {
		if p.line.fork.commits < o.commits {
			break // The other log has gone on beyond this fork.
		}
		p = p.line.fork
	}
	if o.commits == 0 {
		return true
	}
	return p.line == o.line && p.commits >= o.commits
}

// database is one promotable resource of a clone.
type database struct {
	w *world
	// clone is the name of the service, and part is the resource.
	clone, part string
	// score is the attribute that has the promotion score. It is "" for a synchronous resource; only those have data.
	score    string
	replicas []*replica
	// needsStandby says that a primary without a standby acknowledges nothing (min_copies).
	needsStandby bool
	// acked is the newest commit that a client was told of.
	acked position
	// timelines counts the promotions. The empty log is on timeline 1, so promotion n begins timeline n+1.
	timelines    uint32
	everPromoted bool
	// misled says that a replica's data, or rgmanager's record of it, may be wrong, so that an administrator may be
	// needed; see datadamage.go.
	misled bool
	// ambush is a fault that has yet to strike: the link of the next standby stalls as it is chosen, and its primary
	// dies then.
	ambush bool
}

// synchronous reports whether the database has data that it replicates. Otherwise it only has promotion scores.
func (d *database) synchronous() bool { return d.score == "" }

// replica is a database on one host.
type replica struct {
	db  *database
	h   *host
	key string // It names the resource in host.parts, which says whether the server is up.
	// log and source are on the disk. source is whom it follows, or nil.
	log    position
	source *replica
	// flushed is how much of the log it has confirmed to a primary. A power loss may take the rest.
	flushed int

	promoted bool
	waitsFor *replica            // It is the synchronous standby, or nil if commits wait for nobody.
	reported []resource.Follower // These are the standbys that the agent has last reported.
	wroteAt  time.Duration       // It is when a primary last sent its log.
	// stalledUntil is when its link carries data again. Until noticedAt, a primary still lists it as a follower.
	stalledUntil, noticedAt time.Duration
	// frozenUntil is when its disk writes again, and fullUntil when it has room for a promotion again. fullSeen says
	// that a check notices the latter.
	frozenUntil, fullUntil time.Duration
	fullSeen               bool
	// hidden is its real log while another one is shown, and foreign says that the other one is of another database.
	hidden  *position
	foreign bool
	// refused says that its last follow has failed, to keep its data.
	refused bool
	// relapsed says that it has promoted itself at relapsedAt, after a demotion. No cluster can prevent that, so only
	// its checks know.
	relapsed   bool
	relapsedAt time.Duration
}

// addDatabase adds a promotable resource, unless it is known.
func (w *world) addDatabase(clone string, n *resource.Node) {
	if slices.ContainsFunc(w.databases, func(d *database) bool { return d.clone == clone && d.part == n.ID() }) {
		return
	}
	d := &database{w: w, clone: clone, part: n.ID(), needsStandby: n.Resource.Value("min_copies") == "2"}
	if !n.Synchronous() {
		d.score = n.ScoreAttribute()
	}
	for _, h := range w.hosts {
		r := &replica{db: d, h: h, key: resource.InstanceName(clone, h.name) + "/" + d.part}
		d.replicas, h.replicas = append(d.replicas, r), append(h.replicas, r)
	}
	w.databases = append(w.databases, d)
}

// replica returns the replica that has a key of host.parts, or nil.
func (h *host) replica(key string) *replica {
	if i := slices.IndexFunc(h.replicas, func(r *replica) bool { return r.key == key }); i >= 0 {
		return h.replicas[i]
	}
	return nil
}

// on returns the replica on a node, or nil.
func (d *database) on(node string) *replica {
	if i := slices.IndexFunc(d.replicas, func(r *replica) bool { return r.h.name == node }); i >= 0 {
		return d.replicas[i]
	}
	return nil
}

// service returns the name of the instance.
func (r *replica) service() string { return resource.InstanceName(r.db.clone, r.h.name) }

// runs reports whether the server does anything now.
func (r *replica) runs() bool {
	return r.h.poweredOn && r.h.parts[r.key] == up && !r.h.w.sim.Frozen(r.h.id)
}

// connected reports whether a standby has a connection to a primary.
func (r *replica) connected(p *replica) bool {
	w := r.h.w
	cut := w.partitioned && w.linksCut && slices.Contains(w.side, r.h.id) != slices.Contains(w.side, p.h.id)
	cut = cut || !r.h.site.reaches(p.h.site, dataTraffic)
	if cut || !r.runs() {
		return false
	}
	follows := !r.promoted && r.source == p
	return follows && p.servesAsPrimary()
}

// servesAsPrimary reports whether the server is promoted and runs.
func (r *replica) servesAsPrimary() bool { return r.promoted && r.runs() }

// streams reports whether a standby receives the log of a primary.
func (r *replica) streams(p *replica) bool {
	return r.connected(p) && r.h.w.sim.Now() >= r.stalledUntil && !r.frozen() && p.log.has(r.log)
}

func (r *replica) frozen() bool { return r.h.w.sim.Now() < r.frozenUntil }

// report converts a log of this replica to the position that an agent reports: its history of timelines, and its end.
func (r *replica) report(log position) *resource.Position {
	var history []resource.Timeline
	for t := log.line; t != nil; t = t.fork.line {
		history = append(history, resource.Timeline{ID: t.id, Begin: uint64(t.fork.commits)})
	}
	history = append(history, resource.Timeline{ID: 1})
	slices.Reverse(history)
	system := strconv.FormatBool(r.foreign) // Any identifier will do that differs for a foreign database.
	return new(resource.NewPosition(system, history, uint64(log.commits)))
}

// replicateData lets the data of all databases move.
func (w *world) replicateData() {
	for _, d := range w.databases {
		if !d.synchronous() {
			continue // Only a synchronous resource has data.
		}
		for _, p := range d.replicas {
			if p.servesAsPrimary() && !p.frozen() {
				p.write()
			}
		}
	}
}

// write adds one commit to the log of a primary. Once per linkDelay, it first sends the log to the standbys. A primary
// that waits for a standby commits only at those times.
func (r *replica) write() {
	if now := r.h.w.sim.Now(); now >= r.wroteAt+linkDelay {
		r.send()
		r.wroteAt = now
		r.log.commits++
	} else if r.waitsFor == nil {
		r.log.commits++
	}
	if r.waitsFor == nil && !r.db.needsStandby {
		r.acknowledge()
	}
}

// send gives the whole log of a primary to its standbys.
func (r *replica) send() {
	for _, s := range r.db.replicas {
		if s.streams(r) {
			s.log, s.hidden = r.log, nil
			if s == r.waitsFor {
				s.flushed = s.log.commits
				r.acknowledge()
			}
		}
	}
}

// acknowledge tells the writer that the whole log of a primary is safe.
func (r *replica) acknowledge() {
	d := r.db
	if !r.log.has(d.acked) {
		d.w.violation("lost commit", "%s acknowledges commits of %s, and lacks earlier ones", r.h.name, d.clone)
	}
	d.acked = r.log
}

// promote makes a running server the primary, whose commits wait for standby, or for nobody if that is nil. On a
// primary it only changes the standby. It reports a violation if there is another primary, or if commits would be
// lost.
func (r *replica) promote(standby *replica) {
	d, w := r.db, r.h.w
	r.waitsFor, r.relapsed = standby, false
	if r.promoted {
		return
	}
	role := w.roleOn(r.h, d.clone)
	exclusive := role == nil || role.instanceNode == 0 // A role that is a clone promotes several instances.
	for _, o := range d.replicas {
		// If an administrator has declared a running host to be off, a second primary is not the fault of the cluster.
		wronglyAcked := o.h.wronglyAckedBoot == o.h.bootCount
		rival := o.promoted && !wronglyAcked
		if rival && exclusive {
			w.violation("two promoted", "%s is promoted on %s and on %s", d.clone, o.h.name, r.h.name)
		}
	}
	if !r.log.has(d.acked) || r.foreign {
		w.violation("lost commit", "%s is promoted on %s, which lacks acknowledged commits", d.clone, r.h.name)
	}
	w.count("promotions")
	w.line(r.h.id, platform.LevelInfo, "%s is promoted on %s", d.clone, r.h.name)
	r.promoted, r.source, d.everPromoted = true, nil, true
	d.timelines++
	line := &timeline{id: d.timelines + 1, fork: r.log, inSplit: w.partitioned}
	r.log = position{line, r.log.commits + 1} // A promotion writes one record itself.
	r.showRole()
}

// demote ends the promotion in order.
func (r *replica) demote() {
	r.relapsed = false
	if r.promoted {
		r.send()
		r.promoted = false
		r.showRole()
	}
}

// follow is the agent's action that makes a standby follow facts.Primary, or nobody. If the standby has commits that
// the primary lacks, follow discards them only if rgmanager asks for a rebuild, or names their timeline as abandoned.
// Otherwise it fails, and keeps the data.
func (r *replica) follow(facts *resource.Instance) (report resource.Report, ok bool) {
	if r.promoted {
		return report, true
	}
	p := r.db.on(facts.Primary)
	r.source = p
	switch {
	case p == nil:
		report.Position = r.report(r.log)
	case !r.connected(p) && r.foreign:
		r.source = nil
	case !r.connected(p):
		return report, true
	case facts.Rebuild:
		r.h.w.count("rebuilds")
		r.log, r.foreign, r.hidden, r.refused, report.Rebuilt = p.log, false, nil, false, true
	// The standby has data that the primary lacks, and rgmanager has not allowed it to discard them.
	case r.foreign, !p.log.has(r.log) && !slices.Contains(facts.Abandoned, r.report(r.log).Timeline()):
		r.source, r.refused = nil, true
		return report, false
	case !p.log.has(r.log):
		r.h.w.count("rewinds")
		for !p.log.has(r.log) { // Every log has the empty one, so this ends before line is nil.
			r.log = r.log.line.fork
		}
	}
	return report, true
}

// safePosition returns the position that a primary reports: that of its synchronous standby, or its own if it has
// none. It returns nil while the standby has not reached the primary's timeline.
func (r *replica) safePosition(standby *replica) *resource.Position {
	switch {
	case standby == nil:
		return r.report(r.log)
	case !standby.foreign && standby.log.line == r.log.line:
		return r.report(standby.log)
	}
	return nil
}

// followers returns the standbys that a primary believes to be streaming, sorted by node.
func (r *replica) followers() (all []resource.Follower) {
	for _, s := range r.db.replicas {
		stallUnnoticed := s.connected(r) && r.h.w.sim.Now() < s.noticedAt
		if s.streams(r) || stallUnnoticed {
			all = append(all, resource.Follower{Node: s.h.name})
		}
	}
	slices.SortFunc(all, func(a, b resource.Follower) int { return strings.Compare(a.Node, b.Node) })
	return all
}

// showRole updates the true state of the role on this host: its <promote> is up while any resource of the instance is
// promoted. That way, all rules about services apply to roles, too.
func (r *replica) showRole() {
	h, clone := r.h, r.db.clone
	role := h.w.roleOn(h, clone)
	if role == nil {
		return
	}
	key := role.name + "/promote:" + strings.TrimPrefix(clone, "service:")
	if slices.ContainsFunc(h.replicas, func(o *replica) bool { return o.db.clone == clone && o.promoted }) {
		h.set(key, up)
		return
	}
	h.set(key, down)
	role.forgetIfStopped(h)
}

// roleOn returns the service that may promote a host's instance of a clone, or nil.
func (w *world) roleOn(h *host, clone string) *service {
	for _, s := range w.services {
		if slices.Contains(s.Promotes, clone) && s.canExistOn(h.id) {
			return s
		}
	}
	return nil
}

// noteSplit decides whether a split of the cluster's network also cuts the replication.
func (w *world) noteSplit(side []cluster.NodeID) {
	if len(w.databases) > 0 {
		w.replicateData()
		const cutPercent = 70
		w.side, w.linksCut = side, w.chance(cutPercent)
	}
}
