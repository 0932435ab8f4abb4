package setup

import (
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Limit is the timeout for setting up a machine as a node. Our choice: it runs fence agents, starts the cluster, and
// may wait for others.
const Limit = 15 * time.Minute

// Init is the remote call with which a console, such as luci, does what "haobox init --no-fencing" does. The command
// itself calls Machine.Init in its own process, because it asks for passwords and reads the user's files.
var Init = rpc.Operation[InitRequest, Result]{
	Name: "cluster.init", Summary: "Make a machine the first node of a new cluster, which has no fence device yet.",
	Permission: access.Administer, Limit: Limit,
}

// NewNode describes a machine that a console is about to make a node.
type NewNode struct {
	// Node is its name in cluster.conf.
	Node string `json:"node"`
	// OpenFirewall opens the cluster's ports in a running firewalld.
	OpenFirewall bool `json:"open_firewall,omitempty"`
}

// Target implements rpc.Targeted.
func (n NewNode) Target() string { return n.Node }

// InitRequest is the input of Init.
type InitRequest struct {
	NewNode
	// Cluster is the name of the new cluster.
	Cluster string `json:"cluster"`
}

// Result describes the node that a machine has become.
type Result struct {
	Cluster string `json:"cluster"`
	Node    string `json:"node"`
	Address string `json:"address"`
	// Guest is the node's name at its fence device, if that takes one.
	Guest string `json:"guest,omitempty"`
	// Nodes are all nodes of the cluster.
	Nodes []string `json:"nodes"`
	// Started says that the node is a member.
	Started bool `json:"started"`
	// Proven says that the node has fence devices, and that they know it as a machine that runs.
	Proven bool `json:"fencing_proven"`
	// Lacks is what a node that has joined lacks for the services that it may have to take.
	Lacks []api.Shortfall `json:"lacks,omitempty"`
}

// ParseFenceArgs reads the options of a fence agent from words of the form KEY=VALUE. Its errors never repeat a
// value, which may be a password.
func ParseFenceArgs(words []string) ([]config.Arg, error) {
	args, err := config.ParseArgs(words)
	if err != nil { // Its text has the word, which may be a password or a token.
		return nil, rpc.Errorf(rpc.Invalid, "the options of a fence agent have the form KEY=VALUE")
	}
	for _, a := range args {
		if slices.Contains([]string{"name", "agent", "action"}, a.Name) {
			return nil, rpc.Errorf(rpc.Invalid, "the cluster sets %s itself: omit it", a.Name)
		}
	}
	return args, nil
}
