//go:build linux

package machine

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/hypervisor"
)

// fence fences another node with the methods of cluster.conf, and tells fenced.
func (m *machine) fence(ctx context.Context, node string) error {
	r, err := ondemand.RunNode(ctx, m.env, ondemand.NodeRequest{Node: node, Drivers: hypervisor.Drivers()})
	if err == nil && (r.Undefined || !r.Result.OK) {
		return errors.New(r.Summary())
	}
	return err
}

// CheckFencing asks all fence devices for their status, also if this node is not the fence master. It writes
// the same lines to fence_check.log as the command does.
func (m *machine) CheckFencing(ctx context.Context, insist bool) error {
	log, err := ondemand.OpenCheckLog(m.env)
	if err != nil {
		return err
	}
	defer log.Close()
	fmt.Fprintln(log, ondemand.CheckHeading(m.env))
	giveUp := func(why string) error {
		fmt.Fprintln(log, why)
		return errors.New(why)
	}
	if !m.checkingFences.TryLock() {
		return giveUp(ondemand.LockedText(os.Getpid()))
	}
	defer m.checkingFences.Unlock()
	conf, err := localnode.RunningConfig(m.env)
	if err != nil {
		return err
	}
	checker := ondemand.NewChecker(m.env, conf, ondemand.CheckOptions{Drivers: hypervisor.Drivers(), Insist: insist})
	results, err := checker.CheckAll(ctx)
	var failure error
	for _, r := range results {
		lines := r.Lines(false)
		fmt.Fprintln(log, strings.Join(lines, "\n"))
		if r.Failed {
			failure = errors.New(lines[len(lines)-1])
		}
	}
	switch {
	case errors.Is(err, ondemand.ErrCheckRunning):
		return giveUp(ondemand.LockedText(daemon.LockHolder(m.env, ondemand.CheckLock)))
	case err != nil:
		return giveUp(ondemand.UnfinishedText(err))
	}
	return failure
}
