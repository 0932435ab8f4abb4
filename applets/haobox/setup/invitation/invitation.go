// Package invitation lets a new node join a cluster once, without a password. A node of the cluster makes a token with
// Invite. A person or luci takes it to the new machine, which joins. The records of the invitations are in package
// truststore. docs/design.md has the rules.
//
// The new machine is a guest of the node API on the inviting node. It calls these operations:
//
//	Claim   makes the token its own.
//	Offer   returns cluster.conf and the secrets, so that it can try its fencing.
//	Enter   adds its entry, and lasts until it is a member or the entry is withdrawn. Meanwhile:
//	Fetch   returns all files, with the key, once the entry is active.
//	Report  says whether it has started or given up.
package invitation

import (
	"time"

	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

const (
	// Lifetime is how long an invitation is valid, unless a person says otherwise. Our choice.
	Lifetime = time.Hour
	// SparePort is where "haobox invitations" listens on a machine without systemd: the port after ricci's.
	SparePort = 11112
)

// These are the operations for people.
var (
	Invite = rpc.Operation[Terms, Ticket]{
		Name: "node.invite", Summary: "Create a token that lets one machine join the cluster.",
		Permission: access.Administer,
	}
	// Join is "haobox join" for a console. The command itself calls Joiner.Join in its own process, so that it can
	// wait for the rollback after Ctrl-C.
	Join = rpc.Operation[JoinRequest, setup.Result]{
		Name: "node.join", Summary: "Join a machine to the cluster that invited it.",
		Permission: access.Administer, Limit: setup.Limit,
	}
)

// These are the operations for guests. The package's comment describes them.
var (
	Claim = rpc.Operation[Visit, Claimed]{Name: "join.claim", Permission: access.Root, Guests: true}
	Offer = rpc.Operation[Visit, Offered]{Name: "join.offer", Permission: access.Root, Guests: true}
	Enter = rpc.Operation[Visit, setup.Files]{
		Name: "join.enter", Permission: access.Root, Guests: true, Limit: setup.Limit,
	}
	Fetch = rpc.Operation[Visit, setup.Files]{
		Name: "join.fetch", Permission: access.Root, Guests: true, Limit: setup.Limit,
	}
	Report = rpc.Operation[Visit, rpc.None]{Name: "join.report", Permission: access.Root, Guests: true}
)

// GetCertificate gives ricci's listener the certificate that tokens name. It fails if no invitation is open.
var GetCertificate = rpc.Operation[rpc.None, KeyPair]{
	Name: "join.certificate", Permission: access.Root, ReadOnly: true,
}

// Terms say who is invited.
type Terms struct {
	// Node is "" for any new one. A node that is in cluster.conf keeps its entry.
	Node string `json:"node,omitempty"`
	// From is the address or name from which it will come: "" means its own addresses, and "any" means anywhere.
	From string `json:"from,omitempty"`
	// ValidSeconds is how long the token is valid. 0 means an hour.
	ValidSeconds float64 `json:"valid_seconds,omitempty"`
	// Secret asks for a token that is kept off command lines, where other users could see it. Any other token is
	// accepted only from a privileged source port.
	Secret bool `json:"secret,omitempty"`
	// Force adds the node whatever the checks of a change find. Its fencing must still work.
	Force bool `json:"force,omitempty"`
}

// Target implements rpc.Targeted.
func (t Terms) Target() string { return t.Node }

// Ticket is what a person takes to the new node.
type Ticket struct {
	// Join is the command to run there. It has Host, and Token unless that is secret.
	Join  string    `json:"join"`
	Host  string    `json:"host"`
	Token string    `json:"token"`
	Until time.Time `json:"until"`
	// Served is false on a machine without systemd or ricci, where somebody must run "haobox invitations".
	Served bool `json:"served"`
	// Blocked names the port and the zone if this node's firewalld keeps the new node out.
	Blocked string `json:"blocked,omitempty"`
}

// JoinRequest is the input of Join.
type JoinRequest struct {
	setup.NewNode
	Particulars
	// Host is the node that has made the token.
	Host string `json:"host"`
	// RicciHost is where the console reaches that node. It is used if Host has no address here.
	RicciHost string `json:"ricci_host,omitempty"`
	// Token is that of a secret invitation.
	Token string `json:"token"`
}

// Particulars are what a new node cannot always find out, or copy from the inviting one.
type Particulars struct {
	// Guest is its name at the fence device. By default the hypervisor is asked, or else it is the host name.
	Guest string `json:"guest,omitempty"`
	// FenceOptions are the options of the fence agent that differ, each as KEY=VALUE.
	FenceOptions []string `json:"fence_options,omitempty"`
	// AltNames are its names on further rings.
	AltNames []string `json:"alt_names,omitempty"`
}

// Visit is the input of all operations for guests.
type Visit struct {
	// Secret and Claim authenticate the guest. Secret comes from the token. Claim ties the token to the first machine
	// that uses it.
	Secret string `json:"secret"`
	Claim  string `json:"claim"`
	// Attempt is a random text that ties Fetch and Report to their Enter.
	Attempt string `json:"attempt,omitempty"`
	// Entry is for Enter. It has only the name if the node is in cluster.conf already, and Known is true.
	Entry setup.Entry `json:"entry,omitzero"`
	Known bool        `json:"known,omitempty"`
	// NoStart says that a known node only wants its files. Enter then returns them at once.
	NoStart bool `json:"no_start,omitempty"`
	// GaveUp is for Report: the node has stopped, and has removed its files. Otherwise it has quorum.
	GaveUp bool `json:"gave_up,omitempty"`
}

// Target implements rpc.Targeted.
func (v Visit) Target() string { return v.Entry.Name }

// Claimed is the output of Claim, also after a refusal.
type Claimed struct {
	// From are the addresses from which the token is accepted.
	From []string `json:"from,omitempty"`
}

// Offered is what a machine needs to check itself.
type Offered struct {
	// Inviter is the node that answers, and Node the one that is invited, or "" for any.
	Inviter string `json:"inviter"`
	Node    string `json:"node,omitempty"`
	// Files are the cluster's files, without corosync's key.
	Files setup.Files `json:"files"`
}

// KeyPair is a certificate with its private key, both in DER.
type KeyPair struct {
	Certificate []byte `json:"certificate"`
	Key         []byte `json:"key"`
}
