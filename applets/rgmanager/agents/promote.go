package agents

import "context"

// Promote returns the agent for the promoted role of a promotable clone. It only describes the resource: rgmanager
// starts, stops and checks the role itself, through the agents of the local instance (see package executor).
func Promote() *Agent {
	refuse := func(_ context.Context, c *Call) error {
		return Fail(Unimplemented, "%s: only rgmanager can run it; use clusvcadm or haobox service", c.Instance())
	}
	return &Agent{Type: "promote", Start: refuse, Stop: refuse, Status: refuse, InProcess: Always}
}
