package state

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/scheduler"
	"github.com/haobox/haobox/platform"
)

// The promoted role is an ordinary service, so it never runs twice. This file says which copies may be promoted.

// infinity is the score that OCF agents write as INFINITY (Pacemaker Explained, "Scores").
const infinity = 1000000

// rescoredRetry is how many seconds a role waits after a failed attempt during which a score has risen. Ours: the
// shortest pause there is, so that agents which pass the role back and forth do not spin.
const rescoredRetry = 1

// Promote makes a node eligible on a person's word, and starts the service there. The result is api.ResultNo if that
// needs AcceptLoss.
type Promote struct {
	Service string
	Node    cluster.NodeID
	// AcceptLoss allows it for a node that may lack acknowledged data.
	AcceptLoss bool
	// RequestedBy is the name of that person, or "".
	RequestedBy string
}

func (Promote) String() string { return "promote" }

// Subject implements ServiceRequest.
func (q Promote) Subject() (string, cluster.NodeID) { return q.Service, q.Node }

// eligibility returns the promotion score of a node, and whether the node must not be promoted. switchover is as
// in outlook. A service without <promote> has the score 0 everywhere.
func (s *State) eligibility(r *Record, id cluster.NodeID, switchover bool) (score int64, ineligible bool) {
	for _, role := range s.PolicyOf(r).Roles {
		switch {
		case role.Synchronous && switchover && r.State == api.ServiceStarted && id != r.Owner:
			ineligible = ineligible || !s.mayBecomePrimary(r, id)
		case role.Synchronous:
			ineligible = ineligible || !s.hasAllData(r, id)
		}
		for _, name := range role.Scores {
			text, _ := s.Attribute(id, name)
			n, err := strconv.ParseInt(text, 10, 32)
			if strings.TrimPrefix(text, "+") == "INFINITY" {
				n, err = infinity, nil
			}
			score += n
			ineligible = ineligible || (err != nil || n < 0) && r.forced != id
		}
	}
	return score, ineligible
}

// mayBecomePrimary reports whether a running primary may begin a switchover to a node. In a failover the synchronous
// standby is tried whatever its checks say, because there is nothing to lose.
func (s *State) mayBecomePrimary(r *Record, id cluster.NodeID) bool {
	return !s.unfit(r, id) && (s.hasAllData(r, id) || slices.Contains(s.syncCandidates(r, r.Followers), id))
}

// ignoringData returns a scheduler.Service.Standing that refuses no node for its data or its promotion score.
func ignoringData(
	standing func(cluster.NodeID, []scheduler.Placement) scheduler.Standing,
) func(cluster.NodeID, []scheduler.Placement) scheduler.Standing {
	return func(id cluster.NodeID, earlier []scheduler.Placement) scheduler.Standing {
		x := standing(id, earlier)
		x.Ineligible = false
		return x
	}
}

// Eligible reports whether the copies on a node may be promoted for a service now.
func (s *State) Eligible(r *Record, id cluster.NodeID) bool {
	_, ineligible := s.eligibility(r, id, false)
	return !ineligible
}

// scoreOf returns the promotion score of a node, or -1 if it is not eligible.
func (s *State) scoreOf(r *Record, id cluster.NodeID) int64 {
	score, ineligible := s.eligibility(r, id, false)
	if ineligible {
		return -1
	}
	return score
}

// noteRise remembers that a node which the attempt has left behind has got a higher score: pgsqlms fails a promotion
// on purpose, and raises the score of the copy that should have it. The owner's score is no news, because its own
// promotion and demotion change it.
func (s *State) noteRise(r *Record, id cluster.NodeID, before int64) {
	if id != r.Owner && slices.Contains(r.Tried, id) && s.scoreOf(r, id) > before {
		r.rescored = true
	}
}

// followScore ends a running role whose own score is gone, or has fallen below that of another copy. A score that
// rises elsewhere moves nothing.
func (s *State) followScore(r *Record, before int64) {
	now := s.scoreOf(r, r.Owner)
	if now >= before || !s.movable(r) {
		return
	}
	next, why := cluster.NodeID(0), "its agent has taken back the promotion score of "+s.NodeName(r.Owner)
	if now >= 0 {
		next = s.Place(r, 0).Node
		if score, _ := s.eligibility(r, next, false); score <= now {
			return
		}
		why = "the promotion score of " + s.NodeName(r.Owner) + " has fallen below that of " + s.NodeName(next)
	}
	s.addDecision(Decision{Service: r.Name, From: r.State, To: api.ServiceStopping, Node: next, Why: why})
	r.resetAttempt()
	r.Target, r.origin = next, r.Owner
	s.stop(r, AfterStopRelocate, api.ServiceStopping)
}

// servePromote overrides eligibility, and nothing else.
func (s *State) servePromote(r *Record, from requester, q Promote) (api.Result, bool) {
	p := s.PolicyOf(r)
	switch {
	case len(p.Roles) == 0:
		return api.ResultInvalid, true
	case r.Owner == q.Node && r.Owner != 0:
		return api.ResultOK, true
	case r.Owner != 0:
		return api.ResultAlreadyRunning, true
	case r.State == api.ServiceFailed || r.StopFailedOn != 0:
		return api.ResultFail, true
	case s.Locked:
		return api.ResultAgain, true
	case s.MayRunUnseen(r):
		return api.ResultFencePending, true
	case !s.usable(s.Node(q.Node)):
		return api.ResultNoNode, true
	}
	r.resetAttempt()
	service := s.configured(r, outlook{})
	service.Standing = ignoringData(service.Standing)
	placement := scheduler.Place(s.schedulerNodes(), service, s.running())
	if !s.DependencyMet(r) || placement.Refusal(q.Node) != scheduler.Fits {
		return api.ResultDepend, true
	}
	if !s.Eligible(r, q.Node) && !s.force(r, q) {
		return api.ResultNo, true
	}
	s.recordSetting(SettingDisabled, r.Name, false)
	r.serving = pendingRequest{from, q}
	s.start(r, q.Node, "a person has named that node", nil)
	return 0, false
}

// force makes a node eligible if the request is enough for that, and reports whether it was.
func (s *State) force(r *Record, q Promote) bool {
	family, name := s.PolicyOf(r).Synchronous(), s.NodeName(q.Node)
	pair, who := s.Settings.Pair(family), cmp.Or(q.RequestedBy, "somebody")
	switch complete := s.complete(r, name); {
	case complete && pair.Primary == "":
		s.log(0, platform.LevelNotice, r, "%s names %s as the first primary of %s", who, name, r.Name)
	case complete:
		s.log(0, platform.LevelNotice, r, "%s promotes %s on %s, which holds all that the other copies hold",
			who, r.Name, name)
	case !q.AcceptLoss:
		return false
	default:
		s.log(0, platform.LevelAlert, r, "%s promotes %s on %s, and accepts that acknowledged data may be lost",
			who, r.Name, name)
		if family != "" {
			pair = s.acceptLoss(r, name)
			s.setLastKnown(family, resource.Position{})
		}
	}
	r.forced = q.Node
	if family != "" {
		s.mergePair(pair.Next(s.now, name, ""))
	}
	return true
}

// lacksEligible reports whether a service would have a node if its copy there were eligible, and no eligible node is
// kept from it by something else.
func (s *State) lacksEligible(r *Record, all []scheduler.Candidate) bool {
	return slices.ContainsFunc(all, func(c scheduler.Candidate) bool { return c.Verdict == scheduler.NotEligible }) &&
		!slices.ContainsFunc(all, func(c scheduler.Candidate) bool {
			return s.Node(c.Node).Alive() && s.Eligible(r, c.Node) && !slices.ContainsFunc(s.PolicyOf(r).Roles,
				func(x Role) bool { return s.conditionOf(r.Name, c) == x.Of })
		})
}

// waitForEligible says which node a service waits for, because no started copy is eligible.
func (s *State) waitForEligible(r *Record) api.Wait {
	w := api.Wait{For: api.WaitForEligible}
	family := s.PolicyOf(r).Synchronous()
	pair := s.Settings.Pair(family)
	switch primary := s.NodeNamed(pair.Primary); {
	case family == "":
		w.Text = "waits until the agent gives a started copy a promotion score"
	case pair.Primary == "":
		w.Text = "waits until a person names the first primary"
	case primary.Alive() && !s.hasAllData(r, primary.ID):
		return s.doubtPrimary(r, primary.ID)
	default:
		return waitForCopy(pair.Primary, "which was promoted last and may alone have the newest data")
	}
	return w
}

// Replication returns what people are shown of the data below a service, or nil if it has no <promote>.
func (s *State) Replication(r *Record) *api.Replication {
	p := s.PolicyOf(r)
	if len(p.Roles) == 0 {
		return nil
	}
	x := &api.Replication{Eligible: []string{}, Synchronous: p.Synchronous() != ""}
	for _, role := range p.Roles {
		x.Copies = append(x.Copies, role.Of)
	}
	for _, n := range s.Nodes {
		down := func(family string) bool {
			return !s.holds(condition{Condition: resource.Condition{Service: family}}, n.ID, false, outlook{}, nil)
		}
		if n.Alive() && n.ID != r.Owner && s.Eligible(r, n.ID) && !slices.ContainsFunc(x.Copies, down) {
			x.Eligible = append(x.Eligible, n.Name)
		}
	}
	if x.Synchronous {
		pair := s.Settings.Pair(p.Synchronous())
		x.Primary = pair.Primary
		if slices.Contains(x.Eligible, pair.SyncStandby) {
			x.SyncStandby = pair.SyncStandby
		}
		if r.State == api.ServiceStarted {
			x.Followers = slices.Clone(r.Followers)
		}
		x.Data = s.copyData(r)
		if last := s.Settings.LastKnown(pair.Service); !last.Empty() {
			x.LastKnown = last.String()
		}
	}
	return x
}

// copyData returns api.Replication.Data.
func (s *State) copyData(r *Record) (all []api.CopyData) {
	for _, x := range s.copiesOf(r) {
		node := s.NodeName(s.PolicyOf(x).CopyOn)
		d := api.CopyData{Node: node, Remote: s.isRemote(r, node)}
		if s.reachable(x) {
			d.Health, d.Stale = x.Health, s.stale(s.PolicyOf(x).CopyOf, x.Owner)
		}
		if p := s.positionOn(r, node); p != nil {
			d.Holds, d.Complete = s.describe(r, *p), !p.Empty() && s.complete(r, node)
		}
		all = append(all, d)
	}
	return all
}

// Role returns api.Service.Role of a service.
func (s *State) Role(r *Record) string {
	promoters := s.Promoters(s.PolicyOf(r).CopyOf)
	switch {
	case len(promoters) == 0 || r.State != api.ServiceStarted:
		return ""
	case slices.ContainsFunc(promoters, func(x *Record) bool { return x.Owner == r.Owner && isUp(x.State) }):
		return api.RolePromoted
	}
	return api.RoleUnpromoted
}
