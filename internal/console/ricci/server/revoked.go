// This file cuts off a client whose trust ends while it is connected.

package server

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/console/ricci"
)

// revokeLimit is how long a connection outlives the trust in its client. It gets no
// answer in that time. Our choice: as often as the worker looks around for a client that waits.
const revokeLimit = 2 * time.Second

// stillTrusted asks whether the client's certificate counts, and notes its use.
func (s *session) stillTrusted() bool {
	valid := s.l.Clients.Use(s.certs, s.from, s.l.Clock.Now())
	s.trustedByCertificate.Store(valid)
	return valid
}

// recheckTrust reports whether the client's certificate still counts, or the key that a member has used.
func (s *session) recheckTrust(ctx context.Context) bool {
	if !s.member {
		return s.stillTrusted()
	}
	valid, _ := s.l.Keyring.Lookup(ctx, s.conn.ConnectionState().ServerName, s.conn.RemoteAddr())
	return valid != nil
}

// untilRevoked closes the connection and ends the context when the trust in the client ends.
func (s *session) untilRevoked(ctx context.Context) (_ context.Context, stop func()) {
	ctx, end := context.WithCancel(ctx)
	var idle sync.WaitGroup
	idle.Go(func() {
		for s.l.Clock.Sleep(ctx, revokeLimit) == nil {
			if s.wasRevoked() {
				s.l.Log.Infof("%v: its certificate is no longer trusted; closed the connection", s.from)
				s.conn.NetConn().Close()
				end()
			}
		}
	})
	return ctx, func() { end(); idle.Wait() }
}

// wasRevoked reports whether somebody else has ended the trust in the client's certificate.
func (s *session) wasRevoked() bool {
	if !s.trustedByCertificate.Load() {
		return false
	}
	if s.l.Clients.Known(s.certs, s.l.Clock.Now()) {
		return false
	}
	// The client may have given up its trust itself while the store was read. It must still get the answer to that.
	return s.trustedByCertificate.Load()
}

// unlessRevoked withholds an answer from a client whose trust has ended while it waited. A client
// of the cluster's key may have changed or wiped that key itself, so it is only denied secrets.
func (s *session) unlessRevoked(ctx context.Context, r *ricci.Request, a *ricci.Answer) *ricci.Answer {
	byKey := !s.trustedByCertificate.Load()
	if byKey && !fetchesSecrets(r) {
		return a
	}
	if s.recheckTrust(ctx) {
		return a
	}
	s.setTrusted(false)
	return &ricci.Answer{Code: ricci.AuthenticationRequired}
}

func fetchesSecrets(r *ricci.Request) bool {
	return r.Batch != nil && slices.ContainsFunc(r.Batch.Modules, func(m ricci.Module) bool {
		return slices.ContainsFunc(m.Requests, func(c ricci.Call) bool {
			return strings.HasPrefix(c.Function, "get_")
		})
	})
}
