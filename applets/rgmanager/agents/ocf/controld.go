package ocf

import (
	"context"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// The OCF agent controld runs dlm_controld, and relies on Pacemaker for two things. It is started only when all absent
// nodes are fenced, and the daemon asks Pacemaker's program dlm_stonith about a failed node. This file
// provides the first, and names the stand-in for the second.

const (
	// DLMAgent is the type of that agent.
	DLMAgent = "controld"
	// DLMFenceCommand is what dlm_controld looks for in its PATH. Our CommandFolder has a link of that name, which
	// runs fence_domain.
	DLMFenceCommand = "dlm_stonith"

	// domainLimit is how long a start of that agent waits for fencing, and domainEvery how often it asks. The values
	// are our choice. The limit can be short, because a start that has failed is tried again.
	domainLimit = time.Minute
	domainEvery = 500 * time.Millisecond
)

// awaitFencing waits, before a start of DLMAgent, until nobody is left to fence. A new dlm_controld knows nothing of a
// node that failed before, and that node may still be writing.
func awaitFencing(ctx context.Context, c *agents.Call) error {
	agent, _ := resource.ParseOCFAgent(c.Param("agent")) // The start itself reports a name that is not valid.
	underPacemaker := c.Dialect == agents.OCF
	if agent.Type != DLMAgent || underPacemaker {
		return nil
	}
	for range platform.Poll(ctx, c.Env.Clock, domainEvery, domainLimit) {
		domain, err := api.GetFenceDomain.Call(ctx, api.NewClient(c.Env.FS))
		switch {
		case err != nil:
			return agents.Fail(agents.Generic, "%s: cannot start DLM because fenced does not answer: %w",
				c.Instance(), err)
		case domain.Established && len(domain.Victims) == 0: // This node may rely on fencing, and none is pending.
			return nil
		}
	}
	return agents.Fail(agents.Generic,
		"%s: cannot start DLM until all absent nodes are fenced; 'fence_tool ls' shows the state", c.Instance())
}
