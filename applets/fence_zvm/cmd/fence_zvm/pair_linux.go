package fencezvm

import (
	"context"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/proc"
)

// pairLimit bounds the question to corosync. Our choice: it answers within a millisecond, or is stopped.
const pairLimit = time.Second

// connectToCluster lets a z/VM agent under Pacemaker see a split, and outlive its run.
func connectToCluster(a *zvm.Agent, files platform.FS) {
	a.Pair = func(ctx context.Context) (zvm.Pair, string) {
		return corosyncPair(ctx), machineid.Read(files).ZVMGuest()
	}
	a.Detach = func(input string) error { return proc.StartSelf(a.Name, input) }
}

// corosyncPair asks corosync whether it runs a pair that has no third vote. Without an answer, it runs none.
func corosyncPair(ctx context.Context) zvm.Pair {
	ctx, cancel := context.WithTimeout(ctx, pairLimit)
	defer cancel()
	votes, err := corosync.DialVoteQuorum(ctx, corosync.Config{})
	if err != nil {
		return zvm.NoPair
	}
	defer votes.Close()
	const thisNode, bothVotes = 0, 2
	info, err := votes.Info(ctx, thisNode)
	isPair := info.Flags&corosync.FlagTwoNode != 0 || info.HighestExpected == bothVotes
	switch {
	case err != nil || !isPair:
		return zvm.NoPair
	case info.Total < bothVotes:
		return zvm.PairSplit
	}
	return zvm.PairWhole
}
