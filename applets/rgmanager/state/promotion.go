package state

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// A clone runs an instance on each of several nodes. A role is a service with <promote>: its start promotes the
// instance on its node, and its stop demotes that instance. A role is an ordinary service with at most one owner,
// which is why there are never two primaries. This file decides on which nodes a role may start.
//
// For a synchronous resource (a replicated database), the pair names the last primary and its synchronous standby; see
// pair.go. For other resources, the agent gives each instance a promotion score in a node attribute. In a switchover,
// a running primary hands over to a standby, and in a failover it is gone. Except in Role, r is the record of the
// role.

// infinity is the score that OCF agents write as INFINITY (Pacemaker Explained, "Scores").
const infinity = 1000000

// noScore is the result of scoreOf for a node that is not promotable.
const noScore = -1

// withoutSwitchover is an argument of promotionScore. It asks about a promotion at this moment.
const withoutSwitchover = false

// rescoredRetry is how many seconds a role waits after a failed attempt during which a score has risen. Our choice: it
// is the shortest possible pause, and keeps agents that pass the role back and forth from spinning.
const rescoredRetry = 1

// Promotion decides which instances are promotable. For a synchronous resource, that is an instance which has every
// acknowledged commit. For an OCF agent, it is an instance with a promotion score that is not negative. Only an
// administrator's Promote overrides this.
type Promotion struct {
	*Journal
	attributes *Attributes
	pairs      *Pairs
}

// Promote makes a node promotable on a person's word, and starts the service there. The result is api.ResultNo if that
// needs AcceptLoss.
type Promote struct {
	Service string         `cbor:"1,keyasint,omitempty"`
	Node    cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// AcceptLoss allows it for a node that may lack acknowledged data.
	AcceptLoss bool `cbor:"3,keyasint,omitempty"`
	// RequestedBy is the name of that person, or "".
	RequestedBy string `cbor:"4,keyasint,omitempty"`
}

func (Promote) String() string { return "promote" }

// Subject implements ServiceRequest.
func (q Promote) Subject() (string, cluster.NodeID) { return q.Service, q.Node }

// promotionScore returns the promotion score of a node, and whether the node must not be promoted. With switchover,
// the running primary can wait for the node to catch up, so a standby that only follows is promotable too. A service
// without <promote> has the score 0 everywhere.
func (pr *Promotion) promotionScore(r *Record, id cluster.NodeID, switchover bool) (score int64, notPromotable bool) {
	moving := switchover && r.State == api.ServiceStarted && id != r.Owner
	for _, role := range pr.PolicyOf(r).Roles {
		switch {
		case role.Synchronous && moving:
			notPromotable = notPromotable || !pr.mayBecomePrimary(r, id)
		case role.Synchronous:
			notPromotable = notPromotable || !pr.pairs.hasAllData(r, id)
		}
		for _, name := range role.Scores {
			text, _ := pr.attributes.Value(id, name) // A missing attribute is "", which fails to parse.
			n, err := strconv.ParseInt(text, 10, 32)
			if strings.TrimPrefix(text, "+") == "INFINITY" {
				n, err = infinity, nil
			}
			score += n
			unscored := err != nil || n < 0
			if unscored && r.Forced != id { // A node that an administrator has chosen needs no score.
				notPromotable = true
			}
		}
	}
	return score, notPromotable
}

// mayBecomePrimary reports whether a running primary may begin a switchover to a node. It refuses a node whose last
// check says that its promotion would fail. A failover tries the synchronous standby even then, because there is
// nothing to lose.
func (pr *Promotion) mayBecomePrimary(r *Record, id cluster.NodeID) bool {
	if pr.pairs.unfit(r, id) {
		return false
	}
	return pr.pairs.hasAllData(r, id) || slices.Contains(pr.pairs.syncCandidates(r, r.Followers), id)
}

// Promotable reports whether the instances on a node may be promoted for a service now.
func (pr *Promotion) Promotable(r *Record, id cluster.NodeID) bool {
	_, notPromotable := pr.promotionScore(r, id, withoutSwitchover)
	return !notPromotable
}

// scoreOf returns the promotion score of a node, or noScore if it is not promotable.
func (pr *Promotion) scoreOf(r *Record, id cluster.NodeID) int64 {
	score, notPromotable := pr.promotionScore(r, id, withoutSwitchover)
	if notPromotable {
		return noScore
	}
	return score
}

// noteRise notes that the score of a node has risen after the present start attempt has tried that node. The role is
// then retried sooner. The agent pgsqlms needs this: it fails a promotion on purpose, and raises the score of the
// instance that should be promoted instead. The owner's score is ignored, because its own promotion and demotion
// change it.
func (pr *Promotion) noteRise(r *Record, id cluster.NodeID, before int64) {
	leftBehind := id != r.Owner && slices.Contains(r.Tried, id)
	if leftBehind && pr.scoreOf(r, id) > before {
		r.NoteRescored()
	}
}

// forcePromotion makes the node of a Promote request promotable, and records it as the primary of the pair. If the
// node may lack acknowledged data and the request does not accept a loss, it changes nothing and returns false.
func (pr *Promotion) forcePromotion(r *Record, q Promote) bool {
	// clone is "" unless the role promotes a synchronous resource. The 0 in the calls of log means all nodes.
	clone, name := pr.PolicyOf(r).Synchronous(), pr.NodeName(q.Node)
	pair, who := pr.Settings.Pair(clone), cmp.Or(q.RequestedBy, "somebody")
	switch complete := pr.pairs.hasCompleteData(r, name); {
	case complete && pair.Primary == "":
		pr.log(0, platform.LevelNotice, r, "%s names %s as the first primary of %s", who, name, r.Name)
	case complete:
		pr.log(0, platform.LevelNotice, r,
			"%s promotes %s on %s, which has all the data that the other instances have", who, r.Name, name)
	case !q.AcceptLoss:
		return false
	default:
		pr.log(0, platform.LevelAlert, r, "%s promotes %s on %s, and accepts that acknowledged data may be lost",
			who, r.Name, name)
		if clone != "" {
			pair = pr.pairs.acceptLoss(r, name)
			pr.pairs.setLastKnown(clone, resource.Position{})
		}
	}
	r.ForcePromotion(q.Node)
	if clone != "" {
		pr.pairs.mergePair(pair.Next(pr.now, name, ""))
	}
	return true
}

// lacksPromotable reports whether a role that has found no node should be shown as waiting for a promotable instance.
// That is so if the scheduler has refused some node as not promotable, and has refused the promotable nodes, if any,
// only because their instances are down.
func (pr *Promotion) lacksPromotable(r *Record, all []scheduler.Candidate) bool {
	refusedForData := func(c scheduler.Candidate) bool { return c.Verdict == scheduler.NotPromotable }
	refusedOtherwise := func(c scheduler.Candidate) bool {
		if !pr.Node(c.Node).Alive() || !pr.Promotable(r, c.Node) {
			return false
		}
		// The instance is down if the condition that is false on the node names a clone that this role promotes.
		instanceDown := pr.PolicyOf(r).promotes(pr.conditionOf(r.Name, c))
		return !instanceDown
	}
	return slices.ContainsFunc(all, refusedForData) && !slices.ContainsFunc(all, refusedOtherwise)
}

// waitForPromotable says which node a service waits for, because no started instance is promotable.
func (pr *Promotion) waitForPromotable(r *Record) api.Wait {
	w := api.Wait{For: api.WaitForPromotable}
	clone := pr.PolicyOf(r).Synchronous()
	pair := pr.Settings.Pair(clone)
	switch primary := pr.NodeNamed(pair.Primary); {
	case clone == "":
		w.Text = "waiting for the agent to give a running instance a promotion score"
	case pair.Primary == "":
		w.Text = "waiting for an administrator to choose the first primary"
	// The last primary is back, but its data are in doubt. Alive is false for a node that is nil.
	case primary.Alive() && !pr.pairs.hasAllData(r, primary.ID):
		return pr.pairs.checkPrimary(r, primary.ID)
	default:
		// Either some node is proven to have all commits and only its instance is missing, or that proof is.
		node, missing := pr.pairs.Successor(r)
		if missing != (api.Wait{}) {
			return missing
		}
		return pr.pairs.waitForInstance(r, node, "which has the newest data")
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
		x.Instances = append(x.Instances, role.Of)
	}
	for _, n := range s.Nodes {
		down := func(clone string) bool {
			return !s.Constraints.holds(resource.Condition{Service: clone}, n.ID, countOnlyUp, assumptions{}, nil)
		}
		if !n.Alive() || n.ID == r.Owner {
			continue
		}
		if s.Promotion.Promotable(r, n.ID) && !slices.ContainsFunc(x.Instances, down) {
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
			x.Followers, x.AwaitsFencing = slices.Clone(r.Followers), s.Pairs.unfencedStandby(r)
		}
		x.Data = s.Promotion.instanceData(r)
		if last := s.Settings.LastKnown(pair.Service); !last.Empty() {
			x.LastKnown = last.String()
		}
	}
	return x
}

// instanceData describes the data that each instance of the synchronous clone holds, and its health.
func (pr *Promotion) instanceData(r *Record) (all []api.InstanceData) {
	for _, x := range pr.pairs.instancesOf(r) {
		node := pr.NodeName(pr.PolicyOf(x).InstanceOn)
		d := api.InstanceData{Node: node, Remote: pr.pairs.isRemote(r, node)}
		if pr.pairs.reachable(x) {
			d.Health, d.Stale = x.Health, pr.pairs.stale(pr.PolicyOf(x).InstanceOf, x.Owner)
		}
		if p := pr.pairs.positionOn(r, node); p != nil {
			d.Holds, d.Complete = pr.pairs.describe(r, *p), !p.Empty() && pr.pairs.hasCompleteData(r, node)
		}
		all = append(all, d)
	}
	return all
}

// Role says whether an instance is promoted. Here r is the record of that instance. The result is "" unless it is
// started, and belongs to a clone that some role promotes.
func (pr *Promotion) Role(r *Record) string {
	promoters := pr.Promoters(pr.PolicyOf(r).InstanceOf)
	switch {
	case len(promoters) == 0 || r.State != api.ServiceStarted:
		return ""
	case slices.ContainsFunc(promoters, func(x *Record) bool { return x.Owner == r.Owner && isUp(x.State) }):
		return api.RolePromoted
	}
	return api.RoleUnpromoted
}
