// This file is ricci's listener, the unprivileged process that faces the network. It does the TLS handshake, decides
// whether the client is trusted, and passes the requests of trusted clients on to the worker, which runs as root.
//
// A client is trusted if it has the cluster's key (a member), or if it has once given the password of the user ricci,
// after which its certificate is stored. Any other client is a stranger. A gate.Room bounds the connections, so that
// strangers cannot push out trusted clients. "The original" is the ricci of RHEL 6.

package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/haobox/setup/invitation"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/internal/util/idle"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// These times and numbers are the original's, unless their comment says otherwise.
const (
	handshakeLimit = 30 * time.Second
	receiveLimit   = 120 * time.Second
	sendLimit      = 120 * time.Second
	// turnLimit bounds the wait of a password for the checks before it. Our choice.
	turnLimit = time.Minute
	// The fourth wrong password ends the connection.
	maxWrong = 4
	// MaxClients is the number of connections for trusted clients in a Room. Our choice: the original took eleven in
	// all.
	MaxClients = 256
)

// Listener talks to clients, and passes the requests of trusted ones on to the worker.
// Its exported fields are set before Serve.
type Listener struct {
	Clock platform.Clock
	Log   Log
	// TLS has the certificate of this node.
	TLS *tls.Config
	// Clients are those that have authenticated.
	Clients *truststore.Clients
	// Worker connects to the worker, for XML.
	Worker func(ctx context.Context) (net.Conn, error)
	// API is the worker's node API, and Operations describes it for the log.
	API        rpc.Endpoint
	Operations rpc.Table
	// Keyring recognizes the members of the cluster.
	Keyring *peer.Keyring
	// Guests serves the machines that want to join.
	Guests *invitation.Guests
	// Announce tells everybody which node of which cluster this is.
	Announce bool
	// Room says which client gives way when there are too many.
	Room gate.Room

	// guesses limits the passwords that clients may try.
	guesses gate.Guesses
	// seenMu is held while seenFile, the list of certificates that are or were trusted, changes.
	seenMu sync.Mutex
}

// Serve talks to one client, and closes the connection.
func (l *Listener) Serve(ctx context.Context, raw net.Conn) {
	place := l.Room.Admit(raw)
	raw = place
	defer raw.Close()
	// The context and the connection end together: the Room may close the connection to make space for another, and
	// the end of ctx must interrupt a read.
	ctx, end := context.WithCancel(ctx)
	defer end()
	defer context.AfterFunc(place.Context(), end)()
	s := &session{l: l, from: gate.Address(raw.RemoteAddr().String()), place: place}
	stop := context.AfterFunc(ctx, func() { raw.Close() })
	defer stop()

	l.deadline(raw, handshakeLimit)
	conn := tls.Server(raw, &tls.Config{GetConfigForClient: s.chooseTLS})
	if err := conn.HandshakeContext(ctx); err != nil {
		// A client that does not speak TLS is told so in plain text.
		var plain tls.RecordHeaderError
		if errors.As(err, &plain) && plain.Conn != nil {
			_ = ricci.NewConn(raw).Send(xmldoc.NewElement("SSL_required"))
		}
		return
	}
	s.conn, s.certs = conn, conn.ConnectionState().PeerCertificates
	// ALPN selects the protocol: that for machines that want to join, the node API, or by default ricci's XML.
	switch conn.ConnectionState().NegotiatedProtocol {
	case invitation.Protocol:
		s.serveGuest(ctx)
		return
	case peer.Protocol:
		s.serveAPI(ctx)
		return
	}
	s.c = ricci.NewConn(conn)
	last := s.serve(ctx)
	if last != "" {
		_ = s.send(xmldoc.NewElement(last))
	}
	l.deadline(raw, sendLimit)
	_ = conn.Close()
}

// deadline gives the next reads and writes a time limit. If that fails, the connection is closed, and they fail too.
func (l *Listener) deadline(c net.Conn, limit time.Duration) {
	_ = c.SetDeadline(l.Clock.Now().Add(limit))
}

// session is the conversation with one client.
type session struct {
	l    *Listener
	from netip.Addr
	// place is the connection as the Room knows it.
	place *gate.Conn
	// noted makes sure that the client's certificate is written to seenFile only once.
	noted sync.Once
	conn  *tls.Conn
	c     *ricci.Conn
	// certs are those that the client has shown, its own first. serve refuses a client without any, so the handlers of
	// its requests may use certs[0].
	certs []*x509.Certificate
	// trusted says that the client may use all functions. Only setTrusted changes it.
	trusted bool
	// trustedByCertificate is false for a client that only the cluster's key lets in. refreshTrust sets it. The
	// goroutine of untilRevoked reads it, and closes the connection when that certificate is revoked.
	trustedByCertificate atomic.Bool
	// wrongPasswords counts the passwords of this connection that were refused.
	wrongPasswords int
	// member says that the client has used the cluster's key in the handshake. chooseTLS sets it.
	member bool
	// firstContact is the one operation of a node that has no key yet, or "". chooseTLS sets it.
	firstContact string
}

// setTrusted sets whether the client is trusted, which decides on its place in the Room.
func (s *session) setTrusted(known bool) {
	s.trusted = known
	s.classifyConnection()
}

func (s *session) send(e *xmldoc.Element) error {
	s.l.deadline(s.conn, sendLimit)
	return s.c.Send(e)
}

// serve answers XML requests until the conversation ends. It returns the name of the empty element that tells the
// client why, or "" if the client can no longer be reached.
func (s *session) serve(ctx context.Context) string {
	if len(s.certs) == 0 {
		return "Clients_SSL_certificate_required"
	}
	s.setTrusted(s.member || s.refreshTrust())
	ctx, stop := s.untilRevoked(ctx)
	defer stop()
	hello := s.hello(ctx)
	if s.send(hello.Element()) != nil {
		return ""
	}
	for {
		limit := sizelimit.RicciFirst
		if s.trusted {
			limit = sizelimit.RicciMessage
		}
		s.l.deadline(s.conn, receiveLimit)
		e, err := s.c.Receive(limit)
		var timeout net.Error
		switch {
		case errors.As(err, &timeout) && timeout.Timeout():
			return "Timeout_reached_without_valid_XML_request"
		case errors.Is(err, io.EOF):
			return "bye"
		case errors.Is(err, net.ErrClosed): // This side has closed the connection.
			return ""
		case errors.Is(err, sizelimit.ErrExceeded):
			s.l.Log.Warnf("%v: closed the connection: %v", s.from, err)
			s.refuseSize(err)
			return ""
		case err != nil:
			s.l.Log.Warnf("%v: closed the connection: %v", s.from, err)
			return "bye"
		case e.Name != "ricci":
			return "not_ricci_message"
		}
		a := s.answer(ctx, e)
		if s.send(a.Element()) != nil {
			return ""
		}
		if s.wrongPasswords >= maxWrong {
			return "bye"
		}
	}
}

// refuseSize tells the client which limit its message has exceeded. It then lets the client finish sending, for a
// while: closing a connection with unread data resets it, and the client would never read the reason.
func (s *session) refuseSize(reason error) {
	bye := xmldoc.NewElement("bye")
	bye.SetAttr(ricci.ReasonAttr, reason.Error())
	// The client may not read before it has finished, so the two run side by side.
	var discarding sync.WaitGroup
	s.l.deadline(s.conn, sendLimit)
	discarding.Go(func() { _, _ = io.Copy(io.Discard, sizelimit.NodeCall.Reader(s.conn)) })
	if s.c.Send(bye) == nil {
		_ = s.conn.CloseWrite() // If it fails, the client is gone.
	}
	discarding.Wait()
}

// hello returns the greeting that also heads each answer. It describes this node only to a trusted client, or with
// Announce.
func (s *session) hello(ctx context.Context) ricci.Hello {
	if !s.trusted && !s.l.Announce {
		return ricci.Hello{}
	}
	_, hello, done, err := s.worker(ctx)
	if err != nil {
		s.l.Log.Warnf("no answer from ricci's worker: %v", err)
		return ricci.Hello{Authenticated: s.trusted}
	}
	done()
	hello.Authenticated = s.trusted
	return hello
}

// worker connects to the worker. It returns the connection, the worker's greeting, and a function that closes the
// connection. The end of ctx closes it too.
func (s *session) worker(ctx context.Context) (*ricci.Conn, ricci.Hello, func(), error) {
	conn, err := s.l.Worker(ctx)
	if err != nil {
		return nil, ricci.Hello{}, nil, err
	}
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	done := func() { stop(); conn.Close() }
	s.l.deadline(conn, receiveLimit)
	w := ricci.NewConn(conn)
	a, err := w.Hello()
	if err != nil {
		done()
		return nil, ricci.Hello{}, nil, err
	}
	// Remove the deadline: the answer to a batch takes as long as the batch runs.
	_ = conn.SetDeadline(time.Time{})
	return w, a.Hello, done, nil
}

// answer handles one XML request. A client that is not trusted may only authenticate or unauthenticate.
func (s *session) answer(ctx context.Context, e *xmldoc.Element) *ricci.Answer {
	// Since the last request, the certificate may have been revoked, or the cluster's key may have changed.
	if s.trusted {
		s.setTrusted(s.recheckTrust(ctx))
	}
	r, code := ricci.ParseRequest(e)
	a := &ricci.Answer{Code: code}
	if code == ricci.VersionMissing || code == ricci.FunctionMissing {
		a.Hello = s.hello(ctx)
		return a
	}
	switch {
	case r.Function == ricci.Authenticate:
		a = s.authenticate(ctx, r)
	case r.Function == ricci.Unauthenticate:
		s.logRequest(r)
		// The client gives up its own trust. Keep untilRevoked from closing the connection before the answer is sent.
		s.trustedByCertificate.Store(false)
		if err := s.l.Clients.Remove(s.certs[0].Raw); err != nil {
			s.l.Log.Warnf("%v: %v", s.from, err)
			a.Code = ricci.InternalError
		} else {
			s.setTrusted(false)
		}
	case !s.trusted:
		a.Code = ricci.AuthenticationRequired
	case code == ricci.OK: // With any other code, the answer only has that code.
		return s.unlessRevoked(ctx, r, s.forward(ctx, r))
	}
	a.Hello = s.hello(ctx)
	return a
}

// forward passes a request of a trusted client on to the worker.
func (s *session) forward(ctx context.Context, r *ricci.Request) *ricci.Answer {
	s.logRequest(r)
	w, _, done, err := s.worker(ctx)
	if err == nil {
		defer done()
		var a *ricci.Answer
		a, err = w.Do(r)
		if a != nil { // An answer with an error code is passed on like any other.
			a.Authenticated = true
			return a
		}
	}
	s.l.Log.Warnf("no answer from ricci's worker: %v", err)
	return &ricci.Answer{Hello: ricci.Hello{Authenticated: true}, Code: ricci.InternalError}
}

// authenticate checks a password, and trusts the client's certificate from then on.
func (s *session) authenticate(ctx context.Context, r *ricci.Request) *ricci.Answer {
	guess := s.beginGuess(ctx)
	if guess == nil {
		s.l.Log.Warnf("%v: too many wrong passwords; nothing was checked", s.from)
		s.wrongPasswords++
		_ = s.l.Clock.Sleep(ctx, wrongPause)
		return &ricci.Answer{Code: ricci.TooManyGuesses}
	}
	defer guess.Settle()
	// Only the worker can check the password. A refusal comes back as an error of the type ricci.Code.
	w, _, done, err := s.worker(ctx)
	if err == nil {
		defer done()
		_, err = w.Do(r)
	}
	var code ricci.Code
	switch {
	case err == nil:
		guess.Refund()
		if err := s.l.Clients.Add(s.certs[0].Raw, s.from, s.l.Clock.Now()); err != nil {
			s.l.Log.Warnf("%v: the password is right, but %v", s.from, err)
			return &ricci.Answer{Code: ricci.InternalError}
		}
		s.setTrusted(s.refreshTrust())
		s.l.Log.Infof("%v: authenticated; its certificate %s is trusted from now on; %s",
			s.from, trust.ID(s.certs[0].Raw), s.names(r))
		return &ricci.Answer{}
	case errors.As(err, &code) && code == ricci.AuthenticationFailed:
		s.wrongPasswords++
		// Never exit for idleness from now on. The count of wrong passwords is in memory, so a restart would give the
		// guesser a new budget.
		idle.Hold()
		s.l.Log.Warnf("%v: wrong password", s.from)
		_ = s.l.Clock.Sleep(ctx, wrongPause)
		return &ricci.Answer{Code: code}
	}
	// The guess stays charged: the worker may have checked the password before its answer was lost.
	s.l.Log.Warnf("%v: the password could not be checked: %v", s.from, err)
	return &ricci.Answer{Code: ricci.InternalError}
}
