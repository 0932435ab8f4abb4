package statuspage

import "github.com/haobox/haobox/internal/api"

// These are the kinds of problems about long operations. A roll, the rolling update of all nodes, has kinds of its
// own.
const (
	KindOperationRunning     api.ProblemKind = "operation-running"
	KindOperationInterrupted api.ProblemKind = "operation-interrupted"
	KindRolling              api.ProblemKind = "rolling"
	KindRollStopped          api.ProblemKind = "roll-stopped"
)

// KindWorkerHangs is about ricci's worker, the process that carries out administrative requests on a node. It differs
// from KindDaemonHangs, because no failover needs the worker.
const KindWorkerHangs api.ProblemKind = "worker-hangs"

// WorkerHangs is the problem of a node on which ricci's worker is running and does not answer.
func WorkerHangs(node string) api.Problem {
	return api.Problem{Level: api.LevelBad, Kind: KindWorkerHangs, Object: node,
		Text:   "ricci's worker on " + node + " does not answer, so changes fail; fencing and failover still work",
		Remedy: restartRemedy("ricci-worker", node)}
}

// judgeOperations adds a problem for each long operation that has not ended. A running roll makes the cluster count as
// busy. Any other running operation is only a note (LevelGood), because its own steps wait for a healthy cluster.
func (p *Page) judgeOperations(all []api.Operation) {
	for _, o := range all {
		x := api.Problem{Level: api.LevelBad, Text: o.Describe(), Remedy: o.Remedy()}
		switch {
		case !o.Unfinished():
			continue
		case o.Kind == api.RollKind && o.Fault != "":
			// The roll is stopping or has stopped. Stopping may take minutes, and the alert must not wait for that.
			x.Kind = KindRollStopped
		case o.Kind == api.RollKind:
			x.Level, x.Kind, x.Since = api.LevelBusy, KindRolling, o.Began
		case o.State == api.OperationInterrupted:
			x.Kind = KindOperationInterrupted
		default:
			x.Level, x.Kind, x.Since = api.LevelGood, KindOperationRunning, o.Began
		}
		p.add(x)
	}
}
