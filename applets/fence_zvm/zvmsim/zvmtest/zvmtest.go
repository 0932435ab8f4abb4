// Package zvmtest puts a simulated z/VM into a test, without sockets:
//
//	sim := zvmtest.Start(t, zvmtest.Config("CNODE1", "CNODE2"))
//	client := smapi.Client{Dialer: sim.Dialer("", ""), User: zvmtest.User, Password: zvmtest.Password}
//
// With testing/synctest around it the delays of the simulated system cost no
// time.
package zvmtest

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
)

// User and Password may do everything in the systems of Config.
const (
	User                  = "CMANAGER"
	Password smapi.Secret = "SECRET"
)

// Config returns one system with these guests logged on, which User may
// control. It answers at once.
func Config(guests ...string) zvmsim.Config {
	c := zvmsim.Default(guests...)
	c.Systems[0].Delays = zvmsim.InstantDelays()
	c.Authorize(User, Password)
	return c
}

// Sim is a running simulator.
type Sim struct {
	*zvmsim.Server
	ctx context.Context
	wg  sync.WaitGroup

	mu      sync.Mutex
	actions []zvmsim.Action
}

// Start starts a simulator that ends with the test. Its clock is the
// machine's, or that of the synctest bubble.
func Start(t testing.TB, cfg zvmsim.Config) *Sim {
	t.Helper()
	return StartWith(t, cfg, zvmsim.ServerConfig{})
}

// StartWith is Start with a configuration of the server. Its Observe is
// called as well.
func StartWith(t testing.TB, cfg zvmsim.Config, sc zvmsim.ServerConfig) *Sim {
	t.Helper()
	core, _, err := zvmsim.New(cfg) // The warnings are only about authorization lines that match nothing.
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	s := &Sim{ctx: ctx}
	observe := sc.Observe
	sc.Observe = func(a zvmsim.Action) {
		s.mu.Lock()
		s.actions = append(s.actions, a)
		s.mu.Unlock()
		if observe != nil {
			observe(a)
		}
	}
	s.Server = zvmsim.NewServer(core, sc)
	t.Cleanup(func() {
		cancel()
		s.wg.Wait()
		s.Close()
	})
	return s
}

// Actions returns the actions that the simulator's state machine has emitted so far.
func (s *Sim) Actions() []zvmsim.Action {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]zvmsim.Action(nil), s.actions...)
}

// State returns the state of a guest, or -1 if there is no such guest.
func (s *Sim) State(guest string) zvmsim.State {
	state := zvmsim.State(-1)
	s.View(func(c *zvmsim.Core) {
		if g, err := c.Guest("", guest); err == nil {
			state = g.State
		}
	})
	return state
}

// Dialer returns a dialer to the SMAPI servers of a z/VM system. member names it, or is "" for the first. peer is the
// user ID of the caller, which z/VM knows on an IUCV connection. With "", the connection is like one over TCP.
func (s *Sim) Dialer(member, peer string) smapi.Dialer { return dialer{s, member, peer} }

// DialerAt is Dialer for TCP. The host is a member, or "down", which has no route, or "mute", which never answers.
func (s *Sim) DialerAt(host string) smapi.Dialer {
	switch host {
	case "down":
		return smapi.DialFunc(func(context.Context) (smapi.Conn, error) {
			return nil, errors.New("no route to host")
		})
	case "mute":
		return smapi.DialFunc(func(ctx context.Context) (smapi.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})
	}
	return s.Dialer(host, "")
}

type dialer struct {
	sim          *Sim
	member, peer string
}

// Dial connects. The errors are those that a dial over TCP gives.
func (d dialer) Dial(ctx context.Context) (smapi.Conn, error) {
	fail := func(err error) error {
		return &net.OpError{Op: "dial", Net: "sim", Err: os.NewSyscallError("connect", err)}
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	session, err := d.sim.Accept(zvmsim.Client{Member: d.member, Peer: d.peer, Remote: "sim"})
	switch {
	case errors.Is(err, zvmsim.ErrFull): // A server whose queue is full does not answer at all.
		<-ctx.Done()
		return nil, fail(syscall.ETIMEDOUT)
	case err != nil:
		return nil, fail(syscall.ECONNREFUSED)
	}
	client, server := net.Pipe()
	// The client notices a failure of Serve as a closed connection.
	d.sim.wg.Go(func() { _ = session.Serve(d.sim.ctx, server) })
	return client, nil
}

// Fault adds a fault, in the form of [zvmsim.ParseFault].
func (s *Sim) Fault(t testing.TB, text string) {
	t.Helper()
	f, err := zvmsim.ParseFault(text)
	if err != nil {
		t.Fatal(err)
	}
	s.Do(zvmsim.AddFault{Fault: f})
}

// Requests counts the calls of a function, or all calls.
func (s *Sim) Requests(function string) (n int) {
	for _, a := range s.Actions() {
		if call, is := a.(zvmsim.Audit); is && strings.HasSuffix(call.Function, function) {
			n++
		}
	}
	return n
}

// TwoMembers is Config for an SSI cluster of ZVM1 and ZVM2, with the guests CNODE1 and CNODE2.
// TwoMembers is an SSI cluster whose first member runs both guests.
func TwoMembers() zvmsim.Config {
	cfg := Config("CNODE1", "CNODE2")
	s := &cfg.Systems[0]
	s.Members = append(s.Members, s.Members[0])
	s.Members[1].Name = "ZVM2"
	return cfg
}
