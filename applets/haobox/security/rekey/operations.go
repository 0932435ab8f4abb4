// Package rekey changes corosync's key on all members. The key travels over package peer, whose TLS is derived from
// it, so all members first stage the new key and accept both. Only then does any of them drop the old one.
package rekey

import (
	"fmt"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Change is "haobox security key".
var Change = rpc.Operation[Request, KeyChange]{
	Name: "key.change", Permission: access.ChangeNodes, Limit: rpc.WaitLimit,
	Summary: "Switch all nodes to a new secret key, without downtime.",
}

// Request is the input of Change.
type Request struct {
	// Force continues without nodes that are down, or replaces the key of a stopped cluster. Only root may set it.
	Force bool `json:"force,omitempty"`
	// Gone are nodes that are down, and are meant to be left without the key.
	Gone []string `json:"-"`
}

// Target implements rpc.Targeted.
func (Request) Target() string { return "the key" }

// KeyChange is the output of Change.
type KeyChange struct {
	// Switched is how many nodes use the new key. It is 0 if no cluster runs, and only the file was written.
	Switched int `json:"switched"`
	// Absent are the nodes that need a copy of the key before they start.
	Absent []string `json:"absent,omitempty"`
}

// Report says in whole lines what was done, and what is left to do.
func (c KeyChange) Report() string {
	var text string
	switch c.Switched {
	case 0:
		text = "created " + corosyncconf.KeyPath + "; copy it to all nodes, mode 0400, before you start them\n"
	case 1:
		text = "this node uses a new key now\n"
	default:
		text = fmt.Sprintf("%d nodes use a new key now\n", c.Switched)
	}
	for _, node := range c.Absent {
		text += fmt.Sprintf("copy %s to %s before it starts, mode 0400\n", corosyncconf.KeyPath, node)
	}
	return text
}
