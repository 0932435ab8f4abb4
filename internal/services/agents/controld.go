package agents

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
)

// The OCF agent controld runs dlm_controld, and relies on Pacemaker for two things. It is started only when all absent
// nodes are fenced, and the daemon asks Pacemaker's program dlm_stonith about a failed node (docs/adr/0114).

const (
	// DLMAgent is the type of that agent.
	DLMAgent = "controld"
	// DLMFenceCommand is what dlm_controld looks for in its PATH. In CommandFolder it is fence_domain.
	DLMFenceCommand = "dlm_stonith"

	// domainLimit is how long a start of that agent waits for fencing, and domainEvery how often it asks. Ours: a
	// start that has failed is tried again.
	domainLimit = time.Minute
	domainEvery = 500 * time.Millisecond
)

// awaitFencing waits, before a start of DLMAgent, until nobody is left to fence. A new dlm_controld knows nothing of a
// node that failed before, and that node may still be writing.
func (c *Call) awaitFencing(ctx context.Context) error {
	if a, _ := resource.ParseOCFAgent(c.Param("agent")); a.Type != DLMAgent || c.Dialect == OCF {
		return nil
	}
	for end := c.Env.Clock.Now().Add(domainLimit); ; {
		domain, err := api.NewClient(c.Env.FS).FenceDomain(ctx)
		switch {
		case err != nil:
			return Fail(Generic, "%s: DLM is not started, because fenced does not answer: %w", c.Instance(), err)
		case domain.Established && len(domain.Victims) == 0:
			return nil
		case c.Env.Clock.Now().After(end) || c.Env.Clock.Sleep(ctx, domainEvery) != nil:
			return Fail(Generic, "%s: DLM is not started before all absent nodes are fenced; "+
				"'fence_tool ls' shows the state", c.Instance())
		}
	}
}
