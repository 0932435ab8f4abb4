//go:build linux

package daemon

import (
	"context"
	"regexp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
)

// checkQdevice reports a quorum device that has lost its server although corosync still shows its vote. That happens
// with the algorithm lms and the option wait_for_all, and the vote is gone at the next change of the members.
// tools/findings/qdevice-lms-shows-a-vote-without-qnetd.sh reproduces it.
func (in *inspector) checkQdevice(ctx context.Context) []finding.Finding {
	q := in.conf.Qdevice
	mayShowFalseVote := q != nil && q.Algorithm == config.QdeviceLMS && in.waitForAll
	if !mayShowFalseVote || QdeviceConnected(ctx, in.env) {
		return nil
	}
	return []finding.Finding{statuspage.QdeviceNotVoting(q.Host, in.node.Name)}
}

// QdeviceConnected reports whether corosync-qdevice of this node has a connection to corosync-qnetd.
func QdeviceConnected(ctx context.Context, env platform.Env) bool {
	out := platform.Head{Limit: 16 << 10}
	// The tool exits with 0 even without a connection, so only its output counts. A run that fails prints no
	// state, which counts as not connected.
	_, _ = env.Runner.Run(ctx, platform.Cmd{
		Path: "corosync-qdevice-tool", Args: []string{"corosync-qdevice-tool", "-s"}, Stdout: &out,
		Limit: inspectLimit,
	})
	return regexp.MustCompile(`(?m)^State:\s+Connected$`).MatchString(out.String())
}
