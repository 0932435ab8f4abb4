// This file has the types of "haobox drill". A drill tests a failover with real faults: it moves a service, kills its
// processes, or has its node fenced. Meanwhile a client keeps sending requests to the service, and measures the
// outage.

package api

import (
	"fmt"
	"net/netip"
	"time"
)

// DrillStep is one test of a drill.
type DrillStep string

// The steps of a drill.
const (
	// DrillMove moves the service to another node.
	DrillMove DrillStep = "move"
	// DrillKill ends its processes, or takes its address away, and tells nobody.
	DrillKill DrillStep = "kill"
	// DrillFence has the node that runs it fenced.
	DrillFence DrillStep = "fence"
	// DrillSite switches off all nodes of a site. It is the only step of such a drill.
	DrillSite DrillStep = "site"
)

// DrillSteps returns the steps for a service, in the order in which a drill takes them.
func DrillSteps() []DrillStep { return []DrillStep{DrillMove, DrillKill, DrillFence} }

// Drill is a drill that is planned, under way or over.
type Drill struct {
	// Service is the name without "service:", or "site=NAME" for the drill of a site.
	Service string `json:"service"`
	// Victim is the node that is fenced, or "".
	Victim string `json:"victim,omitempty"`
	// URL is what the client asks. It is "" if the service answers at no address that the drill could find.
	URL string `json:"url,omitempty"`
	// Plan says in sentences what the drill does.
	Plan []string `json:"plan"`
	// Untested says what a real loss of the site involves, and the drill does not.
	Untested []string `json:"untested,omitempty"`
	// Log says what it has done so far. The last line says what it is doing.
	Log []string `json:"log"`
	// Steps are those that have passed or failed.
	Steps []DrillResult `json:"steps"`
	// Done says that the drill is over.
	Done bool `json:"done"`
	// Error says why it has failed or ended early. It is "" if it has passed.
	Error string `json:"error,omitempty"`
}

// DrillResult is the outcome of one step. The cluster keeps the last one for each service and step. Nodes of
// different releases exchange it as JSON, so a field keeps its name and its meaning.
type DrillResult struct {
	// Service is the name without "service:", or "site=NAME" for the drill of a site.
	Service string    `json:"service"`
	Step    DrillStep `json:"step"`
	// Time is when the drill began, by the clock of its node. All its steps have the same.
	Time time.Time `json:"time"`
	// Victim is the node that the step has fenced, or "".
	Victim string `json:"victim,omitempty"`
	// Victims are the nodes of the site, for the step "site".
	Victims []string `json:"victims,omitempty"`
	// By names the person and the node.
	By     string `json:"by,omitempty"`
	Passed bool   `json:"passed"`
	// Detail says what has happened, or why the step has failed.
	Detail string `json:"detail"`
	// Client is nil if no client has asked the service. For a site it is the one with the longest outage.
	Client *DrillClient `json:"client,omitempty"`
}

// DrillClient is what a client has seen during a step.
type DrillClient struct {
	// URL has neither query nor user.
	URL      string `json:"url"`
	Requests int    `json:"requests"`
	// Lost counts the requests that got an error, or no answer in time.
	Lost int `json:"lost"`
	// OutageMS is the longest time without an answer in milliseconds, or 0 if the client has noticed nothing.
	OutageMS int64 `json:"outage_ms"`
}

// Outage returns OutageMS in words: "0.09 s".
func (c DrillClient) Outage() string { return fmt.Sprintf("%.2f s", float64(c.OutageMS)/1000) }

// DrillRecord is the body of POST /v1/drills on fenced's control socket.
type DrillRecord struct {
	// Result replaces that of the same service and step on all nodes.
	Result *DrillResult `json:"result,omitempty"`
	// Forget names a service whose results all nodes drop.
	Forget string `json:"forget,omitempty"`
}

// KillRequest is the body of POST /v1/strike on the control socket of the rgmanager that runs a service.
type KillRequest struct {
	// Service is the full name.
	Service string `json:"service"`
	// Kill ends the Targets. Without it, the request only asks for them.
	Kill bool `json:"kill"`
}

// KillTargets is the answer to a KillRequest: what a node has of a service.
type KillTargets struct {
	// Processes has those of each resource that has any, by its name: "systemd:nginx".
	Processes map[string][]int `json:"processes,omitempty"`
	// Addresses are those of the service that the node has. They are taken away only if there are no Processes.
	Addresses []netip.Addr `json:"addresses,omitempty"`
}

// RestrictionLease is how long a FenceRestriction lasts unless the drill repeats it. So if the drill dies, fenced may
// use all fence methods again after this time. The value is our choice.
const RestrictionLease = 15 * time.Second

// FenceRestriction is the body of POST /v1/restrict on fenced's control socket.
type FenceRestriction struct {
	// Methods has the name of the only method with which a node may be fenced, by the name of that node.
	Methods map[string]string `json:"methods,omitempty"`
}
