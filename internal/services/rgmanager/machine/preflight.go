//go:build linux

package machine

import (
	"cmp"
	"context"
	"crypto/cipher"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/preflight"
	"github.com/haobox/haobox/internal/services/rivals"
	"github.com/haobox/haobox/internal/services/runner"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/internal/util/severity"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/volume"
)

// servePreflight has all members check the services that a new configuration adds or changes.
func (m *machine) servePreflight(ctx context.Context, in *api.PreflightRequest) (any, error) {
	if in.GiveBack != 0 {
		return preflight.GiveBack(ctx, in.GiveBack, m.askPreflight)
	}
	doc, err := config.Parse("the new configuration", []byte(in.Config))
	if err != nil {
		return nil, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	change := preflight.Change{Old: m.d.Conf(), New: config.Decode(doc), Rules: m.rules, Cipher: m.preflightCipher}
	return change.Run(ctx, *in, m.askPreflight)
}

// preflightCipher implements preflight.Cipher.
func (m *machine) preflightCipher() (cipher.AEAD, error) {
	return channel.Cipher(m.d.Env, m.d.Conf(), "preflight")
}

// questions has the digests of the preflights of health checks that this process has answered. It is safe for
// concurrent use.
type questions struct{ digests sync.Map }

// authentic implements preflight.Node.Authentic. The embedded engine has no network on which to forge anything.
func (q *questions) authentic(env platform.Env, conf *config.Config, sealed []byte) bool {
	if !localnode.OnCorosync(env) {
		return true
	}
	if !localnode.HasSecret(env, conf) {
		return false
	}
	_, replayed := q.digests.LoadOrStore(sha256.Sum256(sealed), true)
	return !replayed
}

// askPreflight implements preflight.Ask.
func (m *machine) askPreflight(ctx context.Context, q preflight.Question) (map[string][]api.Finding, error) {
	text, _ := json.Marshal(q) // It has only strings and booleans.
	if len(text) > state.MaxPreflight {
		return nil, fmt.Errorf("too much changes at once to be checked: %d bytes; change fewer services", len(text))
	}
	limit := q.Limit() + answersLimit
	nodes, answers, err := m.queryMembers(ctx, string(text), limit)
	out := map[string][]api.Finding{}
	for _, id := range nodes {
		found, answered := answers[id]
		if !answered {
			found = []api.Finding{{
				Verdict: severity.Unknown, Fix: `see "haobox status", and repeat the command`,
				Text: fmt.Sprintf("rgmanager on %s has not answered within %v", m.nodeName(id), limit),
			}}
		}
		out[m.nodeName(id)] = found
	}
	return out, err
}

// answerPreflight answers the question of a preflight, outside the loop.
func (m *machine) answerPreflight(s executor.Query) {
	conf, name := m.d.Conf(), m.Name()
	go func() {
		node := m.preflightNode(conf, name, &m.runs.runner)
		var q preflight.Question
		if err := json.Unmarshal(s.Preflight, &q); err != nil {
			s.Findings = []api.Finding{{Verdict: severity.Unknown, Text: name + " cannot read the question"}}
		} else {
			if q.HealthChecks != nil {
				node.Cipher, node.Started, node.Mask = m.preflightCipher, m.startedHere(), m.maskAnswer
				node.Authentic = func(sealed []byte) bool { return m.answered.authentic(m.d.Env, conf, sealed) }
			}
			s.Findings = node.Answer(m.ctx, q)
		}
		m.d.Loop.Post(func() {
			if q.TakeOver || q.GiveBack {
				for _, f := range s.Findings {
					m.d.Infof("For a new configuration of %s: %s", m.nodeName(s.Asker.Node), f.Text)
				}
			}
			s.From, s.Preflight = m.Self().Node, nil
			m.Step(s)
		})
	}()
}

// startedHere returns preflight.Node.Started, from outside the loop. It is nil if this node manages no services.
func (m *machine) startedHere() map[string]bool {
	started := map[string]bool{}
	err := m.whenManaging(m.ctx, func() error {
		for _, s := range m.Core().Status().Services {
			if s.State == api.ServiceStarted && s.Owner == m.Self().Node {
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

// preflightNode returns this node for the checks of package preflight. Any goroutine.
func (m *machine) preflightNode(conf *config.Config, name string, r *runner.Runner) preflight.Node {
	return preflight.Node{
		Node: rivals.ThisNode(m.d.Env, name), Machine: m.runs.machine, Rules: m.rules,
		Current: conf.Set(m.rules.Clone()), Validate: validateWith(r), Room: volume.Room,
	}
}

// validateWith returns a preflight.Node.Validate that uses a runner.
func validateWith(r *runner.Runner) func(context.Context, executor.RunAgent) string {
	return func(ctx context.Context, call executor.RunAgent) string {
		j := runner.FromCall(call.Call, resource.AgentDir)
		j.ExpectFailure, j.Unmounted = true, call.UnmountedDirs
		res := r.Run(ctx, j)
		if !executor.ValidationFailed(res.Exit, res.Unknown || res.Canceled) {
			return ""
		}
		return cmp.Or(state.OneLine(res.Reason), fmt.Sprintf("validate-all has the exit status %d", res.Exit))
	}
}
