package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/platformtest"
)

type resolveFunc = func(ctx context.Context, network, host string) ([]netip.Addr, error)

func answers(addresses ...string) resolveFunc {
	return func(context.Context, string, string) (all []netip.Addr, _ error) {
		for _, a := range addresses {
			all = append(all, netip.MustParseAddr(a))
		}
		return all, nil
	}
}

func fails(err *net.DNSError) resolveFunc {
	return func(context.Context, string, string) ([]netip.Addr, error) { return nil, err }
}

func silent(ctx context.Context, _, _ string) ([]netip.Addr, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// bookRig is a server at 127.0.0.1, and a book whose clock moves only when the test says so.
type bookRig struct {
	t     *testing.T
	book  AddressBook
	clock *platformtest.Clock
	port  uint32
}

func newBookRig(t *testing.T) *bookRig {
	l := listen(t, "tcp:127.0.0.1:0", nil)
	serve(t, l, echo)
	r := &bookRig{t: t, clock: platformtest.NewClock(), port: uint32(l.Addr().(*net.TCPAddr).Port)}
	r.book = AddressBook{FS: platformtest.NewEnv(t).Env.FS, Clock: r.clock, Dir: "/book", Limit: time.Hour}
	return r
}

func (r *bookRig) lookUp(resolve resolveFunc, verified bool) *Target {
	book := r.book
	book.Resolve = resolve
	return book.LookUp(r.t.Context(), "zvm", 0, verified)
}

// lookUpSlowly is lookUp for a name service that has no answer before the book gives up its wait.
func (r *bookRig) lookUpSlowly(resolve resolveFunc, verified bool) *Target {
	book := r.book
	book.Resolve, book.Clock = resolve, impatientClock{r.clock}
	return book.LookUp(r.t.Context(), "zvm", 0, verified)
}

// impatientClock ends every wait at once.
type impatientClock struct{ *platformtest.Clock }

func (c impatientClock) After(time.Duration) (<-chan time.Time, func()) { return c.Clock.After(0) }

func (r *bookRig) dial(target *Target, open Open) error {
	conn, err := target.Dial(r.t.Context(), "tcp", fmt.Sprint("zvm:", r.port), open)
	if err == nil {
		conn.Close()
	}
	return err
}

func accept(conn net.Conn) (net.Conn, error) { return conn, nil }

func TestAddressBook_LastAddress(t *testing.T) {
	t.Parallel()
	down, gone := &net.DNSError{Err: "server down"}, &net.DNSError{Err: "no such host", IsNotFound: true}
	for name, tc := range map[string]struct {
		verified bool
		age      time.Duration
		answer   *net.DNSError
		works    bool
	}{
		"with TLS, without a name server":     {true, 1000 * time.Hour, down, true},
		"with TLS, of a name that is gone":    {true, 0, gone, true},
		"without TLS and a name server":       {false, unverifiedMaxAge, down, true},
		"without TLS, if it is old":           {false, unverifiedMaxAge + time.Second, down, false},
		"without TLS, of a name that is gone": {false, 0, gone, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newBookRig(t)
			if r.dial(r.lookUp(fails(down), tc.verified), accept) == nil {
				t.Fatal("a name that never had an address works")
			}
			// Nobody listens at the first address.
			if err := r.dial(r.lookUp(answers("127.0.0.2", "127.0.0.1"), tc.verified), accept); err != nil {
				t.Fatal(err)
			}
			r.clock.Advance(tc.age)
			if err := r.dial(r.lookUp(fails(tc.answer), tc.verified), accept); (err == nil) != tc.works {
				t.Errorf("got %v", err)
			}
		})
	}
}

// TestAddressBook_OnlyWhatWorked: an address at which the handshake fails is not remembered, and the use of an address
// does not make it younger.
func TestAddressBook_OnlyWhatWorked(t *testing.T) {
	t.Parallel()
	r, down := newBookRig(t), fails(&net.DNSError{Err: "server down"})
	_ = r.dial(r.lookUp(answers("127.0.0.1"), true), func(conn net.Conn) (net.Conn, error) {
		conn.Close()
		return nil, ErrUntrusted
	})
	if r.dial(r.lookUp(down, true), accept) == nil {
		t.Error("the address of a stranger was remembered")
	}
	_ = r.dial(r.lookUp(answers("127.0.0.1"), false), accept)
	for _, works := range []bool{true, false} {
		r.clock.Advance(unverifiedMaxAge * 2 / 3)
		if err := r.dial(r.lookUp(down, false), accept); (err == nil) != works {
			t.Errorf("got %v", err)
		}
	}
}

func TestAddressBook_SlowNameService(t *testing.T) {
	t.Parallel()
	r := newBookRig(t)
	_ = r.dial(r.lookUp(answers("127.0.0.1"), true), accept)
	if err := r.dial(r.lookUpSlowly(silent, true), accept); err != nil {
		t.Errorf("with a silent name server: %v", err)
	}

	// The host has moved, and the answer comes after its last address has failed.
	failed := make(chan struct{})
	target := r.lookUpSlowly(func(ctx context.Context, network, host string) ([]netip.Addr, error) {
		<-failed
		return answers("127.0.0.3")(ctx, network, host)
	}, true)
	err := r.dial(target, func(conn net.Conn) (net.Conn, error) {
		conn.Close()
		close(failed)
		return nil, ErrWrongHost
	})
	if !strings.Contains(fmt.Sprint(err), "127.0.0.3") {
		t.Errorf("the new address was not tried: %v", err)
	}

	r = newBookRig(t)
	r.book.Limit = time.Nanosecond
	if err := r.dial(r.lookUp(silent, true), accept); !errors.Is(err, ErrLookupLimit) {
		t.Errorf("without a last address: %v", err)
	}
}

// TestAddressBook_NameIsVerified: at its last address, a server still has to have the name that was asked for.
func TestAddressBook_NameIsVerified(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]error{"zvm": nil, "other": ErrWrongHost} {
		r := newBookRig(t)
		_ = r.dial(r.lookUp(answers("127.0.0.1"), true), accept)
		e, ca := tlsServer(t, ServerTLS{Names: []string{name, "127.0.0.1"}})
		e.Host, r.book.Resolve = "zvm", fails(&net.DNSError{Err: "server down"})
		d := Dialer{Endpoint: e, TLS: ClientTLS{CAFile: ca}}
		d.LookUp(t.Context(), r.book)
		if _, err := d.Inspect(t.Context()); !errors.Is(err, want) {
			t.Errorf("a certificate for %s: %v", name, err)
		}
	}
}
