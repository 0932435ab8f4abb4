//go:build linux

// This file watches the certificates of the fence devices, so that one that expires is reported before a fencing needs
// it. As a side effect, each inspection saves the addresses of the devices, for a time without a name server.

package fencedhost

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// inspectEvery is how often each node connects to the fence devices without a login. inspectAgain takes its place
// while a certificate is a problem or a server was not reached, so that the repair shows soon. Our choice.
const (
	inspectEvery = time.Hour
	inspectAgain = time.Minute
)

// certificateWatch is what this node knows of the certificates of its fence devices. Any goroutine may use it.
type certificateWatch struct {
	// known is nil before the first inspection.
	known atomic.Pointer[[]selfcheck.Certificate]
	// due holds the request for the next inspection. It has room for one, so further requests merge with that.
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

// store keeps the result of an inspection. For a server that was not reached, Expires is zero, and the last result is
// kept.
func (w *certificateWatch) store(found []selfcheck.Certificate) {
	found, before := slices.Clone(found), w.all()
	for i, c := range found {
		same := func(o selfcheck.Certificate) bool { return o.Device == c.Device && o.Address == c.Address }
		if k := slices.IndexFunc(before, same); k >= 0 && c.Expires.IsZero() {
			found[i] = before[k]
		}
	}
	w.known.Store(&found)
}

// certificateProblems returns the problems with the certificates, for this node's report. Any goroutine may call it.
func (h *daemonHost) certificateProblems() []finding.Finding {
	return selfcheck.Certificates(h.Now(), h.certificates.all())
}

// inspectDevices inspects the fence devices until the daemon ends. When a certificate stops or starts to work, the
// earlier tests of the fence devices (their proofs) are out of date, so it has the core repeat them.
func (h *daemonHost) inspectDevices() {
	const allDevices = ""
	wasInvalid := false
	for h.ctx.Err() == nil {
		found := h.opts.Drivers.Inspect(h.ctx, h.agentEnv, h.d.Conf(), allDevices)
		h.certificates.store(found)
		problems, pause := h.certificateProblems(), inspectEvery
		unreached := func(c selfcheck.Certificate) bool { return c.Expires.IsZero() }
		if problems != nil || slices.ContainsFunc(found, unreached) {
			pause = inspectAgain
		}
		invalid := slices.ContainsFunc(problems, func(x finding.Finding) bool {
			return x.Kind == statuspage.KindCertificateInvalid
		})
		if invalid != wasInvalid {
			h.d.Loop.Post(func() { h.Step(fencing.ProveAgain{}) })
		}
		wasInvalid = invalid
		again, stop := h.d.Env.Clock.After(pause)
		select {
		case <-h.certificates.due:
		case <-again:
		case <-h.ctx.Done():
		}
		stop()
	}
}
