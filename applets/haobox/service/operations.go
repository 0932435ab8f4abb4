// This file declares the operations of the node API on services, and their inputs. Each has a method of Handlers with
// the same name. The simple ones are here, and the others are next to the code that does their work.

package service

import (
	"context"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These are the operations behind the subcommands of "haobox service".
var (
	List = rpc.Operation[rpc.None, Infos]{
		Name: "service.list", Permission: access.View, ReadOnly: true, Limit: clusterops.ReadLimit,
		Summary: "List the services with their states and definitions.",
	}
	Show = rpc.Operation[Name, Info]{
		Name: "service.show", Permission: access.View, ReadOnly: true, Limit: clusterops.ReadLimit,
		Summary: "Get the state, settings and resources of a service.",
	}
	Start = rpc.Operation[Placement, Result]{
		Name: "service.start", Permission: access.RunSomeService, Limit: rpc.WaitLimit,
		Summary: "Start a service or its failed parts, and wait until it serves.",
	}
	Stop = rpc.Operation[Request, Result]{
		Name: "service.stop", Permission: access.RunSomeService, Limit: rpc.WaitLimit,
		Summary: "Stop a service, and keep it stopped.",
	}
	Restart = rpc.Operation[Request, Result]{
		Name: "service.restart", Permission: access.RunSomeService, Limit: rpc.WaitLimit,
		Summary: "Stop a service, and start it again.",
	}
	Move = rpc.Operation[Placement, Result]{
		Name: "service.move", Permission: access.RunSomeService, Limit: rpc.WaitLimit,
		Summary: "Move a service. A virtual machine migrates if the node is named.",
	}
	Freeze = rpc.Operation[Request, Result]{
		Name: "service.freeze", Permission: access.RunSomeService, Limit: rpc.WaitLimit,
		Summary: "Freeze a service: the cluster stops managing it, so that you can work on it.",
	}
	Thaw = rpc.Operation[Request, Result]{
		Name: "service.thaw", Permission: access.RunSomeService, Limit: rpc.WaitLimit,
		Summary: "Resume managing a frozen service.",
	}
	Refresh = rpc.Operation[Request, Result]{
		Name: "service.refresh", Permission: access.RunSomeService, Limit: rpc.WaitLimit,
		Summary: "Probe all nodes to find where a service is running.",
	}
	RefreshAll = rpc.Operation[clusterops.Waiting, []Result]{
		Name: "service.refresh-all", Permission: access.RunServices, Limit: rpc.WaitLimit,
		Summary: "Probe all nodes to find where each service is running.",
	}
	Promote = rpc.Operation[Promotion, Result]{
		Name: "service.promote", Permission: access.RunSomeService, Limit: rpc.WaitLimit,
		Summary: "Name the primary of a service when no instance is known to have all data.",
	}
	Add = rpc.Operation[Edit, Result]{
		Name: "service.add", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Check a new service on all nodes, add it, and try it on each node that may run it.",
	}
	AddPostgres = rpc.Operation[PostgresAddition, Result]{
		Name: "service.add-postgres", Permission: access.Administer, Limit: rpc.WaitLimit,
		Summary: "Restart a PostgreSQL server as a service, and replicate it to the other nodes.",
	}
	ProposeCheck = rpc.Operation[Name, ProposedCheck]{
		Name: "service.propose-check", Permission: access.Configure, ReadOnly: true, Limit: rpc.WaitLimit,
		Summary: "Find a health check that a running service passes.",
	}
	Set = rpc.Operation[Edit, Result]{
		Name: "service.set", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Change a service, and wait until it is running again.",
	}
	Remove = rpc.Operation[Removal, Result]{
		Name: "service.remove", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Stop a service, and remove it from the configuration.",
	}
)

// Name names a service.
type Name struct {
	// Service is a name such as "web", "vm:guest", or "pg@n1" for one instance.
	Service string `json:"service"`
}

// Target implements rpc.Targeted.
func (in Name) Target() string { return in.Service }

// Request is the input of an operation that acts on a service.
type Request struct {
	// Service is a name such as "web", "vm:guest", or "pg@n1" for one instance.
	Service string `json:"service"`
	// Force skips the checks before a move or a restart. For a start or a stop, it confirms that nothing is left of a
	// service whose stop fails.
	Force bool `json:"force,omitempty"`
	clusterops.Waiting
}

// Target implements rpc.Targeted.
func (in Request) Target() string { return in.Service }

// Placement is the input of Start and Move.
type Placement struct {
	Request
	// Node is where the service is to run. With "", the cluster chooses.
	Node string `json:"node,omitempty"`
}

// Promotion is the input of Promote.
type Promotion struct {
	Request
	// Node has the instance that is to be the primary.
	Node string `json:"node"`
	// AcceptLoss promotes that instance although it may lack acknowledged data. The operation then asks.
	AcceptLoss bool `json:"accept_loss,omitempty"`
}

// Edit is the input of Add and Set.
type Edit struct {
	Name
	Settings []Setting `json:"settings"`
	// DataFrom says which data counts where a new mount would hide files: that of a node, which is copied, or "disk".
	DataFrom string `json:"data_from,omitempty"`
	// OpenFirewall accepts the offer to open ports in advance, and answers no other question.
	OpenFirewall bool `json:"open_firewall,omitempty"`
	// NoFirewall says not to offer to open ports in firewalld.
	NoFirewall bool `json:"no_firewall,omitempty"`
	// NoTrial says not to try a new service on the other nodes.
	NoTrial bool `json:"no_trial,omitempty"`
	clusterops.ChangeOptions
	clusterops.Waiting
}

// PostgresAddition is the input of AddPostgres.
type PostgresAddition struct {
	Edit
	// Data is the data folder of the server.
	Data string `json:"data"`
	// Node is where that server is running. Only root on that node may leave it out.
	Node string `json:"node,omitempty"`
}

// Recipient tells luci which node must get the request.
func (in PostgresAddition) Recipient() string { return in.Node }

// Removal is the input of Remove.
type Removal struct {
	Name
	// DataTo is the node that gets the data of the service on its own disk, and runs its units from then on.
	DataTo string `json:"data_to,omitempty"`
	clusterops.ChangeOptions
	clusterops.Waiting
}

// Handlers carries out the operations of this package on a node.
type Handlers struct{ Node clusterops.Local }

// operator returns the Operator for a request that starts, stops or moves a service.
func (h Handlers) operator(ctx context.Context, in Request) Operator {
	return NewOperator(ctx, h.Node, clusterops.ChangeOptions{Force: in.Force}, in.Waiting)
}

// Editor returns the Operator for a request that changes the configuration.
func (h Handlers) Editor(ctx context.Context, in Edit) Operator {
	o := NewOperator(ctx, h.Node, in.ChangeOptions, in.Waiting)
	o.NoFirewall, o.OpenFirewall = in.NoFirewall, in.OpenFirewall
	// Copying files to an empty disk needs the user's consent. With WillAsk, such a change is first refused with an
	// offer, so that the user can be asked.
	o.Options.Data = confchange.DataChoice{From: in.DataFrom, Consent: confchange.WillAsk}
	return o
}

// Start calls Operator.Start.
func (h Handlers) Start(ctx context.Context, in Placement) (Result, error) {
	return h.operator(ctx, in.Request).Start(ctx, in.Service, in.Node)
}

// Stop calls Operator.Stop.
func (h Handlers) Stop(ctx context.Context, in Request) (Result, error) {
	return h.operator(ctx, in).Stop(ctx, in.Service)
}

// Restart calls Operator.Restart.
func (h Handlers) Restart(ctx context.Context, in Request) (Result, error) {
	return h.operator(ctx, in).Restart(ctx, in.Service)
}

// Move calls Operator.Move.
func (h Handlers) Move(ctx context.Context, in Placement) (Result, error) {
	return h.operator(ctx, in.Request).Move(ctx, in.Service, in.Node)
}

// NewSpec returns what an input says about a new service.
func (in Edit) NewSpec() (*Spec, error) {
	if err := CheckName(in.Service); err != nil {
		return nil, rpc.Errorf(rpc.Invalid, "%v", err)
	}
	return parseSpec(in.Settings)
}
