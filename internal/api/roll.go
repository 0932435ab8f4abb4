package api

import (
	"context"
	"time"
)

// Roll is the record of a "haobox roll". Each fenced keeps the newest one. Nodes of different releases exchange it as
// JSON, so a field keeps its name and its meaning. It has the command line, so only root gets to see it.
type Roll struct {
	// Cluster is the name of the cluster. A record counts in no other one.
	Cluster string `json:"cluster"`
	// ID is the same for as long as the roll lasts, and Attempt grows each time that a person resumes it.
	ID      string `json:"id"`
	Attempt int    `json:"attempt"`
	// Term grows whenever another process takes the record over, and Serial with each change. The record with the
	// higher Term is the newer one, and then that with the higher Serial.
	Term   uint64 `json:"term"`
	Serial uint64 `json:"serial"`

	RollRequest
	Began time.Time `json:"began"`
	State RollState `json:"state"`
	// Leader is the node that carries out a running roll. It is "" if the last one has given up.
	Leader string `json:"leader,omitempty"`
	// Takeovers counts how often the leader was lost in this attempt.
	Takeovers int `json:"takeovers,omitempty"`
	// Fault says why the roll is stopping or has stopped. It has nothing of the command's arguments or output.
	Fault string `json:"fault,omitempty"`
	// Halt is what a person has asked of this attempt. Any node may raise it.
	Halt RollHalt `json:"halt,omitempty"`

	// Nodes are in the order of their turns.
	Nodes []RollNode `json:"nodes"`
	// Services are those that ran at the beginning, without copies, and then the URLs of the request.
	Services []RollService `json:"services"`
	// Copies are the full names of the services with copies that ran at the beginning.
	Copies []string `json:"copies,omitempty"`
	// Failures has the time of each service's last failure before this attempt, by its full name.
	Failures map[string]time.Time `json:"failures,omitempty"`
	// Failed are the full names of the services and copies that have failed in this attempt.
	Failed []string `json:"failed,omitempty"`
	// Log has the last lines of the progress, and Dropped counts those before them.
	Log     []string `json:"log"`
	Dropped int      `json:"dropped,omitempty"`
}

// RollRequest is what a person has asked for.
type RollRequest struct {
	// Command is the program and its arguments. It is empty if the nodes only reboot.
	Command []string `json:"command,omitempty"`
	Reboot  bool     `json:"reboot,omitempty"`
	// Only names the nodes in their order. If it is empty, the roll takes all, and chooses the order.
	Only []string `json:"only,omitempty"`
	// URLs are what clients ask, besides the addresses of the services.
	URLs []string `json:"urls,omitempty"`
	// TimeoutSeconds bounds the command, and each other wait.
	TimeoutSeconds int `json:"timeout_seconds"`
	// SettleSeconds is how long services that have moved must run well before the roll goes on.
	SettleSeconds int `json:"settle_seconds"`
	// By names the person and the node.
	By string `json:"by"`
}

// RollState says whether a roll is at work.
type RollState string

// The states of a roll. A stopped one can be resumed or aborted.
const (
	RollRunning RollState = "running"
	RollStopped RollState = "stopped"
	RollDone    RollState = "done"
	RollAborted RollState = "aborted"
)

// RollHalt asks a running roll to stop. A higher value overrides a lower one.
type RollHalt int

// The ways to stop. Neither ends a command that runs.
const (
	RollHaltAfterNode RollHalt = iota + 1
	RollHaltNow
)

// RollStep is how far a node has come.
type RollStep string

// The steps of a node, in their order.
const (
	RollPending  RollStep = "pending"
	RollDrain    RollStep = "drain"
	RollCommand  RollStep = "command"
	RollReboot   RollStep = "reboot"
	RollRejoin   RollStep = "rejoin"
	RollFinished RollStep = "done"
)

// RollNode is one node of a roll.
type RollNode struct {
	Name string `json:"name"`
	// Step is the one that has begun.
	Step RollStep `json:"step"`
	// Standby says that the roll has put the node on standby, or is about to. It ends no standby of a person.
	Standby bool `json:"standby,omitempty"`
	// BootID is that of the node when it was told to reboot.
	BootID string `json:"boot_id,omitempty"`
}

// RollService is what has happened to a service during a roll.
type RollService struct {
	// Name is the full name. It is "" in the row of a URL of the request.
	Name string `json:"name,omitempty"`
	// Owner is the node on which it was last seen to run.
	Owner string `json:"owner,omitempty"`
	Moves int    `json:"moves"`
	// Home is the node on which it served when the present turn began.
	Home string `json:"home,omitempty"`
	// Prefers is the last node to which it has failed back, or "".
	Prefers string `json:"prefers,omitempty"`
	// URL is what a client asks, or "". Client has the sums of all steps.
	URL    string       `json:"url,omitempty"`
	Client *DrillClient `json:"client,omitempty"`
}

// Unfinished reports whether the roll is running or stopped. r may be nil.
func (r *Roll) Unfinished() bool {
	return r != nil && (r.State == RollRunning || r.State == RollStopped)
}

// Current returns the first node that is not done, or nil.
func (r *Roll) Current() *RollNode {
	for i := range r.Nodes {
		if r.Nodes[i].Step != RollFinished {
			return &r.Nodes[i]
		}
	}
	return nil
}

// Node returns a node by its name, or nil if the roll leaves it out.
func (r *Roll) Node(name string) *RollNode {
	for i := range r.Nodes {
		if r.Nodes[i].Name == name {
			return &r.Nodes[i]
		}
	}
	return nil
}

// Service returns the row of a service by its full name. It is empty if the service has none.
func (r *Roll) Service(name string) RollService {
	for _, row := range r.Services {
		if row.Name == name {
			return row
		}
	}
	return RollService{}
}

// Roll returns the newest roll that this node knows of, or nil.
func (c Client) Roll(ctx context.Context) (*Roll, error) {
	out, err := get[RollAnswer](ctx, c, Fenced, "/v1/roll")
	return out.Roll, err
}

// PutRoll offers a record to all members, which take it if it is newer than theirs. It returns the one that this node
// has then.
func (c Client) PutRoll(ctx context.Context, r *Roll) (*Roll, error) {
	out, err := post[RollAnswer](ctx, c, Fenced, "/v1/roll", r)
	return out.Roll, err
}

// RollAnswer is the answer to GET and POST /v1/roll of fenced.
type RollAnswer struct {
	Roll *Roll `json:"roll,omitempty"`
}
