package doctor

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/rpc"
)

// daemonLimit bounds each question to a daemon, as in "haobox status".
const daemonLimit = 5 * time.Second

// daemons finds the daemons of this machine whose program has been replaced, the problems that "haobox status" would
// report, and the members whose node API does not answer.
func (e examiner) daemons(ctx context.Context, _ *Facts) (answer, error) {
	silent := make(chan []string, 1)
	go func() { silent <- e.silentMembers(ctx) }()
	replaced := daemon.Replaced(e.env)
	facts, err := status.Facts(ctx, e.env, daemonLimit)
	page := new(statuspage.Page)
	// Report the problems of "haobox status" only for a node that is in a cluster:
	//   - A node that has yet to start is no fault, and other checks report a configuration that cannot be read.
	//   - A running corosync alone proves nothing, as it may be Pacemaker's or an administrator's. It counts only if
	//     haobox has been started here, and has left its running configuration.
	_, statErr := e.env.FS.Stat(config.RunningPath)
	startedHere := statErr == nil
	member := facts.Status != nil && startedHere
	// These two fields hold the errors of asking the daemons.
	daemonsStopped := api.IsNotRunning(facts.RGManager) && api.IsNotRunning(facts.Fenced)
	inCluster := member || !daemonsStopped
	if err == nil && inCluster {
		status.Deepen(ctx, e.env, &facts) // It adds the facts that only a thorough check collects.
		page = statuspage.Judge(facts)
	}
	unreachable := <-silent
	return func(f *Facts) {
		f.Replaced, f.Reports, f.Problems, f.Unreachable = replaced, facts.Reports, page.Problems, unreachable
		f.Promises, f.Remarks = page.Promises, page.Remarks
	}, nil
}

// silentMembers returns a sentence for each other member whose node API cannot be used. It leaves out what other
// checks report: a node that is down, and a cluster without a key.
func (e examiner) silentMembers(ctx context.Context) (faults []string) {
	conf, err := localnode.RunningConfig(e.env)
	if err != nil {
		return nil // Without a running configuration, there are no members to ask.
	}
	ctx, cancel := context.WithTimeout(ctx, 2*daemonLimit)
	defer cancel()
	members := peer.Client{Env: e.env, Conf: conf}
	for _, r := range peer.CallMembers(ctx, members, members.Others(ctx), peer.Ping, rpc.None{}) {
		reportedElsewhere := errors.Is(r.Err, cluster.ErrNotMember) || errors.Is(r.Err, localnode.ErrNoSecret) ||
			errors.As(r.Err, new(*localnode.ConnectError))
		if r.Err != nil && !reportedElsewhere {
			faults = append(faults, fmt.Sprintf("the node API of %s cannot be used: %v", r.Node, r.Err))
		}
	}
	return faults
}
