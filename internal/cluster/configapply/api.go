//go:build linux

// This file has the operations of the node API through which a change of cluster.conf runs.
//
// One node, the "leader", takes all members through the steps of a change by sending them "orders". On each node, the
// work is done by the "worker", which is the root process of ricci. Node.Worker is the connection to it, and is nil in
// the worker itself.

package configapply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

var (
	// LeadChange is the transaction. Each line of its progress is a Notice as JSON.
	LeadChange = rpc.Operation[LeadRequest, confchange.Outcome]{
		Name: "change.lead", Summary: "Lead a change of the configuration for a process on this node.",
		Permission: access.Root, Limit: rpc.WaitLimit,
	}
	// DoStep is a member's part in a change. The leader calls it to hand over the new file. For all other orders, a
	// daemon of the same node does.
	DoStep = rpc.Operation[StepRequest, Answer]{
		Name: "change.step", Summary: "Do this node's part in one step of a change.",
		Permission: access.Root, Limit: rpc.WaitLimit,
	}
	// PlanFile is Node.Plan for another member.
	PlanFile = rpc.Operation[FileRequest, confchange.Plan]{
		Name: "change.plan", Summary: "Compare a cluster.conf with the running cluster.",
		Permission: access.Root, ReadOnly: true,
	}
	// StoreFile is Node.Store for another member.
	StoreFile = rpc.Operation[FileRequest, rpc.None]{
		Name: "change.store", Summary: "Store a cluster.conf on this node without activating it.",
		Permission: access.Root,
	}
)

// LeadRequest is the input of LeadChange.
type LeadRequest struct {
	confchange.Request
	// Variables are the caller's variables of cman_tool(8).
	Variables map[string]string `json:"variables,omitempty"`
}

// Target implements rpc.Targeted.
func (LeadRequest) Target() string { return "cluster.conf" }

// StepRequest is the input of DoStep.
type StepRequest struct {
	Order
	// File is the new cluster.conf. It has passwords, so it is no part of the order.
	File []byte `json:"file,omitempty"`
	// Local is the name of the node that does the step. If it is empty, the engine is asked.
	Local string `json:"local,omitempty"`
	// Variables are the variables of cman_tool(8) in the daemon that has received the order.
	Variables map[string]string `json:"variables,omitempty"`
}

// Target implements rpc.Targeted.
func (r StepRequest) Target() string { return fmt.Sprintf("version %d: %s", r.Version, r.Step) }

// FileRequest is the input of PlanFile and StoreFile.
type FileRequest struct {
	// File is a whole cluster.conf.
	File []byte `json:"file"`
}

// Target implements rpc.Targeted.
func (FileRequest) Target() string { return "cluster.conf" }

// submit has the worker carry out a request, so that the change outlives this process, and waits for the outcome. Only
// without a worker does this process do it. Either way, the members finish a change whose leader is lost.
func (n *Node) submit(ctx context.Context, r confchange.Request, o Options) (confchange.Outcome, error) {
	op := n.begin(o)
	// A check changes nothing, and the worker would not get the overrides.
	staysInProcess := r.Check || o.Overrides != (Overrides{})
	if n.Worker == nil || staysInProcess {
		return op.transact(ctx, r)
	}
	dialog := rpc.Dialog{User: r.Origin.By, Progress: func(line string) {
		var notice Notice
		if json.Unmarshal([]byte(line), &notice) == nil {
			op.notify(notice.Kind, notice.Text)
		}
	}}
	worker := n.Worker
	if r.Resume { // The request is to finish a change whose leader was lost.
		pending, _ := ReadPending(n.Env) // Without a record, the call names no node.
		worker = onBehalf{worker, pending.Origin.Node}
	}
	outcome, err := LeadChange.Run(ctx, worker, LeadRequest{r, n.variables()}, dialog)
	switch {
	case errors.Is(err, ErrDaemonNotRunning):
		return op.transact(ctx, r)
	case err != nil && ctx.Err() != nil:
		return outcome, ErrInterrupted
	case err != nil:
		return outcome, fmt.Errorf("wait for the result from ricci's worker: %w; %s", err, goesOn)
	}
	return outcome, errorOf(outcome)
}

// onBehalf marks calls as parts of a change that a node has begun and logged, so the worker does not log each of them.
type onBehalf struct {
	worker rpc.Endpoint
	node   string
}

func (o onBehalf) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	r.Node = o.node
	return o.worker.Call(ctx, r, progress)
}

// Lead is the handler of LeadChange. The end of ctx stops it only up to the preflight. A failure of the change is in
// the outcome, so that the caller gets both.
func (n *Node) Lead(ctx context.Context, r LeadRequest) (confchange.Outcome, error) {
	o := Options{Progress: func(notice Notice) {
		line, _ := json.Marshal(notice) // It has only a number and a text.
		rpc.Progress(ctx, string(line))
	}}
	if r.Unchecked {
		o.Validation = IgnoreFaults
	}
	outcome, err := n.withVariables(r.Variables).begin(o).transact(ctx, r.Request)
	if err != nil {
		outcome.Error, outcome.Code = err.Error(), codeOf(err)
	}
	return outcome, nil
}

// Obey has the worker carry out an order that a daemon has received: steps look at disks and start units, which the
// daemon's sandbox forbids. If none is listening, Obey calls withoutWorker and does the step itself. local is the name
// of this node. Obey returns soon after the order's limit, also if the step hangs in a system call. The worker itself
// receives no orders, so n.Worker is not nil.
func (n *Node) Obey(ctx context.Context, local string, order Order, withoutWorker func()) Answer {
	ctx, cancel := context.WithTimeout(ctx, order.Limit+answerMargin)
	defer cancel()
	r := StepRequest{Order: order, Local: local, Variables: n.variables()}
	answer, err := DoStep.Call(ctx, onBehalf{n.Worker, cmp.Or(order.Origin.Node, local)}, r)
	if errors.Is(err, ErrDaemonNotRunning) {
		withoutWorker()
		done := make(chan Answer, 1)
		go func() { done <- n.step(ctx, r, Overrides{}) }()
		select {
		case answer = <-done:
			return answer
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		answer.Error = fmt.Sprintf(`the step has failed there: %v; see "journalctl -u haobox-ricci-worker"`, err)
	}
	return answer
}

// Step is the handler of DoStep. It may take as long as the order's limit.
func (n *Node) Step(ctx context.Context, r StepRequest) (Answer, error) {
	return n.withVariables(r.Variables).step(ctx, r, Overrides{}), nil
}

// PlanFile is the handler of the operation PlanFile.
func (n *Node) PlanFile(ctx context.Context, r FileRequest) (confchange.Plan, error) {
	doc, err := config.Parse("cluster.conf", r.File)
	if err != nil {
		return confchange.Plan{}, err
	}
	return n.Plan(ctx, doc)
}

// StoreFile is the handler of the operation StoreFile. It keeps a newer file.
func (n *Node) StoreFile(ctx context.Context, r FileRequest) (rpc.None, error) {
	doc, err := config.Parse("cluster.conf", r.File)
	if err != nil {
		return rpc.None{}, err
	}
	release, err := Lock(ctx, n.Env, config.Path)
	if err != nil {
		return rpc.None{}, err
	}
	defer release()
	return rpc.None{}, n.Store(ctx, doc, StoreOptions{KeepNewer: true})
}

// peerClient calls the nodes of the running configuration. This process does the part of its own node.
func (n *Node) peerClient(running *config.Config, status cluster.Status) peer.Client {
	own := rpc.Table{DoStep.Handle(n.Step), PlanFile.Handle(n.PlanFile), StoreFile.Handle(n.StoreFile)}
	return peer.Client{Env: n.Env, Conf: running, Local: own, Status: &status}
}

// variables returns the variables of cman_tool(8). They say where cluster.conf is, and override parts of it.
func (n *Node) variables() map[string]string {
	all := map[string]string{}
	for _, variable := range n.Env.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "CMAN_") || strings.HasPrefix(name, "COROSYNC_") {
			all[name] = value
		}
	}
	return all
}

// withVariables returns a copy of n that prefers a caller's variables to the environment of this process.
func (n *Node) withVariables(variables map[string]string) *Node {
	with := *n
	with.Env.Getenv = func(name string) string { return cmp.Or(variables[name], n.Env.Getenv(name)) }
	return &with
}
