package executor

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// link is this process's connection to the group of all rgmanagers. It holds the local replica of the state,
// and what corosync and fenced have reported about the other nodes.
//
//   - st changes only by a message in the agreed order, or is replaced as a whole by a snapshot. Code that waits for
//     an agent must therefore look a Record up again afterwards.
//   - A message with a subject (see subject) is on its way at most once. So a caller may ask for it in every step
//     until the state shows its effect, and needs no flag of its own.
//   - Each ID in waitingClients gets exactly one Reply, also if its request is dropped or the state is replaced.
type link struct {
	outbox // It has the time of the present step, and do adds an action for the daemon.
	st     *state.State
	rep    *cluster.Replica // It keeps st equal to the states of the other members.
	clock  cluster.Clock
	engine engineView // It is what corosync has last reported.
	group  groupState
	// inFlight holds the subjects of the messages that have not come back yet.
	inFlight map[string]bool
	// waitingClients holds the IDs of the clients that wait for a reply.
	waitingClients map[uint64]bool
	// safeNodes holds the last report of fenced for each node that is off.
	safeNodes map[cluster.NodeID]NodeSafe
	// offProofs holds fenced's proofs for the nodes that are off although corosync still counts them as members.
	offProofs map[cluster.NodeID]MemberProvenOff
	// receipts has the times at which this process received the decisions of the history.
	receipts receiptTimes
}

func newLink(opt Options) link {
	return link{
		outbox:         outbox{opt: opt, self: opt.Self},
		st:             state.New(opt.Newest),
		group:          groupState{ignored: map[cluster.Member]bool{}},
		inFlight:       map[string]bool{},
		waitingClients: map[uint64]bool{},
		safeNodes:      map[cluster.NodeID]NodeSafe{},
		offProofs:      map[cluster.NodeID]MemberProvenOff{},
		receipts:       receiptTimes{first: 1},
	}
}

// groupState tracks how this node's replica of the state relates to the others.
type groupState struct {
	knowsServices bool                    // the state knows where a service runs
	quorum        cluster.Quorum          // as the replica was last told
	agreed        cluster.Agreement       // the protocol version that the members have agreed on
	refused       error                   // why this process cannot work with the group
	differed      int                     // how often the state had to be repaired
	compareAt     time.Time               // when to compare the states next
	ignored       map[cluster.Member]bool // the processes whose version was logged as unknown
}

// current reports whether the local state is that of the cluster, as far as this node knows. It is not while a
// snapshot is on its way, or between two rings.
func (lk *link) current() bool {
	return lk.rep.Current() && !lk.engine.view.Transitional && lk.group.refused == nil
}

// Outside reports whether the other rgmanagers use a protocol version that this one does not know.
func (lk *link) Outside() bool { return lk.group.agreed.Outside }

// passQuorumToReplica reports quorum to the replica, but only once the state knows something.
// With two_node, a node that boots alone is quorate at once. Its empty state must
// not win against the state of a node that has been working.
func (lk *link) passQuorumToReplica() {
	// Ring 0 means that corosync has not reported quorum yet.
	if lk.group.quorum == lk.engine.quorum || lk.engine.quorum.Ring.Seq == 0 {
		return // There is nothing new to report.
	}
	if !lk.rep.Current() {
		return
	}
	if !lk.group.knowsServices {
		allNodesKnown := len(lk.st.Records) > 0 && len(lk.st.UnknownNodes()) == 0
		located := func(r *state.Record) bool { return r.LocationKnown }
		lk.group.knowsServices = allNodesKnown || slices.ContainsFunc(lk.st.OrderedRecords(), located)
		if !lk.group.knowsServices {
			return
		}
	}
	lk.group.quorum = lk.engine.quorum
	if _, err := lk.rep.Step(lk.engine.quorum); err != nil {
		lk.log(platform.LevelErr, "", "%v", err)
	}
}

// logBadMessage logs a message that could not be decoded. Another version is logged once for each sender.
func (lk *link) logBadMessage(from cluster.Member, err error) {
	if !errors.Is(err, state.ErrVersion) {
		lk.log(platform.LevelErr, "", "%v", err)
		return
	}
	if lk.group.ignored[from] {
		return
	}
	lk.group.ignored[from] = true
	lk.logNode(from.Node, platform.LevelErr, "", fmt.Sprintf(
		"Ignoring rgmanager on %s: %v; install the same haobox release on all nodes", lk.st.NodeName(from.Node), err))
}

// broadcast sends a message to all members, unless one with the same subject is still on its way.
func (lk *link) broadcast(m state.Message) {
	if key := subject(m); key != "" {
		if lk.inFlight[key] {
			return
		}
		lk.inFlight[key] = true
	}
	lk.do(Send{Payload: lk.rep.Command(m.Encode(lk.stamp()))})
}

// These are the subjects that other files look up in link.inFlight.
const subjectView, subjectHeartbeat = "view", "heartbeat"

// subject returns the key in link.inFlight of a message that is sent one at a time, and "" for all others.
func subject(m state.Message) string {
	switch m := m.(type) {
	case state.ViewMsg:
		return subjectView
	case state.JoinMsg:
		return "join"
	case state.ConfigMsg:
		return "config"
	case state.ConfigLoadedMsg:
		return "config loaded"
	case state.SafeMsg:
		return fmt.Sprint("safe ", m.Node)
	case state.LeavingMsg:
		return "leaving"
	case state.RetryMsg:
		return "retry"
	case state.PingMsg:
		return "ping"
	case state.HeartbeatMsg:
		return subjectHeartbeat
	case state.PairMsg:
		return fmt.Sprint("pair ", m.Op, m.Pair.Service)
	case state.PositionMsg:
		return "position " + m.Service
	case state.Readiness:
		return "readiness"
	case state.HealthCheckMsg:
		return "health check " + m.Service
	case state.HealthMsg:
		return fmt.Sprint("health ", m.Stall, " ", m.Service)
	case state.RequestMsg:
		if m.ID != 0 {
			return "" // Each request of a client is sent.
		}
		// The core makes these requests by itself, and repeats them until the state shows their effect.
		if m.Request == (state.EndMaintenance{}) {
			return "end of maintenance"
		}
		if q, ok := m.Request.(state.SetAttribute); ok && q.Delete {
			return "delete " + q.SettingName()
		}
	case state.SuccessorMsg:
		if len(m) == 0 {
			return ""
		}
		// An owner's appointments and revocations are never mixed with other changes, so the first item decides.
		if m[0].Op == state.OpAppoint || m[0].Op == state.OpRevoke {
			return "appointments"
		}
	}
	return ""
}

// me returns this node as the state knows it, or nil if the state does not know this process.
func (lk *link) me() *state.Node {
	n := lk.st.Node(lk.self.Node)
	if n == nil || n.Instance != lk.self.Instance {
		return nil
	}
	return n
}

// hasJoined reports whether the state counts this process as joined.
func (lk *link) hasJoined() bool {
	me := lk.me()
	return me != nil && me.Joined
}

// stamp returns the protocol version and the time that each message carries.
func (lk *link) stamp() state.Stamp {
	return state.Stamp{Version: lk.st.Version, At: lk.clock.Stamp().Unix()}
}

// compareSoon brings the next comparison of the states forward. It is called when the state may have changed, because
// only then can a fault make the replicas differ.
func (lk *link) compareSoon() {
	if at := lk.now.Add(compareAfter); at.Before(lk.group.compareAt) {
		lk.group.compareAt = at
	}
}

// compareStates makes the members compare the checksums of their states if that is due.
func (lk *link) compareStates() {
	if lk.now.Before(lk.group.compareAt) {
		return
	}
	lk.group.compareAt = lk.now.Add(compareEvery)
	if b := lk.rep.Compare(); b != nil {
		lk.do(Send{Payload: b})
	}
}

// owns reports whether this process owns a service. r may be nil.
func (lk *link) owns(r *state.Record) bool {
	return r != nil && r.OwnedBy(lk.self)
}

// IsOwnerOrSuccessor reports whether other nodes must assume that a service runs on this one. A successor may start a
// service as soon as its owner is proven off.
func (lk *link) IsOwnerOrSuccessor() bool {
	return lk.current() && lk.st.IsOwnerOrSuccessor(lk.self.Node)
}

// The members compare their states compareAfter after a change, and otherwise every compareEvery. Our choice: a
// difference is a fault of the program, and seldom; comparing costs a message per member.
const (
	compareAfter = 10 * time.Second
	compareEvery = 5 * time.Minute
)
