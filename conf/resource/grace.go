// This file has the grace period of a resource whose start may return before its server is ready. Such a resource is
// "starting" until a status check passes. A check that fails meanwhile means nothing, whatever has caused it.

package resource

import (
	"slices"
	"time"
)

// usualInterval is the time between two regular checks in the metadata of the types that have a grace period.
const usualInterval = 30 * time.Second

// Grace returns how long n may be starting. It is 0 for a type whose agent proves its start.
//
// It is the grace period of the service's health check, and lasts at least until the first regular check, as in
// RHEL 6. For a resource that is checked more often than usual, that check replaces the default: whoever has asked for
// it does not want to wait a minute.
func (n *Node) Grace() time.Duration {
	if !n.Traits().WarmsUp {
		return 0
	}
	top := n
	for top.Parent != nil {
		top = top.Parent
	}
	check, first := top.HealthCheck(), n.shortestInterval()
	hurried := first > 0 && first < usualInterval
	if hurried && !check.GraceSet {
		return first
	}
	return max(check.Grace, first)
}

// shortestInterval returns the time from a start of n to its first regular check, or 0 if it has none.
func (n *Node) shortestInterval() time.Duration {
	var seconds []int
	for _, a := range n.Actions {
		if a.isRecurringCheck() {
			seconds = append(seconds, int(a.Interval))
		}
	}
	if len(seconds) == 0 {
		return 0
	}
	return time.Duration(slices.Min(seconds)) * time.Second
}

// WarmUp is what is known about a starting resource whose check has just failed.
type WarmUp struct {
	// Age is the time from the start to the beginning of the check, and Grace is the result of Node.Grace.
	Age, Grace time.Duration
	// HadProcesses says that the resource has been seen with processes since its start, and HasProcesses that it has
	// some now. One that never had any may have left its work to another daemon, such as that of a container.
	HadProcesses, HasProcesses bool
	// Report is that of the check.
	Report Report
}

// Excuses reports whether the failure means nothing. What has ended is not starting, so it is recovered at once.
func (w WarmUp) Excuses() bool {
	if w.Report.Fault != Lasting {
		return false // Such a fault has its own remedy.
	}
	ended := w.Report.Down || w.HadProcesses && !w.HasProcesses
	return !ended && w.Age < w.Grace
}
