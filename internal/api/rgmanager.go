package api

import (
	"cmp"
	"fmt"
	"net/url"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
)

// Changeover is the answer to GET /v1/changeover. It says how far a node has got in applying a new configuration.
type Changeover struct {
	// Version is that of this node's configuration, or 0 while rgmanager is not a working member.
	Version int `json:"version"`
	// Services are those to which this node has yet to apply that version.
	Services []string `json:"services,omitempty"`
	// StaleDisks are the services, also frozen ones, that may still be using a disk here which that version has taken
	// from them.
	StaleDisks []string `json:"stale_disks,omitempty"`
}

// Rivals is one node's part of the answer to GET /v1/rivals. A rival is something outside the cluster, such as an
// enabled systemd unit, that can start one of its resources.
type Rivals struct {
	// Local says that it is the node that was asked.
	Local    bool         `json:"local,omitempty"`
	Findings []AnswerItem `json:"findings,omitempty"`
}

// Request is the body of POST /v2/request: something to do with a service.
type Request struct {
	// Service is a name with or without its type: "service:web" or "web".
	Service string `json:"service"`
	// Action is "enable", "disable", "stop", "restart", "relocate",
	// "migrate", "freeze", "unfreeze", "refresh" or "convalesce".
	Action string `json:"action"`
	// Target is where the service should run, or 0. The request is refused if the service may not run there.
	Target cluster.NodeID `json:"target,omitempty"`
	// ByDomain lets the failover domain choose the node (clusvcadm -e -F).
	ByDomain bool `json:"by_domain,omitempty"`
	// Force skips validate-all before a restart or a relocation (clusvcadm --force). With "disable", it confirms that
	// nothing is left of a service whose stop has failed, even if that stop fails again.
	Force bool `json:"force,omitempty"`
	// Lenient gives the request the meaning that it has in clusvcadm. Target is only a preference, and a disabled
	// service starts even if its stop has failed.
	Lenient bool `json:"lenient,omitempty"`
	// Verify delays the answer until the service serves, and makes it a failure if it does not. A service that served
	// before a move then goes back, unless the move has Force. Through luci, the node sets this itself.
	Verify bool `json:"verify,omitempty"`
}

// Answer is the outcome of a request.
type Answer struct {
	// Code is ResultOK, or negative.
	Code Result `json:"code"`
	// Owner is the node that the service runs on now.
	Owner cluster.NodeID `json:"owner,omitempty"`
	// Text is the code in words.
	Text string `json:"text"`
	// Reason is why it failed, as in Service, or why it was refused.
	Reason string `json:"reason,omitempty"`
	// Unsaved says why a decision that is in force is not on this node's disk, and what follows from that.
	Unsaved string `json:"unsaved,omitempty"`
}

// Refusal says why a request was refused: Reason if there is one, and otherwise Text.
func (a Answer) Refusal() string { return cmp.Or(a.Reason, a.Text) }

// SaveLimit is how long an answer waits for a decision to reach the disk. Our choice: a busy disk
// needs a few seconds, and clients wait for 30.
const SaveLimit = 10 * time.Second

// ErrSlowDisk is the reason of Unsaved when SaveLimit has passed.
var ErrSlowDisk = fmt.Errorf("the write did not finish within %v", phrase.Duration(SaveLimit))

// Unsaved returns the text of Answer.Unsaved, or "" if err is nil.
func Unsaved(file string, err error) string {
	if err == nil {
		return ""
	}
	return fmt.Sprintf("the decision could not be saved in %s, so a restart of the cluster may undo it: %v; "+
		"repair the disk and repeat the command", file, err)
}

// Lock is the body of POST /v1/lock, and its answer.
type Lock struct {
	// Lock locks all services if it is true, and unlocks them if it is false. If it is nil, the request only asks.
	Lock *bool `json:"lock,omitempty"`
	// Locked says in the answer that services are locked.
	Locked bool `json:"locked"`
}

// Idle is the body of POST /v1/idle. An administrator confirms with it that a member of the cluster without rgmanager
// runs no services.
type Idle struct {
	Node cluster.NodeID `json:"node"`
	// By names the person, for the logs.
	By string `json:"by"`
}

// Self is the answer to GET /v1/self.
type Self struct {
	// Name is the name of this node in cluster.conf.
	Name string `json:"name"`
}

// ConfirmInactiveRequest is the body of POST /v1/vouch. It asks whether a resource, such as "lvm:data",
// is proven not to be active on a node. The Answer has ResultOK if so, and always a reason.
type ConfirmInactiveRequest struct {
	Node     string `json:"node"`
	Resource string `json:"resource"`
}

// Standby is the body of POST /v1/standby.
type Standby struct {
	Node cluster.NodeID `json:"node"`
	// On makes the node give up its services and get no new ones. Without it, the standby ends.
	On bool `json:"on"`
	// Temporary says that the standby is not saved, and ends when the node's rgmanager does.
	Temporary bool `json:"temporary,omitempty"`
}

// Weight is the answer to GET /v1/weight: what this node's services are worth
// in a fence race.
type Weight struct {
	Weight int `json:"weight"`
}

// WeightQuery has rgmanager wait for the weight to differ from Known. The zero value gets the answer at once.
type WeightQuery struct {
	Known int
	// Wait is sent in whole seconds. Client.Limit must be longer.
	Wait time.Duration
}

// maxWeightWait bounds WeightQuery.Wait. Our choice: without a bound, a client could not tell a daemon that hangs
// from a weight that does not change.
const maxWeightWait = time.Minute

// weightQuery has the parameters "not" and "wait". A request must have both or neither.
var weightQuery = &query[WeightQuery]{
	encode: func(q WeightQuery) url.Values {
		if q.Wait <= 0 {
			return url.Values{}
		}
		return url.Values{"not": {strconv.Itoa(q.Known)}, "wait": {strconv.Itoa(int(q.Wait / time.Second))}}
	},
	decode: func(q url.Values) (WeightQuery, error) {
		if q.Get("not") == "" && q.Get("wait") == "" {
			return WeightQuery{}, nil
		}
		known, err := strconv.Atoi(q.Get("not"))
		if err != nil {
			return WeightQuery{}, fmt.Errorf("not=%.20q: it must be a weight", q.Get("not"))
		}
		seconds, err := strconv.Atoi(q.Get("wait"))
		most := int(maxWeightWait / time.Second)
		inRange := seconds >= 0 && seconds <= most
		if err != nil || !inRange {
			return WeightQuery{}, fmt.Errorf("wait=%.20q: it must be a number of seconds, at most %d",
				q.Get("wait"), most)
		}
		return WeightQuery{Known: known, Wait: time.Duration(seconds) * time.Second}, nil
	},
}

// Shutdown is the body of POST /v1/shutdown.
type Shutdown struct {
	// Keep leaves the services running for the next rgmanager. Otherwise they move to other nodes.
	Keep bool `json:"keep"`
}

// SettingsFile is where rgmanager saves what is disabled, frozen or on standby. It outlives a boot.
const SettingsFile = "/var/lib/haobox/rgmanager.json"

// MaintenanceFile is where fenced saves the last "haobox cluster maintenance on" or "haobox cluster maintenance off".
const MaintenanceFile = "/var/lib/haobox/fenced.json"
