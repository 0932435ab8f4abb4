// This file has the checks of the cluster that a roll makes between its steps. A roll updates one node at a time. It
// must not take the next node out while the cluster is weakened, so each step waits until one of these checks passes.
// "Standby" has two meanings here: a node on standby gets no services, and the standby of a database is its replica.
// A service is "excused" if the roll is known to stop it while the current node is drained.

package roll

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// maxLag is how many bytes a standby may lack and still count as having caught up. It is one segment of PostgreSQL's
// log: under load a standby is never quite level.
const maxLag = 16 << 20

// fatal is an error that ends a wait at once.
type fatal struct{ error }

func (f fatal) Unwrap() error { return f.error }

// snapshot is the cluster at one moment. Each of its checks returns nil, or says what is missing.
type snapshot struct {
	st   *api.Status
	page *statuspage.Page
}

// harmless reports whether a roll may go on despite a kind of problem, because the problem does not affect how the
// cluster survives the loss of a node. For example, updating haobox causes KindProgramReplaced until the reboot.
func harmless(kind finding.Kind) bool {
	return slices.Contains([]finding.Kind{
		statuspage.KindProgramReplaced, statuspage.KindRolling, statuspage.KindRollStopped, statuspage.KindNodeStandby,
		statuspage.KindDrillFailed, statuspage.KindEventsOff, statuspage.KindAlertMissing,
		statuspage.KindAlertUndelivered, statuspage.KindSettingsDiffer, statuspage.KindCertificateExpires,
		statuspage.KindDiskFull, agents.PendingRestart,
		// These need not block here, because the method drained checks whether the cluster can lose each node.
		statuspage.KindNoRedundancy, statuspage.KindStandbyQuorum,
	}, kind)
}

// obstacle returns the worst problem that forbids the next node, or nil.
func (s snapshot) obstacle() *finding.Finding {
	for _, x := range s.page.Problems {
		if x.Level != finding.Good && !harmless(x.Kind) {
			return &x
		}
	}
	return nil
}

// healthy checks that the cluster has no problem, and that all standbys have caught up.
func (s snapshot) healthy() error {
	x := s.obstacle()
	if x != nil {
		return fmt.Errorf("the cluster is not healthy: %s", x.Line())
	}
	for _, g := range s.st.Services {
		if g.Replication == nil {
			continue
		}
		for _, f := range g.Replication.Followers {
			if f.Lag+f.Backlog > maxLag {
				return fmt.Errorf("the standby of %s on %s is %d MiB behind",
					status.Short(g.Name), f.Node, (f.Lag+f.Backlog)>>20)
			}
		}
	}
	return verify.AllServe(s.st)
}

// allRun checks that the services that ran when the roll began are running, and that all serve. One that a person has
// stopped or removed does not count, nor one whose outage they have accepted.
func (s snapshot) allRun(r *Roll) error {
	if !s.st.Quorate || !s.page.Complete {
		return errors.New("the cluster has no quorum, or rgmanager does not report what is running")
	}
	for _, wanted := range r.Services {
		g := s.st.Service(wanted.Name)
		if s.mustRun(r, g) && g.State != api.ServiceStarted {
			return verify.Check(g).Err()
		}
	}
	for _, name := range r.Instances {
		started, wanted := false, false
		for _, g := range s.st.Instances(name) {
			started = started || g.State == api.ServiceStarted
			wanted = wanted || !unwanted(&g)
		}
		down := wanted && !started
		if down && !s.excused(r, name) {
			return fmt.Errorf("no instance of %s is running", status.Short(name))
		}
	}
	return verify.AllServe(s.st)
}

// mustRun reports whether a service is wanted, and no outage of it is expected now. g may be nil.
func (s snapshot) mustRun(r *Roll, g *api.Service) bool {
	return !unwanted(g) && !s.excused(r, g.Name)
}

// unwanted reports whether a person has stopped a service, or has removed it, so that g is nil. With
// Failures.Disabled, it was the recovery policy that has disabled the service, so it is still wanted.
func unwanted(g *api.Service) bool {
	if g == nil {
		return true
	}
	return g.State == api.ServiceDisabled && !g.Failures.Disabled
}

// drained checks that a node may go: it runs nothing and gets nothing, and the others run all services.
func (s snapshot) drained(r *Roll, node string) error {
	n := s.st.Node(node)
	if n == nil || !n.Standby {
		return fmt.Errorf("%s is not on standby", node)
	}
	if err := s.empty(n); err != nil {
		return err
	}
	if err := s.allRun(r); err != nil {
		return err
	}
	return s.canLose(r, node)
}

// empty checks that a node runs no service and no instance of a clone.
func (s snapshot) empty(n *api.Node) error {
	for _, g := range s.st.Services {
		if g.Owner == n.ID {
			return fmt.Errorf("%s is still %v on %s", status.Short(g.Name), g.State, n.Name)
		}
	}
	return nil
}

// joined checks that a node works in the cluster, and has what the services need.
func (s snapshot) joined(node string) error {
	switch n := s.st.Node(node); {
	case n == nil || !n.Online:
		return fmt.Errorf("%s has not joined the cluster", node)
	case !n.RGManager:
		return fmt.Errorf("rgmanager is not working on %s", node)
	case n.Checking:
		return fmt.Errorf("%s is still checking what it needs for the services", node)
	}
	return nil
}

// provenSince checks that the fence devices of a node have been asked since it has left the cluster. left is zero if
// it was not seen to. The error is fatal if no such proof will come by itself.
func provenSince(proofs []api.ProofStatus, node string, left, now time.Time) error {
	i := slices.IndexFunc(proofs, func(s api.ProofStatus) bool { return s.Name == node })
	if i < 0 || left.IsZero() || proofs[i].WaitReason != "" {
		return fatal{fmt.Errorf("fenced will not prove the fencing of %s by itself", node)}
	}
	// Ages are compared, because the time of a proof follows the time of day when that is set.
	if p := proofs[i].Proof; p == nil || now.Sub(p.Time) >= now.Sub(left) {
		return fmt.Errorf("the fencing of %s has not been proven since its reboot", node)
	}
	return nil
}

// needs reports whether a node is on standby, while some service is down only because nodes are on standby. Ending the
// standby of the node may then bring that service back.
func (s snapshot) needs(r *Roll, node string) bool {
	n := s.st.Node(node)
	if n == nil || !n.RGManager {
		return false
	}
	return n.Standby && slices.ContainsFunc(s.st.Services, func(g api.Service) bool {
		return g.InstanceOf == "" && g.Wait.For == api.WaitForStandby && !s.excused(r, g.Name)
	})
}

// othersOnline checks that no node has left, other than the one whose turn it is.
func (s snapshot) othersOnline(current string) error {
	for _, n := range s.st.Nodes {
		hasLeft := !n.QDisk && !n.Online // The quorum disk is listed among the nodes.
		if hasLeft && n.Name != current {
			return fmt.Errorf("%s has left the cluster while %s was being updated", n.Name, current)
		}
	}
	return nil
}
