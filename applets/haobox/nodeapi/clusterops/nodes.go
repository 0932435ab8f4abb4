// This file has the operations on single nodes: listing them, changing the name or addresses of one, and confirming
// that one is off. The fence domain is the group of the nodes' fence daemons, and a victim is a node that it must
// fence.

package clusterops

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/suggest"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

const (
	// confirmLimit bounds the wait until the fence domain has taken a confirmation. Our choice: it is one message.
	confirmLimit = 30 * time.Second
	// confirmPause is the time between two looks at the fence domain. Our choice.
	confirmPause = 100 * time.Millisecond
)

// These operations list and rename nodes.
var (
	GetNodes = rpc.Operation[rpc.None, NodeList]{
		Name: "node.list", Permission: access.View, ReadOnly: true, Limit: ReadLimit,
		Summary: "List the nodes with their states, fencing and services.",
	}
	ChangeNode = rpc.Operation[NodeChange, api.Change]{
		Name: "node.set", Permission: access.ChangeNodes, Limit: rpc.WaitLimit,
		Summary: "Give a stopped node another name or other addresses.",
	}
)

// NodeChange is the input of ChangeNode. An empty field keeps its value. If all are empty, the members only resolve
// the node's names again.
type NodeChange struct {
	Node string `json:"node"`
	// Name is its new host name.
	Name string `json:"name,omitempty"`
	// Address is its new IP address.
	Address string `json:"address,omitempty"`
	// AltNames are its names or addresses on all further rings.
	AltNames []string `json:"altnames,omitempty"`
	ChangeOptions
}

// Target implements rpc.Targeted.
func (in NodeChange) Target() string { return in.Node }

// Permissions returns what a user of luci needs besides the operation's own permission.
func (NodeChange) Permissions() []access.Permission { return []access.Permission{access.Configure} }

// ChangeNode edits the node's entry in cluster.conf.
func (h Handlers) ChangeNode(ctx context.Context, in NodeChange) (api.Change, error) {
	to := edit.Identity{Name: in.Name, Address: in.Address, AltNames: in.AltNames}
	return Change(ctx, h.Node, in.Options(ctx), func(doc *xmldoc.Document) error {
		_, err := FindNode(config.Decode(doc), in.Node)
		if err != nil {
			return err
		}
		keepsIdentity := to.Name == "" && to.Address == "" && to.AltNames == nil
		if keepsIdentity {
			config.Bump(doc) // Each new version makes corosync look the names up.
		}
		return edit.SetIdentity(doc, in.Node, to)
	})
}

// NodeList is the output of GetNodes.
type NodeList struct {
	// Nodes are in the order of the configuration.
	Nodes []NodeRow `json:"nodes"`
}

// GetNodes joins the configuration with the answers of the daemons.
func (h Handlers) GetNodes(ctx context.Context, _ rpc.None) (NodeList, error) {
	doc, err := h.Node.Config(ctx)
	if err != nil {
		return NodeList{}, err
	}
	page, err := h.GetHealth(ctx, HealthQuery{Quick: true})
	if err != nil {
		return NodeList{}, err
	}
	st, statusErr := h.Node.Status(ctx) // Without a status, the rows lack Services and Standby.
	rows := []NodeRow{}
	for _, n := range config.Decode(doc).Nodes {
		row := NodeRow{Name: n.Name, ID: n.ID, Votes: n.Votes, State: "unknown", Fencing: "unknown"}
		i := slices.IndexFunc(page.Nodes, func(x statuspage.Node) bool { return x.Name == n.Name })
		if i >= 0 {
			judged := page.Nodes[i]
			row.State, row.Fencing, row.FencingProven = judged.State, judged.Fencing, judged.Proven
		}
		knownToRGManager := statusErr == nil && st.Error == "" && st.Node(n.Name) != nil
		if knownToRGManager {
			row.Standby, row.Services = st.Node(n.Name).Standby, []string{}
			for _, s := range st.Services {
				if int(s.Owner) == n.ID {
					row.Services = append(row.Services, status.Short(s.Name))
				}
			}
		}
		rows = append(rows, row)
	}
	return NodeList{rows}, nil
}

// FindNode returns a node of conf. The error suggests a similar name.
func FindNode(conf *config.Config, name string) (*config.Node, error) {
	node := conf.Node(name)
	if node != nil {
		return node, nil
	}
	hint := suggest.Hint(name, configapply.NodeNames(conf))
	if hint == "" {
		hint = `; "haobox node list" shows them`
	}
	return nil, fmt.Errorf("'%s' is not a node of the cluster%s", name, hint)
}

// NodeRow is a node as "haobox node list" shows it.
type NodeRow struct {
	Name  string `json:"name"`
	ID    int    `json:"id"`
	Votes int    `json:"votes"`
	// State is "online", "offline" or "unknown".
	State   string `json:"state"`
	Standby bool   `json:"standby"`
	// Fencing is the node's state in the fence domain, or "unknown". FencingProven says that a test has shown that the
	// node can be fenced.
	Fencing       string `json:"fencing"`
	FencingProven bool   `json:"fencing_proven"`
	// Services are those that the node owns. It is nil if rgmanager does not say.
	Services []string `json:"services"`
}

func askProofs(ctx context.Context, env platform.Env) ([]api.ProofStatus, error) {
	proofs, err := api.GetProofs.Call(ctx, api.NewClient(env.FS))
	if err != nil {
		return nil, fmt.Errorf("ask fenced for the results of its checks: %w", err)
	}
	return proofs, nil
}

// ConfirmOff tells the cluster that a person has seen a victim to be off, so that its services can move without
// fencing. It waits until the fence domain has accepted that.
func (l Local) ConfirmOff(ctx context.Context, node string) error {
	// A node that still writes to the quorum disk as its master is evidently not off.
	if err := status.RefuseDiskMaster(ctx, l.Env, node); err != nil {
		return err
	}
	err := api.AckFenced.Call(ctx, l.daemons(), api.Ack{Name: node})
	if err != nil {
		return fmt.Errorf("tell fenced: %w", err)
	}
	l.daemons().NoteRequest(ctx, api.RequestNote{Action: api.ActionConfirmOff, Node: node})
	ctx, cancel := context.WithTimeout(ctx, confirmLimit)
	defer cancel()
	for range platform.Poll(ctx, l.Env.Clock, confirmPause, platform.NoLimit) {
		domain, err := api.GetFenceDomain.Call(ctx, l.daemons())
		waits := func(n api.DomainNode) bool { return n.Name == node && n.Victim }
		if err == nil && !slices.ContainsFunc(domain.Nodes, waits) {
			return nil
		}
	}
	return fmt.Errorf("the fence domain has not accepted the confirmation within %v; it needs quorum; "+
		`see "haobox status"`, phrase.Duration(confirmLimit))
}
