package smapid

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/internal/util/gate"
)

// This file keeps the listeners of the simulated z/VM systems (members). A listener follows the state of its member:
// it is closed while the member refuses connections, and reopened on the same port afterwards. It is also reopened
// when a test changes its TLS fault, such as an expired certificate. Each change closes a channel, which wakes those
// who wait for it.
//
// A member can also be "full" (zvmsim.MemberFull). It then keeps its listener but accepts nothing, so clients hang
// instead of being refused.

// maxConns is how many connections of each kind an endpoint serves at a time; gate.Room says which one is dropped
// beyond that. The number is our choice, and far above what the agents of a large cluster need.
const maxConns = 512

// reopenPause is the time between attempts to open a listener again. Our choice.
const reopenPause = 200 * time.Millisecond

// Endpoint is where a member can be reached.
type Endpoint struct {
	// Text is the endpoint as for a listener: tcp:HOST:PORT, tls:HOST:PORT,
	// unix:PATH, vsock:PORT, iucv:PROGRAM.
	Text string
	// Member is whose server it is; "" means the first.
	Member string
	// Peer is the user ID that all its clients are taken to have. On IUCV, z/VM's own transport between guests, the
	// hypervisor vouches for that ID. So Peer lets a unix or vsock socket stand in for IUCV.
	Peer string
	TLS  TLSFault
}

// ErrEndpoint means that the text is not an endpoint with its options.
var ErrEndpoint = errors.New("bad endpoint")

// ParseEndpoint reads an endpoint with its options, in the form
// ENDPOINT[,member=NAME][,peer=USERID][,tls=FAULT].
func ParseEndpoint(text string) (Endpoint, error) {
	parts := strings.Split(text, ",")
	e := Endpoint{Text: parts[0]}
	var errs []error
	bad := func(format string, args ...any) {
		errs = append(errs, fmt.Errorf("%w %q: %s", ErrEndpoint, text, fmt.Sprintf(format, args...)))
	}
	if e.Text == "" {
		bad("it is empty; it is tcp:HOST:PORT, tls:HOST:PORT, unix:PATH, vsock:PORT or iucv:PROGRAM")
	}
	for _, p := range parts[1:] {
		key, value, _ := strings.Cut(p, "=")
		var err error
		switch {
		case value == "":
			bad("%q is not key=value", p)
		case key == "member":
			e.Member = value
		case key == "peer":
			if !smapi.ValidUserID(strings.ToUpper(value)) {
				bad("peer %q is not a user id", value)
			}
			e.Peer = strings.ToUpper(value)
		case key == "tls":
			if e.TLS, err = ParseTLSFault(value); err != nil {
				bad("%v", err)
			}
		default:
			bad("unknown option %q; known are member, peer and tls", key)
		}
	}
	if e.TLS != TLSGood && !isTLS(e.Text) {
		bad("tls= is for an endpoint with tls:")
	}
	return e, errors.Join(errs...)
}

func isTLS(endpoint string) bool { return strings.HasPrefix(endpoint, "tls") }

// endpoint is an Endpoint that is served.
type endpoint struct {
	d *Daemon
	Endpoint
	member *memberState

	mu sync.Mutex
	// actual is the text with the real port, once that is known.
	actual string
	// fault is the TLS fault that the endpoint should have.
	fault TLSFault
	// certificate is what clients have to trust.
	certificate []byte
	// changed is closed when fault changes.
	changed chan struct{}
	// open says that a listener takes connections, and openFault is the fault that it was opened with. That lags
	// behind fault until serve has replaced the listener.
	open      bool
	openFault TLSFault
	// openChanged is closed when open or openFault changes.
	openChanged chan struct{}
	// first is the listener that was opened at the start. serve closes it, or closeFirst if the start fails.
	first net.Listener
}

func (e *endpoint) text() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.actual
}

// open opens all endpoints; those of members that are down as well, so that
// their ports are known.
func (d *Daemon) open(ctx context.Context) error {
	for _, cfg := range d.cfg.Endpoints {
		e := &endpoint{
			d: d, Endpoint: cfg, actual: cfg.Text, fault: cfg.TLS, changed: make(chan struct{}),
			openChanged: make(chan struct{}),
		}
		e.member = d.member(cfg.Member)
		if e.member == nil {
			d.closeFirst()
			return fmt.Errorf("listen at %s: there is no member %q", cfg.Text, cfg.Member)
		}
		l, _, err := e.listen(ctx)
		if err != nil {
			d.closeFirst()
			return fmt.Errorf("listen at %s: %w", cfg.Text, err)
		}
		e.first = l
		d.endpoints = append(d.endpoints, e)
	}
	if err := d.writeCA(); err != nil {
		d.closeFirst()
		return err
	}
	return nil
}

// closeFirst closes the listeners that open has made, after a failed start.
func (d *Daemon) closeFirst() {
	for _, e := range d.endpoints {
		e.first.Close()
	}
}

// listen opens a listener, and returns the TLS fault that it was opened with.
func (e *endpoint) listen(ctx context.Context) (l net.Listener, fault TLSFault, err error) {
	e.mu.Lock()
	text, fault := e.actual, e.fault
	e.mu.Unlock()
	l, actual, certificate, err := e.d.cfg.Network.Listen(ctx, text, e.d.cfg.Certificate, fault)
	if err != nil {
		return nil, fault, err
	}
	e.mu.Lock()
	e.actual = actual
	// With TLSUnknownCA the certificate must stay out of the file that clients trust.
	if certificate != nil && fault != TLSUnknownCA {
		e.certificate = certificate
	}
	e.mu.Unlock()
	return l, fault, nil
}

// writeCA writes the certificates of all endpoints.
func (d *Daemon) writeCA() error {
	if d.cfg.CAFile == "" {
		return nil
	}
	var all bytes.Buffer
	if d.hmc != nil {
		all.Write(d.hmc.certificate)
	}
	for _, e := range d.endpoints {
		e.mu.Lock()
		all.Write(e.certificate)
		e.mu.Unlock()
	}
	if err := d.cfg.FS.WriteFile(d.cfg.CAFile, all.Bytes(), 0o644); err != nil {
		return fmt.Errorf("write the certificates: %w", err)
	}
	return nil
}

// setFault changes what is wrong with the TLS of an endpoint.
func (e *endpoint) setFault(f TLSFault) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.fault = f
	close(e.changed)
	e.changed = make(chan struct{})
}

func (e *endpoint) faultNow() (TLSFault, <-chan struct{}) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.fault, e.changed
}

// setOpen notes whether connections are taken.
func (e *endpoint) setOpen(open bool, fault TLSFault) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.open != open || e.openFault != fault {
		e.open, e.openFault = open, fault
		close(e.openChanged)
		e.openChanged = make(chan struct{})
	}
}

// settleLimit bounds the wait for listeners to be opened and closed: our choice.
const settleLimit = 5 * time.Second

// settle waits until the endpoints are as their members and faults say, so
// that the client that has asked for a change sees it.
func (d *Daemon) settle(ctx context.Context) error {
	due, stop := d.cfg.Clock.After(settleLimit)
	defer stop()
	for _, e := range d.endpoints {
		for {
			state, _ := e.member.now()
			e.mu.Lock()
			done := e.open && e.openFault == e.fault
			if state.Refuses() {
				done = !e.open
			}
			openChanged := e.openChanged
			e.mu.Unlock()
			if done {
				break
			}
			select {
			case <-openChanged:
			case <-due:
				return fmt.Errorf("the listener at %s did not change within %v", e.text(), settleLimit)
			case <-ctx.Done():
				return ctx.Err()
			}
		}
	}
	return nil
}

// serve accepts connections while the member is there, until ctx is done.
func (e *endpoint) serve(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	l, fault := e.first, e.TLS
	for ctx.Err() == nil {
		state, changed := e.member.now()
		if state.Refuses() {
			if l != nil {
				l.Close()
				l = nil
			}
			e.setOpen(false, TLSGood)
			select {
			case <-changed:
			case <-ctx.Done():
			}
			continue
		}
		if l == nil {
			var err error
			if l, fault, err = e.listen(ctx); err != nil {
				e.d.warn("listen at %s again: %v", e.text(), err)
				_ = e.d.cfg.Clock.Sleep(ctx, reopenPause)
				continue
			}
			if err := e.d.writeCA(); err != nil {
				e.d.warn("%v", err)
			}
		}
		e.accept(ctx, l, fault, &wg)
		l.Close()
		l = nil
	}
	if l != nil {
		l.Close()
	}
}

// accept serves the connections of l, which was opened with the TLS fault opened. It returns when l has to be closed:
// the member refuses connections, the fault changes, Accept fails, or ctx is done.
func (e *endpoint) accept(ctx context.Context, l net.Listener, opened TLSFault, wg *sync.WaitGroup) {
	fault, tlsChanged := e.faultNow()
	if fault != opened {
		return // The fault has changed meanwhile, so serve opens another listener.
	}
	e.setOpen(true, fault)
	var closing atomic.Bool
	endWatch := background(ctx, func(ctx context.Context) {
		e.watch(ctx, l, tlsChanged)
		closing.Store(true)
		l.Close()
	})
	defer endWatch()
	room := &gate.Room{Places: gate.Places{Silent: maxConns, Talking: maxConns, Heavy: maxConns}}
	for {
		conn, err := l.Accept()
		if err != nil {
			if !closing.Load() {
				// The cause may pass, like a lack of descriptors, so serve opens another listener after a pause.
				e.d.warn("accept at %s: %v", e.text(), err)
				_ = e.d.cfg.Clock.Sleep(ctx, reopenPause)
			}
			return
		}
		session, ok := e.admit(ctx, conn)
		if !ok {
			continue
		}
		admitted := resettable{Conn: room.Admit(conn), raw: conn, network: e.d.cfg.Network}
		wg.Go(func() {
			// The audit and the client already know why a connection has failed.
			_ = session.Serve(ctx, admitted)
		})
	}
}

// watch keeps the queue of l short while the member is full. It returns when l
// has to be closed.
func (e *endpoint) watch(ctx context.Context, l net.Listener, tlsChanged <-chan struct{}) {
	for state, changed := e.member.now(); !state.Refuses(); state, changed = e.member.now() {
		if state == zvmsim.MemberFull {
			e.d.cfg.Network.Backlog(l, 0)
		}
		select {
		case <-changed:
		case <-tlsChanged:
			return
		case <-ctx.Done():
			return
		}
		if state == zvmsim.MemberFull {
			e.d.cfg.Network.Backlog(l, defaultBacklog)
		}
	}
}

// defaultBacklog is what a listener of Go has on Linux: net.core.somaxconn.
const defaultBacklog = 4096

// admit asks the simulated system for a session for conn, and closes conn if it gets none. While the member is full,
// admit blocks, so that later connections stay in the queue of the listener.
func (e *endpoint) admit(ctx context.Context, conn net.Conn) (*zvmsim.Session, bool) {
	client := zvmsim.Client{Member: e.member.name, Peer: e.Peer, Remote: remoteName(conn)}
	if client.Peer == "" {
		if name, ok := e.d.cfg.Network.PeerName(conn); ok {
			client.Peer = name
		}
	}
	for {
		_, changed := e.member.now()
		session, err := e.d.server.Accept(client)
		if err == nil {
			return session, true
		}
		if !errors.Is(err, zvmsim.ErrFull) {
			e.d.cfg.Network.Reset(conn)
			conn.Close()
			return nil, false
		}
		select {
		case <-changed:
		case <-ctx.Done():
			conn.Close()
			return nil, false
		}
	}
}

func remoteName(conn net.Conn) string {
	if a := conn.RemoteAddr(); a != nil {
		return a.Network() + ":" + a.String()
	}
	return ""
}

// resettable lets a zvmsim.Session abort its connection. Conn is the wrapper of gate.Room, and raw is the connection
// below it, which Network.Reset needs.
type resettable struct {
	net.Conn
	raw     net.Conn
	network Network
}

// Reset ends the connection without an orderly close, where the transport can do that.
func (r resettable) Reset() error {
	r.network.Reset(r.raw)
	return nil
}
