// This file is the listener's part of the node API. It finds out from the TLS handshake who calls, and passes the call
// on to the worker, ricci's root process. There are five kinds of callers:
//   - A member is another node. It has the cluster's key.
//   - A console, such as luci, has a certificate that this node trusts.
//   - A guest is a machine that wants to join. It has the token of an invitation.
//   - A node without a key makes a first contact. It has cluster.conf, and may call one operation.
//   - Anybody else is a stranger, and is refused.
//
// A session is one connection, and s.l is its listener. The number of connections is limited. s.place.Known says who
// owns this one, so that a stranger can no longer crowd it out.

package server

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/netip"
	"slices"

	"github.com/haobox/haobox/applets/haobox/setup/invitation"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

var errNotTrusted = errors.New("the node does not trust this client")

// chooseTLS returns the configuration for a client. The server name chooses the key: a member gets the cluster's,
// and everybody else the node's own. A guest gets the one that its token names.
func (s *session) chooseTLS(hello *tls.ClientHelloInfo) (*tls.Config, error) {
	if slices.Contains(hello.SupportedProtos, invitation.Protocol) {
		return s.l.Guests.TLS(hello.Context())
	}
	settings, err := s.l.Keyring.Lookup(hello.Context(), hello.ServerName, hello.Conn.RemoteAddr())
	if err != nil {
		s.l.Log.Warnf("no answer from ricci's worker: %v", err)
		return nil, err
	}
	s.member = settings != nil
	if s.member {
		// The client ccs also needs the node's own certificate, if it has called the node by another name. Lookup
		// makes new settings with one certificate for each call, so they may be changed here.
		chain := &settings.Certificates[0].Certificate
		*chain = append(*chain, s.l.TLS.Certificates[0].Certificate[0])
		return settings, nil
	}
	settings, s.firstContact, err = s.l.Keyring.LookupFirstContact(hello.ServerName, hello.Conn.RemoteAddr())
	if settings != nil || err != nil {
		return settings, err
	}
	settings = s.l.TLS.Clone()
	if slices.Contains(hello.SupportedProtos, peer.Protocol) {
		settings.NextProtos, settings.MinVersion = []string{peer.Protocol}, tls.VersionTLS13
	}
	return settings, nil
}

// serveAPI answers one call. It does not read the body of a stranger's request.
func (s *session) serveAPI(ctx context.Context) {
	switch {
	case s.member:
		s.place.Known("member " + peer.NameOf(s.conn))
		peer.ServeMember(ctx, s.conn, s.l.API)
	case s.firstContact != "":
		peer.ServeFirstContact(ctx, s.conn, s.l.API, s.firstContact)
	case len(s.certs) > 0 && s.refreshTrust():
		s.setTrusted(true)
		ctx, stop := s.untilRevoked(ctx)
		defer stop()
		peer.Serve(ctx, s.conn, rpc.Handler(fromConsole{s, ctx}))
	default:
		peer.Serve(ctx, s.conn, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			unixhttp.Fail(w, http.StatusUnauthorized, errNotTrusted)
		}))
	}
}

// serveGuest answers one call of a machine that wants to join. It is a stranger until it has shown a valid token.
func (s *session) serveGuest(ctx context.Context) {
	from, _ := netip.ParseAddrPort(s.conn.RemoteAddr().String()) // A guest without an address is refused.
	peer.Serve(ctx, s.conn, s.l.Guests.Handler(from, func() { s.place.Known("guest " + s.from.String()) }))
}

// fromConsole is the endpoint of a client whose certificate is trusted.
type fromConsole struct {
	*session
	// trusted ends when the trust does, or the listener stops.
	trusted context.Context
}

// Call implements rpc.Endpoint. An operation that changes something continues if the client disconnects, because a
// restart of luci must not cancel it. The end of the trust in the client does cancel it.
func (s fromConsole) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	if !s.refreshTrust() {
		return rpc.Reply{}, rpc.Unreachable(errNotTrusted)
	}
	id, name := trust.ID(s.certs[0].Raw), fold.Short(s.certs[0].Subject.CommonName, maxName)
	// Replace the origin, so that a console cannot claim to be a member or a guest.
	r.Origin = rpc.Origin{User: fold.Short(r.User, maxName), Console: cmp.Or(name, id), Call: r.Call}
	// Log every call, except a read that any viewer may make: its answer has no secrets. A newer worker may have
	// operations that this process does not know. row is then empty, so the call is treated as a change.
	row, _ := s.l.Operations.Find(r.Operation)
	if !row.ReadOnly || row.Permission != access.View {
		s.l.Log.Infof("%v: %s; certificate %s, name %s, user %s",
			s.from, Describe(s.l.Operations, r), id, quote(name), quote(r.User))
	}
	if !row.ReadOnly {
		ctx = s.trusted
	}
	// luci shows progress and errors to all of its users, so remove what they quote from the answers of applications.
	reply, err := s.l.API.Call(ctx, r, func(line string) { progress(api.WithoutAnswers(line)) })
	if reply.Error != nil {
		reply.Error.Text = api.WithoutAnswers(reply.Error.Text)
	}
	// A client that has lost the trust meanwhile gets no reply. The operation has run, so the error is not
	// Unreachable.
	if !s.refreshTrust() {
		return rpc.Reply{}, errNotTrusted
	}
	return reply, err
}

// Describe returns the operation of a request and its target, for a log.
func Describe(table rpc.Table, r rpc.Request) string {
	row, err := table.Find(r.Operation)
	if err != nil {
		return quote(r.Operation)
	}
	if target := row.Target(r.Input); target != "" {
		return row.Name + " " + quote(target)
	}
	return row.Name
}
