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

// TestDelay_OtherNewQuorum checks that all other quorum is like a join: more nodes may be on their way.
func TestDelay_OtherNewQuorum(t *testing.T) {
	t.Parallel()
	before, now, some := cluster.RingID{Seq: 4}, cluster.RingID{Seq: 8}, []cluster.NodeID{2}
	without := cluster.Quorum{Ring: now}
	for name, e := range map[string]engineView{
		"the first of its ring": {
			members: cluster.Membership{Ring: now, Left: some}, quorum: cluster.Quorum{Ring: before},
		},
		"before the members": {members: cluster.Membership{Ring: before, Left: some}, quorum: without},
		"a node has joined":  {members: cluster.Membership{Ring: now, Left: some, Joined: some}, quorum: without},
		"no node has left":   {members: cluster.Membership{Ring: now}, quorum: without},
	} {
		e.quorumChanged(cluster.Quorum{Ring: now, Quorate: true})
		if !e.justGainedQuorum {
			t.Errorf("%s: post_join_delay does not apply", name)
		}
	}
}
