// This file has the state of a roll, which runs a command on one node after the other, and may reboot each. A node's
// turn consists of the steps below. An attempt lasts from the start or a resumption of the roll until it stops.
//
// The full name of a service includes its type, as in "service:web". A clone is a service that runs on several nodes,
// with one instance on each.

package roll

import (
	"time"

	"github.com/haobox/haobox/internal/api"
)

// Roll is the recorded state of a roll. Nodes of different releases exchange it as JSON, so a field keeps its name and
// its meaning. It has the command line, so only root gets to see it.
type Roll struct {
	Request
	// Nodes are in the order of their turns.
	Nodes []Node `json:"nodes"`
	// Services has a row for each service that ran at the beginning, except clones, and then one for each of URLs.
	Services []Service `json:"services"`
	// Instances are the full names of the clones that ran at the beginning.
	Instances []string `json:"copies,omitempty"`
	// Failures has the time of each service's last failure before this attempt, by its full name.
	Failures map[string]time.Time `json:"failures,omitempty"`
	// Failed are the full names of the services and instances that have failed in this attempt.
	Failed []string `json:"failed,omitempty"`
}

// Request is what a person has asked for.
type Request struct {
	// Command is the program and its arguments. It is empty if the nodes only reboot.
	Command []string `json:"command,omitempty"`
	Reboot  bool     `json:"reboot,omitempty"`
	// Only names the nodes in their order. If it is empty, the roll takes all, and chooses the order.
	Only []string `json:"only,omitempty"`
	// Interrupt names the services that may stop, restart or move because another one has to move.
	Interrupt []string `json:"interrupt,omitempty"`
	// URLs are watched during the roll as a client would see them, besides the addresses of the services.
	URLs []string `json:"urls,omitempty"`
	// TimeoutSeconds bounds the command, and each other wait.
	TimeoutSeconds int `json:"timeout_seconds"`
	// SettleSeconds is how long services that have moved must run well before the roll goes on.
	SettleSeconds int `json:"settle_seconds"`
	// Adaptive says that evidence replaces SettleSeconds: only the services that have started are watched, and those
	// with a health check only until that has shown that they work.
	Adaptive bool `json:"adaptive,omitempty"`
}

// Result is a roll as the command shows it. In State, "stopped" stands for interrupted, and "aborted" for cancelled.
type Result struct {
	api.OperationSummary
	Roll
	Cluster string `json:"cluster"`
	Attempt int    `json:"attempt"`
	// Log has the last lines of the progress, and Dropped counts those before them.
	Log     []string `json:"log"`
	Dropped int      `json:"dropped,omitempty"`
}

// Step is how far a node has come.
type Step string

// The steps of a node, in their order.
const (
	StepPending Step = "pending"
	StepDrain   Step = "drain"
	StepCommand Step = "command"
	StepReboot  Step = "reboot"
	StepRejoin  Step = "rejoin"
	StepDone    Step = "done"
)

// Node is one node of a roll.
type Node struct {
	Name string `json:"name"`
	// Step is the one that has begun.
	Step Step `json:"step"`
	// Standby says that the roll has put the node on standby, or is about to. It stays false if an administrator
	// had done so before, because the roll must not end that standby.
	Standby bool `json:"standby,omitempty"`
	// Stops are the services of Request.Interrupt that are down while the node is on standby.
	Stops []string `json:"stops,omitempty"`
	// BootID is that of the node when it was told to reboot.
	BootID string `json:"boot_id,omitempty"`
}

// Service is what has happened to a service during a roll.
type Service struct {
	// Name is the full name. It is "" in the row of a URL of the request.
	Name string `json:"name,omitempty"`
	// Owner is the node on which it was last seen to run.
	Owner string `json:"owner,omitempty"`
	Moves int    `json:"moves"`
	// Home is the node on which it served when the present turn began.
	Home string `json:"home,omitempty"`
	// Prefers is the last node to which it has failed back, or "".
	Prefers string `json:"prefers,omitempty"`
	// URL is what the roll's test client requests, or "". Client has that client's results, summed over all steps.
	URL    string           `json:"url,omitempty"`
	Client *api.DrillClient `json:"client,omitempty"`
	// Status has the HTTP statuses that count as an answer at URL. They follow from what URL answered before the roll.
	// It may be "".
	Status string `json:"status,omitempty"`
}

// Current returns the first node that is not done, or nil.
func (r *Roll) Current() *Node {
	for i := range r.Nodes {
		if r.Nodes[i].Step != StepDone {
			return &r.Nodes[i]
		}
	}
	return nil
}

// Node returns a node by its name, or nil if the roll leaves it out.
func (r *Roll) Node(name string) *Node {
	for i := range r.Nodes {
		if r.Nodes[i].Name == name {
			return &r.Nodes[i]
		}
	}
	return nil
}

// Service returns the row of a service by its full name. It is empty if the service has none.
func (r *Roll) Service(name string) Service {
	for _, row := range r.Services {
		if row.Name == name {
			return row
		}
	}
	return Service{}
}
