package agents

// Service is a resource group itself. It has nothing to do, and never fails.
func Service() *Agent {
	return &Agent{Type: "service", Start: nothing, Stop: nothing, Status: nothing, Recover: nothing, InProcess: always}
}
