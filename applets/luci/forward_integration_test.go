//go:build linux && (integration || system)

package luci

import (
	"sync/atomic"
	"testing"

	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// TestForward_PageNamesItsUser: a node learns who asks, also if the call is not part of a task.
func TestForward_PageNamesItsUser(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, sample("c", "n1", "n2"), "n1")
	var named atomic.Bool
	nodes[0].Tell(func(r rpc.Request) *rpc.Reply {
		if r.User == "ann" {
			named.Store(true)
		}
		return lie(r)
	})
	c.add(nodes)
	c.as(root).open("/cluster/c/").awaits("mount")
	c.as("ann", access.ChangeNodes).open("/cluster/c/trust")
	if !named.Load() {
		t.Error("no call names the user")
	}
}
