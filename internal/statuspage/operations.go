package statuspage

import (
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

// These are the kinds of problems about long operations. A roll, the rolling update of all nodes, has kinds of its
// own.
const (
	KindOperationRunning     finding.Kind = "operation-running"
	KindOperationInterrupted finding.Kind = "operation-interrupted"
	KindRolling              finding.Kind = "rolling"
	KindRollStopped          finding.Kind = "roll-stopped"
)

// KindWorkerHangs is about ricci's worker, the process that carries out administrative requests on a node. It differs
// from KindDaemonHangs, because no failover needs the worker.
const KindWorkerHangs finding.Kind = "worker-hangs"

// WorkerHangs is the problem of a node on which ricci's worker is running and does not answer.
func WorkerHangs(node string) finding.Finding {
	return finding.Finding{Level: finding.Bad, Kind: KindWorkerHangs, Object: node,
		Text:   "ricci's worker on " + node + " does not answer, so changes fail; fencing and failover still work",
		Remedy: restartRemedy("ricci-worker", node)}
}

// judgeOperations adds a problem for each long operation that has not ended. A running roll makes the cluster count as
// busy. Any other running operation is only a note (Good), because its own steps wait for a healthy cluster.
func (p *Page) judgeOperations(all []api.Operation) {
	for _, o := range all {
		x := finding.Finding{Level: finding.Bad, Text: o.Describe(), Remedy: o.Remedy()}
		switch {
		case !o.Unfinished():
			continue
		case o.Kind == api.RollKind && o.Fault != "":
			// The roll is stopping or has stopped. Stopping may take minutes, and the alert must not wait for that.
			x.Kind = KindRollStopped
		case o.Kind == api.RollKind:
			x.Level, x.Kind, x.Since = finding.Warning, KindRolling, o.Began
		case o.State == api.OperationInterrupted:
			x.Kind = KindOperationInterrupted
		default:
			x.Level, x.Kind, x.Since = finding.Good, KindOperationRunning, o.Began
		}
		p.add(x)
	}
}
