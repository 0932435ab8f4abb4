package agents

// Service returns the agent of the resource group itself. It has nothing to do, and never fails.
func Service() *Agent {
	return &Agent{Type: "service", Start: DoNothing, Stop: DoNothing, Status: DoNothing, Recover: DoNothing,
		InProcess: Always}
}
