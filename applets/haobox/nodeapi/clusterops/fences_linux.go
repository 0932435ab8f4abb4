// This file "proves" the fencing of nodes: it asks their fence devices for their state, without fencing them. fenced
// records the answers as proofs, and shares them with all members.

package clusterops

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// CheckFencing proves the fencing of one node or of all, and returns a row for each of their fence devices. If a
// device does not work, it returns the rows together with an error.
func (h Handlers) CheckFencing(ctx context.Context, in FenceCheck) (FenceList, error) {
	conf, err := h.Node.ConfigWith(ctx, in.Node)
	if err != nil {
		return FenceList{}, err
	}
	rpc.Progress(ctx, "Asking the fence devices about "+cmp.Or(in.Node, "all nodes")+". No node is switched off.")
	proofs, err := h.Node.ProveFencing(ctx, in.Node, in.Insist)
	if err != nil {
		return FenceList{}, err
	}
	var faulty []string // The rows of a node are adjacent, so Compact below leaves each node once.
	rows, firstRemedy := FenceRows(conf, proofs, in.Node), ""
	for i, row := range rows {
		why, remedy := api.Diagnose(row.Device, row.Detail)
		rows[i].Detail = why
		firstRemedy = cmp.Or(firstRemedy, remedy)
		if !passesFenceCheck(proofs, row.Node) || row.State == FenceFailed {
			faulty = append(faulty, row.Node)
		}
	}
	if faulty != nil {
		err = fmt.Errorf("the fencing of %s has a problem: %s", strings.Join(slices.Compact(faulty), ", "),
			cmp.Or(firstRemedy, `fix the device, or its entry with "haobox fence set"`))
	}
	return FenceList{rows}, err
}

// passesFenceCheck reports whether a node has a valid proof. Unlike ProofStatus.Proven, it accepts one that the node
// has made about itself, because ProveFencing falls back on that if no other member can ask.
func passesFenceCheck(proofs []api.ProofStatus, node string) bool {
	return slices.ContainsFunc(proofs, func(s api.ProofStatus) bool {
		s.SelfChecked = false // s is a copy.
		return s.Name == node && s.Proven()
	})
}

// ProveFencing asks the fence devices now about a node, or with "" about all, and returns the proofs. It has another
// member ask about this node, because in a real failure another member would have to fence it. insist sends a password
// however often it was refused.
func (l Local) ProveFencing(ctx context.Context, node string, insist bool) ([]api.ProofStatus, error) {
	env := l.Env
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
		made, err := ProveForMember.Call(ctx, peer.Client{Env: env, Conf: conf}.Node(proofs[other].Name), order)
		if err == nil { // Otherwise this node asks about itself.
			awaitAnswers(ctx, env, local, answersAbout(made.Proofs, local))
			request.Nodes = slices.DeleteFunc(request.Nodes, func(name string) bool { return name == local })
		}
	}
	err = ondemand.Prove(ctx, env, conf, hypervisor.Drivers(), request)
	if err != nil {
		return nil, err
	}
	return askProofs(ctx, env)
}

// These times are our choice. A message reaches all members within milliseconds, unless one gets no processor time.
const (
	deliveryLimit = 5 * time.Second
	deliveryPause = 20 * time.Millisecond
)

// awaitAnswers waits until this node's fenced has the answers about a node that another member has just recorded. want
// is nil if that member has not sent them; there is nothing to wait for then.
func awaitAnswers(ctx context.Context, env platform.Env, node string, want []api.DeviceAnswer) {
	if want == nil {
		return
	}
	for range platform.Poll(ctx, env.Clock, deliveryPause, deliveryLimit) {
		proofs, err := askProofs(ctx, env)
		if err != nil || slices.Equal(answersAbout(proofs, node), want) {
			return // The caller asks again, and reports any error.
		}
	}
}

// answersAbout returns the answers in the proof of a node, or nil.
func answersAbout(proofs []api.ProofStatus, node string) []api.DeviceAnswer {
	for _, s := range proofs {
		if s.Name == node && s.Proof != nil {
			return s.Proof.Answers
		}
	}
	return nil
}

// MemberProofs is the output of ProveForMember.
type MemberProofs struct {
	// Proofs are all that the member has afterwards.
	Proofs []api.ProofStatus `json:"proofs,omitempty"`
}

// ProveForMember is the operation with which a member asks another one to test that it could fence the caller.
var ProveForMember = rpc.Operation[ondemand.ProofOrder, MemberProofs]{
	Name: "member.prove", Summary: "Prove that this node could fence others.", Permission: access.Root,
}

// ProveForMember asks the fence devices about the nodes of the order, and returns the proofs that this node has then.
func (h Handlers) ProveForMember(ctx context.Context, order ondemand.ProofOrder) (out MemberProofs, err error) {
	conf, err := localnode.RunningConfig(h.Node.Env)
	if err == nil {
		err = ondemand.Prove(ctx, h.Node.Env, conf, hypervisor.Drivers(), order)
	}
	if err == nil {
		out.Proofs, err = askProofs(ctx, h.Node.Env)
	}
	return out, err
}
