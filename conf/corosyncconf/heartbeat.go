// This file sets knet's heartbeats, which are much of what an idle node costs. corosync takes their rate only from its
// file, and reads that only on all nodes together, so the rate cannot follow the state of a node. The nodes need not
// agree on it: each counts the answers to its own heartbeats.

package corosyncconf

import (
	"cmp"
	"fmt"
	"strconv"
	"time"

	"github.com/haobox/haobox/conf/config"
)

const (
	// PingTick is the resolution of knet's timer. It sends a heartbeat at the first tick after the interval.
	PingTick = 200 * time.Millisecond
	// PingInterval is the usual time between two of knet's heartbeats. fenced asks the hypervisor about a node that
	// misses one, and z/VM takes 0.5 s to answer, so more would gain little.
	PingInterval = 4 * PingTick
	// pingsInTimeout is how many heartbeats in a row must be lost before a link is given up. Our choice.
	pingsInTimeout = 5
	// pongCount is knet_pong_count. knet takes a link up at one answer more, so a node that starts or returns is heard
	// one interval after its first answer.
	pongCount = 1
	// pmtudSeconds is knet_pmtud_interval on a node with several peers. After a pause, a link may carry no data until
	// its MTU is measured again. If that is interrupted, knet 1.25 gets past the first peer only when that one is due
	// again, and its default of 30 s is longer than the consensus timeout. The value is our choice.
	pmtudSeconds = 3
)

// linkPingInterval returns knet_ping_interval for a link with that timeout.
func linkPingInterval(c *config.Config, timeout time.Duration) time.Duration {
	fitting := max((timeout / pingsInTimeout).Truncate(PingTick), min(PingTick, timeout/2))
	return cmp.Or(c.Totem.PingInterval, min(PingInterval, fitting))
}

// PingInterval returns the longest time between two heartbeats on any link, or 0 if corosync does not say.
func (r Running) PingInterval() time.Duration {
	number := func(key string) int {
		n, _ := strconv.Atoi(r[key]) // It is 0 if it is not set.
		return n
	}
	longest := 0
	for _, link := range r.Links() {
		prefix := fmt.Sprintf("totem.interface.%d.", link)
		// These are the defaults of corosync.conf(5).
		byToken := number("runtime.config.totem.token") / (2 * cmp.Or(number(prefix+"knet_pong_count"), 2))
		longest = max(longest, cmp.Or(number(prefix+"knet_ping_interval"), byToken))
	}
	return (time.Duration(longest)*time.Millisecond + PingTick - 1).Truncate(PingTick)
}
