package server

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/haobox/haobox/internal/admin/doctor"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/daemon/history"
)

// Node is what the module client.Module needs of the machine. Its methods are called at the same time, in a
// process that lives long: none may leave anything behind without a bound.
type Node interface {
	// Name returns this node's name in a configuration, or "".
	Name(conf *config.Config) string
	// Facts asks the daemons for what "haobox status" shows.
	Facts(ctx context.Context) health.Facts
	// Doctor returns what "haobox doctor" finds.
	Doctor(ctx context.Context) ([]doctor.Finding, error)
}

// consoleFunctions are what luci needs beyond the original's functions.
func consoleFunctions() []function {
	const m = client.Module
	return []function{
		{m, "status", readOnly, shortLimit, (*Worker).liveStatus},
		{m, "timeline", readOnly, shortLimit, (*Worker).timeline},
		{m, client.CheckConf, readOnly, shortLimit, (*Worker).checkConf},
		{m, "doctor", readOnly, shortLimit, (*Worker).doctor},
		{m, "fence_history", readOnly, shortLimit, (*Worker).fenceHistory},
		{m, "fence_agents", readOnly, shortLimit, (*Worker).fenceAgents},
		{m, "fence_agent", readOnly, shortLimit, (*Worker).fenceAgent},
		{m, "resource_agents", readOnly, shortLimit, (*Worker).resourceAgents},
	}
}

func asJSON(v any) (ricci.Vars, error) {
	text, err := json.Marshal(v)
	return ricci.Vars{ricci.String(client.Result, string(text))}, err
}

// relay returns an answer as JSON, or its error.
func relay[T any](answer T, err error) (ricci.Vars, error) {
	if err != nil {
		return nil, err
	}
	return asJSON(answer)
}

// timeline returns what is known. It fails only if that is nothing because a
// daemon does not answer: the status reports such a daemon anyway.
func (w *Worker) timeline(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	s := w.monitor.current()
	if s.conf == nil {
		return nil, ricci.ErrNoConfig
	}
	// In this order: no start is shown without the fencing before it.
	decisions, silent := w.daemons(QuestionLimit).Decisions(ctx)
	if silent != nil {
		// The file stands in for the daemon, whose error is the one to report.
		saved, _ := w.history(api.RGManager, s.conf).Events(ctx, api.EventQuery{Kind: api.EventDecided})
		decisions = history.Decisions(saved[max(0, len(saved)-status.MaxMarks):], nil)
	}
	past, err := w.history(api.Fenced, s.conf).Events(ctx, api.EventQuery{})
	err = cmp.Or(silent, err)
	events := status.Timeline(s.events, past, decisions, s.conf)
	if err != nil && len(events) == 0 {
		return nil, err
	}
	return asJSON(events)
}

func (w *Worker) checkConf(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	doc, err := confOf(in)
	if err != nil {
		return nil, err
	}
	plan, err := w.Rollout.Plan(ctx, doc)
	if err != nil {
		return nil, err
	}
	wanted, _ := in.Bool(client.WithPreflight)
	if wanted && len(plan.Differences) > 0 {
		plan.Problems = w.Rollout.Preflight(ctx, config.Decode(doc)).Problems
	}
	return asJSON(plan)
}

func (w *Worker) fenceHistory(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	past, err := w.history(api.Fenced, w.monitor.current().conf).Events(ctx, api.EventQuery{})
	if past == nil {
		return nil, err
	}
	return asJSON(history.Ops(past))
}

func (w *Worker) history(daemon api.Daemon, conf *config.Config) history.Source {
	return history.Source{Daemon: daemon, Client: w.daemons(QuestionLimit), Files: w.Env.FS, Conf: conf}
}

func (w *Worker) doctor(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	return relay(w.Node.Doctor(ctx))
}

func (w *Worker) fenceAgents(context.Context, ricci.Vars) (ricci.Vars, error) {
	return asJSON(slices.Sorted(maps.Keys(edit.InstalledFenceAgents(w.Env))))
}

func (w *Worker) fenceAgent(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	file, installed := edit.InstalledFenceAgents(w.Env)[in.String("agent")]
	if !installed {
		return nil, fmt.Errorf("the fence agent %.80q is not installed on this node", in.String("agent"))
	}
	a, err := edit.AskFenceAgent(ctx, w.Env, file)
	if err != nil {
		return nil, err
	}
	return asJSON(a)
}

// resourceAgents returns the metadata of the agents that are not part of haobox.
func (w *Worker) resourceAgents(ctx context.Context, _ ricci.Vars) (ricci.Vars, error) {
	rules, err := resource.LoadRules(ctx, w.Env.FS, w.Env.Runner, resource.AgentDir, nil)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	ours, metadata := resource.Builtin(), map[string]string{}
	for _, r := range rules {
		if ours.Find(r.Type) == nil {
			metadata[r.Agent] = string(r.Metadata())
		}
	}
	return asJSON(metadata)
}
