package zvmsim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/platform"
)

// This file connects a Core, which only decides, to a clock and to real connections. The core's actions for a
// connection go into its outbox, and the goroutine that serves the connection writes them.

// RequestLimit is how long a client may take to send its request: our choice.
// Agents send it in one write, and a server has to get rid of those that send
// a byte now and then.
const RequestLimit = 30 * time.Second

// DefaultWriteLimit is how long one write may take: our choice. The replies fit into
// any socket buffer, so a write that waits has a client that does not read.
const DefaultWriteLimit = 30 * time.Second

// ServerConfig holds a Server's dependencies other than its core.
type ServerConfig struct {
	// Clock is the time of the simulated system; nil means the machine's.
	Clock platform.Clock
	// WriteLimit bounds one write; 0 means DefaultWriteLimit.
	WriteLimit time.Duration
	// Wall is the clock for WriteLimit and RequestLimit, which concern real connections and not the simulated system.
	// nil means the machine's clock.
	Wall platform.Clock
	// Observe, if set, sees every action in order. It is called with the core
	// locked and must not call the Server; it may keep the action.
	Observe func(Action)
}

// Server drives a Core with a clock and serves connections. Safe for
// concurrent use. A goroutine of its own steps the core when something is due;
// Close ends it.
//
//	srv := zvmsim.NewServer(core, zvmsim.ServerConfig{})
//	defer srv.Close()
//	go srv.ServeConn(ctx, conn, zvmsim.Client{})
type Server struct {
	cfg ServerConfig

	mu    sync.Mutex
	core  *Core
	conns map[ConnID]*outbox
	last  ConnID // the ID of the newest connection

	// wake tells the goroutine that the time of the next step has changed.
	wake   chan struct{}
	cancel context.CancelFunc
	done   chan struct{}
}

// NewServer starts a server for core, which belongs to it from then on.
func NewServer(core *Core, cfg ServerConfig) *Server {
	if cfg.Clock == nil {
		cfg.Clock = platform.SystemClock{}
	}
	if cfg.Wall == nil {
		cfg.Wall = platform.SystemClock{}
	}
	cfg.WriteLimit = cmp.Or(cfg.WriteLimit, DefaultWriteLimit)
	ctx, cancel := context.WithCancel(context.Background())
	s := &Server{
		cfg: cfg, core: core, conns: map[ConnID]*outbox{},
		wake: make(chan struct{}, 1), cancel: cancel, done: make(chan struct{}),
	}
	go s.run(ctx)
	return s
}

// Close ends the server's goroutine. Connections end with their own context.
func (s *Server) Close() {
	s.cancel()
	<-s.done
}

// run steps the core whenever something is due.
func (s *Server) run(ctx context.Context) {
	defer close(s.done)
	for {
		s.mu.Lock()
		at, ok := s.core.Next()
		s.mu.Unlock()
		var due <-chan time.Time
		stop := func() {}
		if ok {
			due, stop = s.cfg.Clock.After(at.Sub(s.cfg.Clock.Now()))
		}
		select {
		case <-due:
			s.Do(Tick{})
		case <-s.wake:
		case <-ctx.Done():
			stop()
			return
		}
		stop()
	}
}

// Do lets an event happen now and returns the actions. Those for connections
// have been passed on.
func (s *Server) Do(ev Event) []Action {
	s.mu.Lock()
	defer s.mu.Unlock()
	before, _ := s.core.Next()
	out := slices.Clone(s.core.Step(s.cfg.Clock.Now(), ev))
	for _, a := range out {
		switch a := a.(type) {
		case Send:
			s.pass(a.Conn, a)
		case Push:
			s.pass(a.Conn, a)
		case Close:
			s.pass(a.Conn, a)
		}
		if s.cfg.Observe != nil {
			s.cfg.Observe(a)
		}
	}
	if after, ok := s.core.Next(); ok && !after.Equal(before) {
		select {
		case s.wake <- struct{}{}:
		default:
		}
	}
	return out
}

// View calls f with the core, brought up to the present. f must not keep it.
func (s *Server) View(f func(*Core)) {
	s.Do(Tick{})
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s.core)
}

// pass hands an action to the connection it is for. Called with mu held.
func (s *Server) pass(id ConnID, a Action) {
	if o := s.conns[id]; o != nil {
		o.put(a)
	}
}

// Client describes the peer of a connection.
type Client struct {
	// Member names the z/VM system whose SMAPI server was called. "" means the first one.
	Member string
	// Peer is the client's user ID, if z/VM vouches for it, as it does over IUCV, its channel between guests.
	Peer string
	// Remote is an address for the audit.
	Remote string
}

// Why Accept turns a client away.
var (
	// ErrRefused: as if nobody listened.
	ErrRefused = errors.New("connection refused")
	// ErrFull: as if the queue of connections were full, so that a client
	// waits forever.
	ErrFull = errors.New("connection not accepted")
)

// Session is a connection that was let in and is to be served.
type Session struct {
	s   *Server
	id  ConnID
	box *outbox
}

// Accept decides whether a client is let in.
func (s *Server) Accept(client Client) (*Session, error) {
	box := &outbox{ready: make(chan struct{}, 1)}
	s.mu.Lock()
	s.last++
	id := s.last
	s.conns[id] = box
	s.mu.Unlock()
	for _, a := range s.Do(Connect{Conn: id, Member: client.Member, Peer: client.Peer, Remote: client.Remote}) {
		if c, ok := a.(Close); ok && c.Conn == id {
			s.forget(id)
			if c.How == EndSilence {
				return nil, ErrFull
			}
			return nil, ErrRefused
		}
	}
	return &Session{s, id, box}, nil
}

// forget ends what is known of a connection.
func (s *Server) forget(id ConnID) {
	s.mu.Lock()
	delete(s.conns, id)
	s.mu.Unlock()
	s.Do(Hangup{Conn: id})
}

// ServeConn is Accept and Serve. A client that is turned away gets a reset.
func (s *Server) ServeConn(ctx context.Context, conn smapi.Conn, client Client) error {
	session, err := s.Accept(client)
	if err != nil {
		end(conn, EndReset)
		return err
	}
	return session.Serve(ctx, conn)
}

// Serve reads the request and sends the reply. It closes the connection when the reply is sent, the client is gone or
// ctx is done. The error says why there was no reply. It is nil after a reply, even a corrupted one, and after an
// injected fault that ends the connection. Call Serve once.
func (x *Session) Serve(ctx context.Context, conn smapi.Conn) error {
	s, id, box := x.s, x.id, x.box
	defer conn.Close()
	defer s.forget(id)
	// The end of ctx closes the connection, which ends reads and writes that
	// wait.
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var req smapi.Request
	err := s.limited(conn, RequestLimit, func() (err error) {
		req, err = smapi.ReadRequest(conn)
		return err
	})
	if err != nil {
		// A malformed request that has a return code goes to the core, which answers it.
		_, _, hasReturnCode := smapi.RequestFault(err)
		if !hasReturnCode {
			return err
		}
	}
	s.Do(Request{Conn: id, Request: req, Err: err})

	// The reader notices that the client goes while the answer is pending.
	input := make(chan struct{})
	go func() {
		defer close(input)
		// Nothing is to come; what does is read up to a limit, so that a
		// client that goes on and on does not keep us busy.
		_, _ = io.CopyN(io.Discard, conn, smapi.MaxRequest)
	}()
	err = s.reply(ctx, conn, id, box, input)
	conn.Close()
	<-input
	return err
}

// ErrSlow is why a connection is closed whose client takes too long.
var ErrSlow = errors.New("the client took too long")

// limited calls f, which reads from or writes to conn, and closes conn if that
// takes longer than d.
func (s *Server) limited(conn smapi.Conn, d time.Duration, f func() error) error {
	due, stop := s.cfg.Wall.After(d)
	defer stop()
	over, watched := make(chan struct{}), make(chan bool)
	go func() {
		select {
		case <-due:
			conn.Close()
			watched <- true
		case <-over:
			watched <- false
		}
	}()
	err := f()
	close(over)
	if slow := <-watched; slow && err != nil {
		return fmt.Errorf("%w: more than %v: %w", ErrSlow, d, err)
	}
	return err
}

// errGone says that a client went before its answer.
var errGone = errors.New("the client closed the connection before its answer")

// reply carries out the actions for a connection. input is closed when the
// client sends no more: it may have shut down its sending side alone and still
// read, or be gone.
func (s *Server) reply(ctx context.Context, conn smapi.Conn, id ConnID, box *outbox, input <-chan struct{}) error {
	var linger <-chan time.Time
	for {
		a, ok := box.take()
		if !ok {
			select {
			case <-box.ready:
			case <-input:
				s.Do(HalfClose{Conn: id})
				// A client that is gone is noticed at the next write, or else when linger expires. With input set to
				// nil, this case and its defer run only once.
				input = nil
				due, stop := s.cfg.Wall.After(s.cfg.WriteLimit)
				defer stop()
				linger = due
			case <-linger:
				return errGone
			case <-ctx.Done():
				return ctx.Err()
			}
			continue
		}
		var err error
		switch a := a.(type) {
		case Send:
			err = s.write(ctx, conn, a.Bytes(), a.Wire)
		case Push:
			err = s.write(ctx, conn, smapi.AppendEvent(nil, a.Event), Wire{})
		case Close:
			end(conn, a.How)
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// write sends b, in one write or byte by byte.
func (s *Server) write(ctx context.Context, conn smapi.Conn, b []byte, w Wire) error {
	step := len(b)
	if w.OneByte {
		step = 1
	}
	for len(b) > 0 {
		err := s.limited(conn, s.cfg.WriteLimit, func() error {
			_, err := conn.Write(b[:step])
			return err
		})
		if err != nil {
			return err
		}
		b = b[step:]
		if w.Pause > 0 && len(b) > 0 {
			if err := s.cfg.Clock.Sleep(ctx, w.Pause); err != nil {
				return err
			}
		}
	}
	return nil
}

// end closes conn in the way that the core chose. A reset is made by a method
// of the connection if it has one: Reset, or SetLinger as TCP's has.
func end(conn smapi.Conn, how End) {
	if how == EndReset {
		switch c := conn.(type) {
		case interface{ Reset() error }:
			_ = c.Reset()
		case interface{ SetLinger(seconds int) error }:
			_ = c.SetLinger(0)
		}
	}
	conn.Close()
}

// outbox queues the actions for one connection.
type outbox struct {
	mu    sync.Mutex
	queue []Action
	ready chan struct{}
}

func (o *outbox) put(a Action) {
	o.mu.Lock()
	o.queue = append(o.queue, a)
	o.mu.Unlock()
	select {
	case o.ready <- struct{}{}:
	default:
	}
}

func (o *outbox) take() (Action, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if len(o.queue) == 0 {
		return nil, false
	}
	a := o.queue[0]
	o.queue = o.queue[1:]
	return a, true
}
