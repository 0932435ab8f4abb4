package operate

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/internal/hypervisor"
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
		order, _ := json.Marshal(ondemand.ProofOrder{Nodes: []string{local}, Insist: insist}) // It has only texts.
		replies := channel.TellIfMember(ctx, env, conf, []string{proofs[other].Name}, ondemand.ProofTopic, order)
		if len(replies) == 1 && replies[0].Err == nil { // Otherwise this node asks about itself.
			request.Nodes = slices.DeleteFunc(request.Nodes, func(name string) bool { return name == local })
		}
	}
	err = ondemand.Prove(ctx, env, conf, hypervisor.Drivers(), request)
	if err != nil {
		return nil, err
	}
	return askProofs(ctx, env)
}
