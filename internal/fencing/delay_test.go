package fencing

import (
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// TestDelay_DaemonDiesFirst: quorum that came long ago does not make a failure wait for post_join_delay.
func TestDelay_DaemonDiesFirst(t *testing.T) {
	t.Parallel()
	r := emptyRig(t, 3, func(c *Config) { c.PostJoinDelay = time.Minute })
	r.boot(1, 2, 3)
	r.quit(3, cluster.Died)
	r.wait(time.Second)
	r.want()
	r.setRing([]cluster.NodeID{1, 2})
	r.want("1: fence 3")
}

// TestDelay_LateVotes checks that a failure does not wait for post_join_delay because the quorum disk has voted late.
func TestDelay_LateVotes(t *testing.T) {
	t.Parallel()
	r := newRig(t, 3, delays(0, time.Minute))
	events := r.failure(3)
	r.tellAll(events[0], Cluster{cluster.Quorum{Ring: r.ring}}, events[2])
	r.want()
	r.tellAll(events[1])
	r.want("1: fence 3")
}
