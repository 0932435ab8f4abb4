//go:build linux

// This file watches the certificates of the fence devices, and keeps their addresses known: docs/adr/0151.

package fencedhost

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/statuspage"
)

// inspectEvery is how often each node connects to the fence devices without a login. inspectAgain takes its place
// while a certificate is a problem or a server was not reached, so that the repair shows soon. Ours.
const (
	inspectEvery = time.Hour
	inspectAgain = time.Minute
)

// certificateWatch is what this node knows of the certificates of its fence devices. Any goroutine may use it.
type certificateWatch struct {
	// known is nil before the first inspection.
	known atomic.Pointer[[]selfcheck.Certificate]
	// due holds the request for the next inspection.
	due chan struct{}
}

func (w *certificateWatch) all() []selfcheck.Certificate {
	if known := w.known.Load(); known != nil {
		return *known
	}
	return nil
}

// request orders an inspection, and does not wait.
func (w *certificateWatch) request() {
	select {
	case w.due <- struct{}{}:
	default:
	}
}

// take keeps the result of an inspection. For a server that was not reached, the last result stands.
func (w *certificateWatch) take(found []selfcheck.Certificate) {
	found, before := slices.Clone(found), w.all()
	for i, c := range found {
		same := func(o selfcheck.Certificate) bool { return o.Device == c.Device && o.Address == c.Address }
		if k := slices.IndexFunc(before, same); k >= 0 && c.Expires.IsZero() {
			found[i] = before[k]
		}
	}
	w.known.Store(&found)
}

// certificateProblems returns those of this node's report. Any goroutine may call it.
func (m *machine) certificateProblems() []api.Problem {
	return selfcheck.Certificates(m.Now(), m.certificates.all())
}

// inspectDevices inspects the fence devices until the daemon ends. When a certificate stops or starts to work, the
// proofs of fencing are no longer true.
func (m *machine) inspectDevices() {
	wasInvalid := false
	for m.ctx.Err() == nil {
		found := m.opts.Drivers.Inspect(m.ctx, m.agentEnv, m.d.Conf(), "")
		m.certificates.take(found)
		problems, pause := m.certificateProblems(), inspectEvery
		unreached := func(c selfcheck.Certificate) bool { return c.Expires.IsZero() }
		if problems != nil || slices.ContainsFunc(found, unreached) {
			pause = inspectAgain
		}
		invalid := slices.ContainsFunc(problems, func(x api.Problem) bool {
			return x.Kind == statuspage.KindCertificateInvalid
		})
		if invalid != wasInvalid {
			m.d.Loop.Post(func() { m.Step(fencing.ProveAgain{}) })
		}
		wasInvalid = invalid
		again, stop := m.d.Env.Clock.After(pause)
		select {
		case <-m.certificates.due:
		case <-again:
		case <-m.ctx.Done():
		}
		stop()
	}
}
