//go:build linux

package machine

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/agents/initsys"
	"github.com/haobox/haobox/internal/services/applog"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/healthcheck"
	"github.com/haobox/haobox/internal/services/runner"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

// This file publishes what an application has written before it failed on this node. Nothing waits for that, and
// nothing goes back to the core (docs/adr/0147).

// maxUnreadOutputs is how many failures may wait for their output to be read. Further ones get none. Our choice.
const maxUnreadOutputs = 64

// maxOutputReaders is how many clients may have the present output read at a time. Our choice: each costs a process.
const maxOutputReaders = 4

// outputReader reads the output of one failure at a time, so that a journal that hangs costs one process.
type outputReader struct {
	// startedAt is when this node last began to start each service. It belongs to the loop.
	startedAt map[string]time.Time
	unread    chan failure
}

// failure is an event of the kind EventOutput, with the places where its lines are.
type failure struct {
	api.Event
	started time.Time
	outputSources
}

// outputSources are the places where applications write their lines.
type outputSources struct{ units, files []string }

// add adds the output of a resource.
func (f *outputSources) add(n *resource.Node) {
	if kind := n.Resource.Rule.Type; kind == "systemd" {
		f.units = append(f.units, initsys.UnitName(n.Get("unit")))
	} else {
		f.files = append(f.files, agents.OutputFile(kind, n.Resource.Name()))
	}
}

func (m *machine) newFailure(service, reason string) failure {
	now := m.Now()
	return failure{started: m.output.startedAt[service], Event: api.Event{
		Time: now.UTC(), Kind: api.EventOutput, ID: fmt.Sprint(now.UnixNano(), "/", m.Self().Node),
		Node: m.Name(), Service: service, Detail: reason, Reporter: true,
	}}
}

// queue does not wait.
func (r *outputReader) queue(f failure) {
	select {
	case r.unread <- f:
	default:
	}
}

// explainAgent takes the result of an agent. If an application has failed, it has its output read.
func (m *machine) explainAgent(a executor.RunAgent, j runner.Job, res runner.Result) {
	if res.Reason == "" || res.Unknown || res.Canceled || j.ExpectFailure {
		return
	}
	f := m.newFailure(a.Service, res.Reason)
	if res.Report.Output != nil {
		f.Output = res.Report.Output
		m.output.queue(f)
		return
	}
	if !a.Call.Node.IsApplication() || j.Action != "start" && j.Action != "status" {
		return
	}
	f.add(a.Call.Node)
	if f.units == nil { // The agent of a unit only repeats the reason.
		f.Output = res.Lines
	}
	m.output.queue(f)
}

// explainChecks passes the reports of a watch on to next. When the service begins to fail, it tells the observer
// and has the output read.
func (m *machine) explainChecks(t healthcheck.Target, next func(healthcheck.Report)) func(healthcheck.Report) {
	var was api.HealthState
	return func(r healthcheck.Report) {
		if r.State == api.HealthFailing && was != r.State && !t.Peer {
			m.observer.noteCheck(t.Service, r.FailingFor)
			f := m.newFailure(t.Service, "it is not serving: "+r.Text)
			for _, top := range t.Trees {
				top.All(f.add)
			}
			if r.Output != "" {
				f.Output = []string{"Response: " + r.Output}
			}
			m.output.queue(f)
		}
		was = r.State
		next(r)
	}
}

// maskAnswer returns an answer to a health check without the known secrets, or "". It must not be called in the loop.
func (m *machine) maskAnswer(answer string) string {
	if answer == "" {
		return ""
	}
	named, err := secrets.Values(m.d.Env.FS)
	if err != nil {
		return ""
	}
	known := config.NewRedactor()
	for _, value := range named {
		known.Learn(value)
	}
	return known.Text(m.Conf().Redactor().Text(answer))
}

// noteStart takes a change of a service.
func (m *machine) noteStart(c executor.Changed) {
	switch {
	case c.New.Owner != m.Self().Node:
		delete(m.output.startedAt, c.Old.Name)
	case c.New.State == api.ServiceStarting && (c.Old.State != c.New.State || c.Old.Owner != c.New.Owner):
		m.output.startedAt[c.New.Name] = m.Now()
	}
}

// readOutputs runs beside the loop until the daemon ends.
func (m *machine) readOutputs() {
	for {
		select {
		case f := <-m.output.unread:
			m.readOutput(f)
		case <-m.ctx.Done():
			return
		}
	}
}

func (m *machine) readOutput(f failure) {
	lines := f.read(m.ctx, m.d.Env, f.started, f.Time)
	known, err := config.LoadRedactor(m.d.Env.FS)
	if err != nil {
		m.d.Warnf("the output of %s is not kept, because its secrets could not be masked: %v", f.Service, err)
		return
	}
	f.Detail, f.Output = applog.Line(f.Detail, known), applog.Clean(append(lines, f.Output...), known)
	if f.Output != nil {
		m.d.Events.Publish(f.Event)
	}
}

// read returns the lines that were written between two times. They may have secrets.
func (f *outputSources) read(ctx context.Context, env platform.Env, from, to time.Time) (lines []string) {
	for _, file := range f.files {
		lines = append(lines, applog.File(env.FS, file, from)...)
	}
	if f.units != nil {
		_ = env.Clock.Sleep(ctx, applog.JournalDelay-max(0, env.Clock.Now().Sub(to)))
		lines = append(lines, applog.Journal(ctx, env.Runner, withParts(ctx, f.units), from, to)...)
	}
	return lines
}

// lastOutput answers with the last lines of a service on this node, whether it has failed or not.
func (m *machine) lastOutput(r *http.Request) (any, error) {
	var sources outputSources
	err := m.whenManaging(r.Context(), func() error {
		if top := m.Resources().ByID(r.URL.Query().Get("service")); top != nil {
			top.All(sources.add)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	known, err := config.LoadRedactor(m.d.Env.FS)
	if err != nil {
		return nil, fmt.Errorf("mask the secrets in the output: %w", err)
	}
	return applog.Clean(sources.read(r.Context(), m.d.Env, time.Time{}, m.Now().Add(-applog.JournalDelay)), known), nil
}

// withParts adds the units that belong to some units, as far as systemd answers.
func withParts(ctx context.Context, units []string) []string {
	ctx, cancel := context.WithTimeout(ctx, agents.UnitQueryLimit)
	defer cancel()
	for _, name := range units {
		if group, err := initsys.UnitGroupOf(ctx, systemd.Manager{}.Describe, name); err == nil {
			for _, u := range group.Members() {
				units = append(units, u.Name)
			}
		}
	}
	return slices.Compact(units)
}
