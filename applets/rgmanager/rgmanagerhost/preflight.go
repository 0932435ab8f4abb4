//go:build linux

package rgmanagerhost

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/preflight"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/volume"
)

// A preflight checks the services of a new cluster.conf on all nodes before it becomes active. This file carries the
// questions of package preflight to the members, and answers them on this node.
//
// Questions normally travel through the cluster engine, where they could be forged. A question about health checks may
// contain commands that run as root. It therefore uses the authenticated node API if the cluster has a secret.
//
// Before a change, a TakeOver has the members guard and stop the systemd units of new resources, and
// an Undo reverses that. The "loop" is the daemon's event loop. Only it may use the core, so other goroutines
// go through whenManaging, which runs a function there and fails while rgmanager is still starting.

// servePreflight has all members check the services that a new configuration adds or changes.
func (h *daemonHost) servePreflight(ctx context.Context, in api.PreflightRequest) (api.PreflightResult, error) {
	if in.GiveBack != 0 { // This is the config_version of a change that has ended.
		return preflight.GiveBack(ctx, in.GiveBack, h.askPreflight)
	}
	doc, err := config.Parse("the new configuration", []byte(in.Config))
	if err != nil {
		return api.PreflightResult{}, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	change := preflight.Change{Old: h.d.Conf(), New: config.Decode(doc), Rules: h.rules}
	if err := h.whenManaging(ctx, func() error { change.Local = h.Name(); return nil }); err != nil {
		return api.PreflightResult{}, err
	}
	if in.Compare != "" { // The request asks only how the nodes of this service differ.
		return change.Differences(ctx, in.Compare, h.askPreflight)
	}
	return change.Run(ctx, in, h.askPreflight)
}

// askHealthChecks is askPreflight over the node API.
func (h *daemonHost) askHealthChecks(ctx context.Context, q preflight.Trials) (map[string]api.NodeAnswer, error) {
	var nodes []string
	err := h.whenManaging(ctx, func() error {
		for _, id := range h.Core().QueryTargets() {
			nodes = append(nodes, h.nodeName(id))
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	op, out := preflight.TryHealthChecks, map[string]api.NodeAnswer{}
	local := op.Handle(api.TryHealthChecks.Via(api.NewClient(h.d.Env.FS)))
	members := peer.Client{Env: h.d.Env, Conf: h.d.Conf(), Local: rpc.Table{local}}
	for _, r := range peer.CallAll(ctx, members, nodes, op, api.HealthTrials{Checks: q}) {
		out[r.Node] = api.AnswerOf(r.Out)
		if r.Err != nil {
			out[r.Node] = unknownAnswer(fmt.Sprintf("cannot test the health checks on %s: %v", r.Node, r.Err))
		}
	}
	return out, nil
}

// unknownAnswer stands for the answer of a node that could not check.
func unknownAnswer(why string) api.NodeAnswer {
	return api.NodeAnswer{Findings: finding.List{{Level: finding.Unknown, Text: why}}}
}

// serveHealthChecks is the other side of askHealthChecks.
func (h *daemonHost) serveHealthChecks(ctx context.Context, in api.HealthTrials) ([]api.AnswerItem, error) {
	name, err := askCore(ctx, h, h.Name)
	if err != nil {
		return nil, err
	}
	q := preflight.Trials(in.Checks)
	return h.answerQuestion(ctx, h.d.Conf(), name, q, fromNodeAPI).Items(), nil
}

// trustInGroup says how to treat a question about health checks that has come through the cluster engine. It is
// accepted only if this node has no secret, because a cluster with a secret uses the node API. It is authentic only
// with the embedded engine, which has no network on which anybody could forge it.
func trustInGroup(env platform.Env, conf *config.Config) (accepted, authentic bool) {
	return !localnode.HasSecret(env, conf), !localnode.StackOf(env).HasNetwork()
}

// These are values for the argument authentic of answerQuestion.
const fromNodeAPI, mayBeForged = true, false

// answerQuestion answers a question on this node, outside the loop.
func (h *daemonHost) answerQuestion(
	ctx context.Context, conf *config.Config, name string, q preflight.Question, authentic bool,
) api.NodeAnswer {
	node := h.preflightNode(conf, name, &h.runs.runner)
	var guards []finding.Finding
	switch q.(type) {
	case preflight.Trials:
		node.Authentic, node.Started, node.Mask = authentic, h.startedHere(), h.maskAnswer
	case preflight.Comparison:
		node.Packages, node.Secret = &h.readiness.inventory.packages, localnode.Secret(h.d.Env, conf)
	case preflight.Undo: // Nothing can start while the cluster still guards its unit, or the data of PostgreSQL.
		guards = append(h.releaseGuards(ctx), h.keepGuards(ctx, node.Node)...)
	}
	answer := node.Answer(ctx, q)
	answer.Findings = append(guards, answer.Findings...)
	return answer
}

// askPreflight implements preflight.Ask: it puts a question to all members, and returns their answers by node name.
func (h *daemonHost) askPreflight(ctx context.Context, q preflight.Question) (map[string]api.NodeAnswer, error) {
	if trials, ok := q.(preflight.Trials); ok && localnode.HasSecret(h.d.Env, h.d.Conf()) {
		return h.askHealthChecks(ctx, trials)
	}
	text := preflight.Encode(q)
	if len(text) > state.MaxPreflight {
		return nil, fmt.Errorf("the change is too large to check (%d bytes); change fewer services at a time",
			len(text))
	}
	limit := preflight.Limit(q) + answersLimit
	nodes, answers, err := h.queryMembers(ctx, string(text), limit) // After an error, nodes is empty.
	out := map[string]api.NodeAnswer{}
	for _, id := range nodes {
		found, answered := answers[id]
		if !answered {
			found.Findings.Add(finding.Unknown,
				fmt.Sprintf("rgmanager on %s did not answer within %v", h.nodeName(id), phrase.Duration(limit)),
				`see "haobox status", and repeat the command`)
		}
		out[h.nodeName(id)] = found
	}
	return out, err
}

// answerPreflight answers a question that has come through the cluster engine. It is called in the loop, and does not
// wait: the checks run in a goroutine, which then has the loop send the answer.
func (h *daemonHost) answerPreflight(query executor.Query) {
	conf, name := h.d.Conf(), h.Name()
	go func() {
		q, err := preflight.Decode(query.Preflight)
		if err != nil {
			query.Findings = unknownAnswer(name + " cannot read the request").Items()
		} else {
			query.Findings = h.answerGroupQuestion(conf, name, q).Items()
		}
		h.d.Loop.Post(func() { h.sendPreflightAnswer(query, q) })
	}()
}

// sendPreflightAnswer sends the findings in query back to the node that has asked q. If q has changed something on
// this node, it also logs them. It must be called in the loop.
func (h *daemonHost) sendPreflightAnswer(query executor.Query, q preflight.Question) {
	if preflight.Alters(q) {
		for _, f := range query.Findings {
			h.d.Infof("For a configuration change from %s: %s", h.nodeName(query.Asker.Node), f.Text)
		}
	}
	query.From, query.Preflight = h.Self().Node, nil // A Query with From is an answer.
	h.Step(query)
}

// answerGroupQuestion is answerQuestion for a question that has come through the cluster engine.
func (h *daemonHost) answerGroupQuestion(conf *config.Config, name string, q preflight.Question) api.NodeAnswer {
	if _, ok := q.(preflight.Trials); !ok {
		return h.answerQuestion(h.ctx, conf, name, q, mayBeForged)
	}
	accepted, authentic := trustInGroup(h.d.Env, conf)
	if !accepted { // The text is read on the node that has asked, which would have used the node API with a secret.
		return unknownAnswer(name + " has a key that this node lacks")
	}
	return h.answerQuestion(h.ctx, conf, name, q, authentic)
}

// startedHere returns the set of services that are started on this node, or nil if this node manages no services. It
// must not be called in the loop.
func (h *daemonHost) startedHere() map[string]bool {
	started := map[string]bool{}
	err := h.whenManaging(h.ctx, func() error {
		for _, s := range h.Core().Status().Services {
			if s.State == api.ServiceStarted && s.Owner == h.Self().Node {
				started[s.ConfiguredName()] = true
			}
		}
		return nil
	})
	if err != nil {
		return nil
	}
	return started
}

// preflightNode returns this node for the checks of package preflight. Any goroutine may call it.
func (h *daemonHost) preflightNode(conf *config.Config, name string, r *resourceexec.Runner) preflight.Node {
	return preflight.Node{
		Node: rivals.ThisNode(h.d.Env, name), Machine: h.runs.machine, Rules: h.rules,
		Current: conf.Set(h.rules.Clone()), Validate: validateWith(r), Room: volume.Room, Metrics: conf.Metrics(),
	}
}

// validateWith returns a function that runs the action validate-all of an agent with r. Its result is the reason why a
// start would fail, or "" if the agent has found none.
func validateWith(r *resourceexec.Runner) func(context.Context, executor.RunAgent) string {
	return func(ctx context.Context, call executor.RunAgent) string {
		j := resourceexec.FromCall(call.Call, resource.AgentDir)
		j.ExpectFailure, j.Unmounted = true, call.UnmountedDirs
		res := r.Run(ctx, j)
		if !executor.ValidationFailed(res.Exit, res.Unknown || res.Canceled) {
			return ""
		}
		return cmp.Or(state.OneLine(res.Reason), fmt.Sprintf("validate-all exited with status %d", res.Exit))
	}
}
