// Package severity grades the findings of all checks: those of cluster.conf, of "haobox doctor", of the hypervisors'
// drivers and of the preflight.
package severity

// Level says how serious a finding is. Its values appear in JSON and in messages between nodes, so they never change.
type Level string

// The levels, from the most serious to the least.
const (
	// Problem keeps the cluster, or a service, from working.
	Problem Level = "problem"
	// Warning does no harm now, but may during a failure.
	Warning Level = "warning"
	// Unknown means that the check could not find out.
	Unknown Level = "unknown"
	// OK means that the check has passed.
	OK Level = "ok"
)
