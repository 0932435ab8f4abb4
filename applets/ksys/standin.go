// This file is for a node that has the resource group, but is not the group leader. It normally gives the group up, so
// that PowerHA moves it to the leader. But an administrator may have stopped PowerHA there, or moved the group away.
// That stops the leader's daemon, and RSCT elects no other leader. Giving the group up would then leave it in ERROR,
// and the site without KSYS. So this node stands in: it keeps the group, and starts and watches the leader's daemon
// through cl_rsh, until the leader can take the group or this node becomes the leader.

package ksys

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// noneLoaded is Counter.Loaded while no leader's daemon is known to have loaded the configuration.
const noneLoaded = "-"

// leaderNeed is what a leader on another node needs of this one.
type leaderNeed int

const (
	// needUnknown means that the leader does not answer, or does not confirm that it leads a domain with quorum.
	needUnknown leaderNeed = iota
	// needGroup means that this node has no business with the leader's daemon: the group belongs there.
	needGroup
	needStandIn
)

// askLeader finds out what s.leader, which is another node, needs. With needStandIn, it also returns its daemon.
func (s *Script) askLeader(ctx context.Context) (leaderNeed, Daemon) {
	states, known := s.groupStates(ctx)
	awayFromLeader := func(g GroupState) bool {
		return (g.State == "ONLINE" || g.State == "ACQUIRING") && !SameHost(g.Node, s.leader.Name)
	}
	switch {
	case !known:
		return needUnknown, Daemon{}
	case !slices.ContainsFunc(states, awayFromLeader): // The caller is not PowerHA.
		return needGroup, Daemon{}
	}
	there := s.Commands.On(s.leader.Name)
	// A leader that doubts its role has stopped its daemon on purpose.
	itself := Identity{Names: []string{s.leader.Name}}
	if there.Leader(ctx, s.limit(lookupLimit), itself).Where != LeaderLocal {
		return needUnknown, Daemon{}
	}
	d := there.Daemon(ctx, s.limit(lookupLimit))
	// Without an answer, the output names no state.
	manager, _ := there.Run(ctx, s.limit(lookupLimit), "lssrc", "-ls", "clstrmgrES")
	switch {
	case d.State == DaemonUnknown:
		return needUnknown, d
	// A leader without a daemon has probably just released the group, and PowerHA need not offer it there again.
	case d.State != DaemonActive, takesNoGroups(manager.Stdout):
		return needStandIn, d
	case ClusterManagerState(manager.Stdout) == "":
		return needUnknown, d
	}
	return needGroup, d
}

// takesNoGroups reads the long status of a node's cluster manager. It does not matter which node is forced down,
// because standing in does no harm.
func takesNoGroups(status string) bool {
	stopped := slices.Contains([]string{"ST_INIT", "NOT_CONFIGURED", "ST_JOINING"}, ClusterManagerState(status))
	return stopped || len(ForcedDown(status)) > 0
}

// daemonNode runs commands on the node whose daemon the script looks after.
func (s *Script) daemonNode() Commands { return s.Commands.On(s.standsInFor) }

// checkOtherLeader ends a call of the monitor on a node that is not the leader.
func (m *monitor) checkOtherLeader(ctx context.Context) ending {
	need, d := needGroup, Daemon{}
	if !m.reportOnly {
		need, d = m.askLeader(ctx)
	}
	stoodIn := m.state.Loaded == ShortName(m.leader.Name)
	switch {
	case need == needUnknown && stoodIn: // Nothing shows that the leader would take the group by now.
		m.crit("the group leader " + m.leader.Name + " cannot be asked through cl_rsh, so nothing watches its daemon")
		return m.finish(ExitOK, "WARN", "leader-answer=unknown")
	case need != needStandIn:
		m.state.Loaded = noneLoaded
		return m.finish(LongrunNotLeader, "FAIL", "")
	}
	m.standsInFor = m.leader.Name
	m.linePrefix = func() string {
		return fmt.Sprintf("node=%s leader=%s leader-vmr=%s", m.Node(), m.leader, d.State)
	}
	if d.State != DaemonActive {
		return m.daemonFailed(ctx, d, LongrunNotActive)
	}
	return m.checkActive(ctx, d)
}

// checkActive ends a call of the monitor that has found the leader's daemon active. If the leadership has moved and
// the group has not, no start script has restarted that daemon. But only a restart makes it load the configuration
// and resume a recovery.
func (m *monitor) checkActive(ctx context.Context, d Daemon) ending {
	loaded, leader := m.state.Loaded, ShortName(m.leader.Name)
	if loaded == "" || m.reportOnly {
		m.state.Loaded = leader
	}
	if m.state.Loaded == leader || m.groupOffline(ctx) {
		return m.probe(ctx, d)
	}
	const noWait = 0
	if err := m.lock(ctx, noWait); err != nil && !errors.Is(err, errStateDir) {
		return m.finish(ExitOK, "WARN", "restart=postponed lock=held")
	}
	// Without a record of the restart, each call would repeat it.
	m.state.Loaded = leader
	if m.save() != nil {
		m.state.Loaded = loaded
		m.crit("the monitor cannot record a restart, so " + DaemonName + " on the new group leader " + leader +
			" has an old configuration; run startksys there")
		return m.probe(ctx, d)
	}
	m.inform("restarting " + DaemonName + " on " + leader + ", which has become the group leader")
	m.interrupted = func() error {
		if m.timeLeft() <= 0 {
			return errStuck
		}
		return nil
	}
	const respawns = 0
	after, err := m.stopDaemon(ctx, d, respawns)
	if err != nil { // The next call goes on from whatever state the daemon is in.
		m.state.Loaded = loaded
		return m.finish(ExitOK, "WARN", "restart=stopping")
	}
	if after.State != DaemonActive {
		m.logError(m.daemonNode().StartDaemon(ctx, m.limit(RequestLimit)))
	}
	return m.finish(ExitOK, "WARN", "restart=new-leader")
}
