//go:build linux

package machine

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/rivals"
	"github.com/haobox/haobox/internal/services/runner"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/internal/services/trial"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform/volume"
)

// trial has all members check the services that a new configuration adds or changes.
func (m *machine) trial(ctx context.Context, in *api.Trial) (any, error) {
	if in.GiveBack != 0 {
		return trial.GiveBack(ctx, in.GiveBack, m.askTrial)
	}
	doc, err := config.Parse("the new configuration", []byte(in.Config))
	if err != nil {
		return nil, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	return trial.Change{Old: m.d.Conf(), New: config.Decode(doc), Rules: m.rules}.Run(ctx, *in, m.askTrial)
}

// askTrial implements trial.Ask.
func (m *machine) askTrial(ctx context.Context, q trial.Question) (map[string][]api.Finding, error) {
	text, _ := json.Marshal(q) // It has only strings and booleans.
	if len(text) > state.MaxTrial {
		return nil, fmt.Errorf("too much changes at once to be checked: %d bytes; change fewer services", len(text))
	}
	limit := q.Limit() + answersLimit
	nodes, answers, err := m.survey(ctx, string(text), limit)
	out := map[string][]api.Finding{}
	for _, id := range nodes {
		found, answered := answers[id]
		if !answered {
			found = []api.Finding{{
				Verdict: api.SeverityUnknown, Fix: `see "haobox status", and repeat the command`,
				Text: fmt.Sprintf("rgmanager on %s has not answered within %v", m.nodeName(id), limit),
			}}
		}
		out[m.nodeName(id)] = found
	}
	return out, err
}

// answerTrial answers the question of a trial, outside the loop.
func (m *machine) answerTrial(s executor.Survey) {
	conf, name := m.d.Conf(), m.Name()
	go func() {
		node := m.trialNode(conf, name, &m.runs.runner)
		var q trial.Question
		if err := json.Unmarshal([]byte(s.Trial), &q); err != nil {
			s.Findings = []api.Finding{{Verdict: api.SeverityUnknown, Text: name + " cannot read the question"}}
		} else {
			s.Findings = node.Answer(m.ctx, q)
		}
		m.d.Loop.Post(func() {
			if q.TakeOver || q.GiveBack {
				for _, f := range s.Findings {
					m.d.Infof("For a new configuration of %s: %s", m.nodeName(s.Asker.Node), f.Text)
				}
			}
			s.From, s.Trial = m.Self().Node, ""
			m.Step(s)
		})
	}()
}

// trialNode returns this node for the checks of package trial. Any goroutine.
func (m *machine) trialNode(conf *config.Config, name string, r *runner.Runner) trial.Node {
	return trial.Node{
		Node: rivals.ThisNode(m.d.Env, name), Machine: m.runs.machine, Rules: m.rules,
		Current: conf.Set(m.rules.Clone()), Validate: validateWith(r), Room: volume.Room,
	}
}

// validateWith returns a trial.Node.Validate that uses a runner.
func validateWith(r *runner.Runner) func(context.Context, executor.RunAgent) string {
	return func(ctx context.Context, call executor.RunAgent) string {
		j := runner.FromCall(call.Call, resource.AgentDir)
		j.ExpectFailure, j.Unmounted = true, call.UnmountedDirs
		res := r.Run(ctx, j)
		if !executor.Objects(res.Exit, res.Unknown || res.Canceled) {
			return ""
		}
		return cmp.Or(state.OneLine(res.Reason), fmt.Sprintf("validate-all has the exit status %d", res.Exit))
	}
}
