//go:build linux

package fencedhost

import (
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// attempts counts what this daemon did to fence each node.
type attempts map[cluster.NodeID]struct {
	succeeded, failed int
	spent             time.Duration
}

// count takes events of the kind EventFenceAttempted.
func (all attempts) count(events []api.Event) {
	for _, e := range events {
		n := all[e.Attempt.Node]
		if e.Attempt.OK {
			n.succeeded++
		} else {
			n.failed++
		}
		n.spent += e.Attempt.AgentTime
		all[e.Attempt.Node] = n
	}
}

// metricsPage returns the metrics. It runs in the loop.
func (h *daemonHost) metricsPage() []byte { return metrics(h.Core().Info(), h.attempts).Bytes() }

// metrics returns fenced's page for Prometheus. Each Sample belongs to the last Family before it.
func metrics(domain api.FenceDomain, tried attempts) *unixhttp.Metrics {
	p := new(unixhttp.Metrics)
	p.Family("haobox_fence_joined", "Whether this node is a full member of the fence domain.").
		Sample(domain.Established)
	p.Family("haobox_fence_members", "Members of the fence domain.").Sample(len(domain.Members))
	p.Family("haobox_fence_disarmed", "Whether fencing is switched off for maintenance.").
		Sample(!domain.MaintenanceUntil.IsZero())
	p.Family("haobox_fence_victim", "Whether a node is waiting to be fenced.")
	for _, n := range domain.Nodes {
		p.Sample(n.Victim, "node", n.Name)
	}
	p.Family("haobox_fence_last_timestamp_seconds", "When a node was last fenced.")
	for _, n := range domain.Nodes {
		// HowMember means that the node came back as a clean member, and so needed no fencing.
		wasFenced := n.LastHow != api.HowNone && n.LastHow != api.HowMember
		if wasFenced {
			p.Sample(n.LastTime.Unix(), "node", n.Name)
		}
	}
	// Counters start at 0, or increase() would miss the first attempt.
	p.Family("haobox_fence_attempts_total", "Attempts by this node to fence a node.")
	for _, n := range domain.Nodes {
		p.Sample(tried[n.ID].succeeded, "node", n.Name, "result", "success")
		p.Sample(tried[n.ID].failed, "node", n.Name, "result", "failure")
	}
	p.Family("haobox_fence_agent_seconds_total", "Time that fence agents took in these attempts.")
	for _, n := range domain.Nodes {
		p.Sample(tried[n.ID].spent.Seconds(), "node", n.Name)
	}
	return p
}
