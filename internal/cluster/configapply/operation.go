//go:build linux

package configapply

import (
	"context"
	"fmt"
	"sync"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// operation holds the state of one call of a method of Node, such as the activation of a new cluster.conf.
type operation struct {
	*Node
	Options
	// sendWith, unless it is nil, sends this node's cluster.conf to the others once it has passed the preflight.
	sendWith TransportFactory
	// resolved caches the addresses of each name, so that one operation sees one answer.
	resolved sync.Map
	// detached are the IDs of the nodes whose addresses are about to change. corosync accepts a new address for an ID
	// only after a reload without that ID, so corosync.conf lists these nodes under unused IDs meanwhile.
	detached []int
	// orders is the process group through which this operation tells the members to carry out its steps. It is nil
	// before the first step.
	orders *groupCaller
}

func (n *Node) begin(o Options) *operation { return &operation{Node: n, Options: o} }

func (op *operation) notify(kind NoticeKind, text string) {
	if op.Progress != nil {
		op.Progress(Notice{kind, text})
	}
}

func (op *operation) infof(format string, args ...any) { op.notify(Info, fmt.Sprintf(format, args...)) }

// validate reports the faults of a cluster.conf as progress, and returns whether the operation may go on. That is so
// despite faults if op.Validation does not enforce the check, or if acceptable tolerates them.
func (op *operation) validate(
	ctx context.Context, conf *config.Config, opt config.Options, acceptable func(*config.Report) bool,
) bool {
	if op.Validation == IgnoreFaults {
		return true
	}
	opt.Rules = localnode.Rules(ctx, op.Env, conf.Doc, nil)
	report := config.Validate(conf.Doc, opt)
	if report.Valid() {
		return true // Mere warnings are left to ccs_config_validate.
	}
	for _, issue := range report.Issues {
		op.notify(Finding, issue.Legacy())
	}
	return op.Validation == ReportFaults || acceptable(report)
}

// status returns the state of the cluster as it is now. It uses the open connection to the engine if there is one. If
// that fails, the engine may have restarted, so it connects again.
func (n *Node) status(ctx context.Context) (cluster.Status, error) {
	if n.engine != nil {
		if s, err := n.engine.Status(ctx); err == nil {
			return s, nil
		}
	}
	return localnode.Status(ctx, n.Env)
}
