package doctor

import (
	"context"
	"os"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/sbd"
	"github.com/haobox/haobox/platform/systemd"
)

// sbd checks the daemon sbd, which resets this node when another one tells it to through a shared disk, and whether
// its unit is enabled. It returns no answer unless a fence method of this node relies on sbd.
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
	found := &SBD{Enabled: true} // Without systemd, there is no unit to complain about.
	if systemd.Running() {
		units, err := systemd.Manager{}.Describe(ctx, sbd.Unit)
		if err != nil {
			return nil, err
		}
		found.Enabled = units[0].File == "enabled" // Describe returns one result for each name.
	}
	fault := daemon.CheckSBD(ctx, e.env, f.Conf, node)
	if fault != nil {
		found.Fault = fault.Error()
	}
	return func(f *Facts) { f.SBD = found }, nil
}
