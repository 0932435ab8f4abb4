package doctor

import (
	"context"
	"os"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/sbd"
	"github.com/haobox/haobox/platform/systemd"
)

// sbd looks at the daemon and its unit, if a fence method of this node relies on them.
func (e examiner) sbd(ctx context.Context, f *Facts) (answer, error) {
	if f.Conf == nil {
		return nil, nil
	}
	node, _ := localnode.LocalName(ctx, e.env, f.Conf) // Another check reports a host that is not a node.
	if f.Conf.SBDSlots(f.Conf.Node(node)) == nil {
		return nil, nil
	}
	if os.Geteuid() != 0 {
		return nil, errRoot
	}
	found := &SBD{Enabled: true}
	if systemd.Running() {
		units, err := systemd.Manager{}.Describe(ctx, sbd.Unit)
		if err != nil {
			return nil, err
		}
		found.Enabled = units[0].File == "enabled"
	}
	fault := daemon.CheckSBD(ctx, e.env, f.Conf, node)
	if fault != nil {
		found.Fault = fault.Error()
	}
	return func(f *Facts) { f.SBD = found }, nil
}
