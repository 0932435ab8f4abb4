// This file cuts off a client whose trust ends while it is connected. A client is trusted either by its certificate,
// which an administrator can revoke, or as a member that has the cluster's key, which can be changed. The trust is
// checked before each request and again before its answer is sent. A certificate is also checked every revokeLimit.

package server

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/ricci"
)

// revokeLimit is how long a connection may stay open after its client's certificate was revoked. The client gets no
// answer in that time. Our choice.
const revokeLimit = 2 * time.Second

// refreshTrust reports whether the client's certificate is trusted now. It records the use of the certificate in the
// listener's store of trusted clients, and the result in s.trustedByCertificate.
func (s *session) refreshTrust() bool {
	valid := s.l.Clients.Use(s.certs, s.from, s.l.Clock.Now())
	s.trustedByCertificate.Store(valid)
	return valid
}

// recheckTrust reports whether the client is still trusted: a member by the key of its handshake, and any other client
// by its certificate.
func (s *session) recheckTrust(ctx context.Context) bool {
	if !s.member {
		return s.refreshTrust()
	}
	// The TLS server name identifies the key. If the lookup fails, found is nil, and the member is no longer trusted.
	found, _ := s.l.Keyring.Lookup(ctx, s.conn.ConnectionState().ServerName, s.conn.RemoteAddr())
	return found != nil
}

// untilRevoked starts a goroutine that closes the connection and cancels the returned context when the client's
// certificate is revoked. The caller must call stop, which ends that goroutine and waits for it.
func (s *session) untilRevoked(ctx context.Context) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for s.l.Clock.Sleep(ctx, revokeLimit) == nil {
			if s.wasRevoked() {
				s.l.Log.Infof("%v: its certificate is no longer trusted; closed the connection", s.from)
				s.conn.NetConn().Close()
				cancel() // This also ends the loop.
			}
		}
	})
	return ctx, func() { cancel(); watcher.Wait() }
}

// wasRevoked reports whether somebody else has ended the trust in the client's certificate.
func (s *session) wasRevoked() bool {
	if !s.trustedByCertificate.Load() {
		return false
	}
	if s.l.Clients.Known(s.certs, s.l.Clock.Now()) {
		return false
	}
	// Read the flag again. While the store was read, the client may have sent Unauthenticate, which clears the flag
	// and then removes the certificate. That is not a revocation, and the client must still get its answer.
	return s.trustedByCertificate.Load()
}

// unlessRevoked returns the answer a, or a refusal if the trust in the client has ended while the request ran.
//
// A member is treated more leniently, because its own request may have changed or wiped the cluster's key. It still
// gets the answer, unless that may contain secrets.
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

// fetchesSecrets reports whether a request calls a function such as get_cluster.conf, whose result has passwords.
func fetchesSecrets(r *ricci.Request) bool {
	return r.Batch != nil && slices.ContainsFunc(r.Batch.Modules, func(m ricci.Module) bool {
		return slices.ContainsFunc(m.Requests, func(c ricci.Call) bool {
			return strings.HasPrefix(c.Function, "get_")
		})
	})
}
