//go:build linux && (integration || system)

package luci

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// An external fencing has no master.
func TestFenceHistory_By(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, sample("c", "n1", "n2"), "n1")
	nodes[0].Tell(func(r rpc.Request) *rpc.Reply {
		if r.Operation != nodeview.FenceHistory.Name {
			return nil
		}
		return &rpc.Reply{Output: must(json.Marshal([]api.FenceOp{{How: api.HowExternal}, {Master: 9}}))}
	})
	c.add(nodes)
	b := c.as("guest", access.View).open("/cluster/c/fences").sees("node 9")
	if strings.Contains(textOf(b.doc), "node 0") {
		t.Error("the history names node 0")
	}
}
