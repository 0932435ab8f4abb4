//go:build linux

package configapply

import (
	"context"
	"fmt"
	"sync"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
)

// operation is one call of a method of Node.
type operation struct {
	*Node
	Options
	// sendWith, unless it is nil, sends this node's cluster.conf to the others once it has passed the preflight.
	sendWith TransportFactory
	// resolved caches the addresses of each name, so that one operation sees one answer.
	resolved sync.Map
	// detached is corosyncconf.Options.Detached.
	detached []int
	// orders is the group in which this operation gives orders. It is nil before the first one.
	orders *groupCaller
}

func (n *Node) begin(o Options) *operation { return &operation{Node: n, Options: o} }

func (op *operation) notify(kind NoticeKind, text string) {
	if op.Progress != nil {
		op.Progress(Notice{kind, text})
	}
}

func (op *operation) infof(format string, args ...any) { op.notify(Info, fmt.Sprintf(format, args...)) }

// validate reports all faults of a file. It returns false if they must stop the operation; acceptable says
// which faults need not.
func (op *operation) validate(
	ctx context.Context, conf *config.Config, opt config.Options, acceptable func(*config.Report) bool,
) bool {
	if op.Validation == IgnoreFaults {
		return true
	}
	opt.Rules = localnode.Rules(ctx, op.Env, conf.Doc, nil)
	report := config.Validate(conf.Doc, opt)
	if report.Valid() {
		return true // ccs_config_validate warns of what is legal but dangerous.
	}
	for _, issue := range report.Issues {
		op.notify(Finding, issue.Legacy())
	}
	return op.Validation == ReportFaults || acceptable(report)
}

// status returns the state of the cluster as it is now.
func (n *Node) status(ctx context.Context) (cluster.Status, error) {
	if n.engine != nil {
		if s, err := n.engine.Status(ctx); err == nil {
			return s, nil
		}
	}
	return localnode.Status(ctx, n.Env) // The engine may have restarted.
}
