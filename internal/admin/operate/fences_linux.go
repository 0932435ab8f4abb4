package operate

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// ProveFencing asks the fence devices now about a node, or with "" about all, and returns Proofs. insist sends a
// password however often it was refused.
func (l Local) ProveFencing(ctx context.Context, node string, insist bool) ([]api.ProofStatus, error) {
	return ProveFencing(ctx, l.Env, node, insist)
}

// ProveFencing is Local.ProveFencing on a member. Another member proves the fencing of this node, because that one
// would do it.
func ProveFencing(ctx context.Context, env platform.Env, node string, insist bool) ([]api.ProofStatus, error) {
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return nil, err
	}
	local, err := localnode.LocalName(ctx, env, conf)
	if err != nil {
		return nil, err
	}
	proofs, err := askProofs(ctx, env)
	if err != nil {
		return nil, err
	}
	request := ondemand.ProofOrder{Insist: insist}
	for _, n := range conf.Nodes {
		if node == "" || n.Name == node {
			request.Nodes = append(request.Nodes, n.Name)
		}
	}
	other := slices.IndexFunc(proofs, func(s api.ProofStatus) bool { return s.Member && s.Name != local })
	if other >= 0 && slices.Contains(request.Nodes, local) {
		order := ondemand.ProofOrder{Nodes: []string{local}, Insist: insist}
		_, err := ProveForMember.Call(ctx, peer.Client{Env: env, Conf: conf}.Node(proofs[other].Name), order)
		if err == nil { // Otherwise this node asks about itself.
			request.Nodes = slices.DeleteFunc(request.Nodes, func(name string) bool { return name == local })
		}
	}
	err = ondemand.Prove(ctx, env, conf, hypervisor.Drivers(), request)
	if err != nil {
		return nil, err
	}
	return askProofs(ctx, env)
}

// ProveForMember is how a member has its own fencing proven.
var ProveForMember = rpc.Operation[ondemand.ProofOrder, rpc.None]{
	Name: "member.prove", Summary: "Prove that this node could fence others.", Permission: access.Root,
}

// ProveForMember is the handler of ProveForMember.
func (h Handlers) ProveForMember(ctx context.Context, order ondemand.ProofOrder) (none rpc.None, err error) {
	conf, err := localnode.RunningConfig(h.Node.Env)
	if err != nil {
		return none, err
	}
	return none, ondemand.Prove(ctx, h.Node.Env, conf, hypervisor.Drivers(), order)
}
