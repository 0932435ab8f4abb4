package haobox

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/lifecycle"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// carryOut has this node carry out an order.
func (l lifecycleCommands) carryOut(c *cli.Context, o operate.LifecycleOrder) (operate.LifecycleResult, error) {
	return lifecycle.Cluster{
		Local: l.local(), Progress: l.progress,
		Confirm:    func(plan []string) error { return l.confirmPlan(c, plan) },
		ConfirmOff: func(node string) error { return l.confirmOff(c, node) },
	}.Do(c.Context, o)
}

// applyStopped is "haobox apply --stopped".
func (l lifecycleCommands) applyStopped(c *cli.Context, doc *xmldoc.Document) error {
	if l.server.cluster != nil {
		return usage(c, "--stopped does not work through luci; run it on a node")
	}
	change, err := lifecycle.Cluster{Local: l.local()}.Store(c.Context, doc, c.Bool("check"))
	if err != nil {
		return err
	}
	last := fmt.Sprintf(`changed: all nodes have version %d; "haobox start" activates it`, change.Version)
	switch {
	case !change.Changed:
		return l.result(c, change, outcomeText(change, false))
	case c.Bool("check"):
		last = "would change: all nodes are stopped; nothing was done"
	}
	return l.result(c, change, strings.Join(append(change.Diff, last), "\n")+"\n")
}
