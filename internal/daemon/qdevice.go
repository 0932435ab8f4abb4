//go:build linux

package daemon

import (
	"context"
	"regexp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
)

// checkQdevice asks corosync-qdevice for its connection where corosync would still count the vote without one:
// findings/qdevice-lms-shows-a-vote-without-qnetd.sh.
func (in *inspector) checkQdevice(ctx context.Context) []api.Problem {
	q := in.conf.Qdevice
	mayShowFalseVote := q != nil && q.Algorithm == config.QdeviceLMS && in.waitForAll
	if !mayShowFalseVote || QdeviceConnected(ctx, in.env) {
		return nil
	}
	return []api.Problem{statuspage.QdeviceNotVoting(q.Host, in.node.Name)}
}

// QdeviceConnected reports whether corosync-qdevice of this node has a connection to corosync-qnetd.
func QdeviceConnected(ctx context.Context, env platform.Env) bool {
	out := platform.Head{Limit: 16 << 10}
	// Its exit status is 0 without a connection too. Whatever fails, there is no such line.
	_, _ = env.Runner.Run(ctx, platform.Cmd{
		Path: "corosync-qdevice-tool", Args: []string{"corosync-qdevice-tool", "-s"}, Stdout: &out,
		Limit: inspectLimit,
	})
	return regexp.MustCompile(`(?m)^State:\s+Connected$`).MatchString(out.String())
}
