package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/platform"
)

// These are the limits of an [AddressBook]. They are our choice unless a source is named.
const (
	// verifiedWait is how long the name service gets before the last address is tried, if the server has to prove who
	// it is. A name server that works needs milliseconds.
	verifiedWait = 500 * time.Millisecond
	// unverifiedWait takes its place for other servers. The resolver asks the second name server after 5 s.
	unverifiedWait = 6 * time.Second
	// unverifiedMaxAge is how long the last address of such a server counts after the name service has confirmed it.
	unverifiedMaxAge = 7 * 24 * time.Hour
	// refreshAfter is the age at which an entry is written again although its address is the same.
	refreshAfter = 24 * time.Hour
	// saveWait is how long a connection waits for that write.
	saveWait = time.Second
	// nextAddressAfter is how long an address gets before the next one is tried too. Source: RFC 8305.
	nextAddressAfter = 250 * time.Millisecond
)

// ErrLookupLimit means that a look-up has reached [AddressBook.Limit]. fenced looks for its words in the output of
// a fence agent.
var ErrLookupLimit = errors.New("the name service did not answer in time")

// AddressBook looks host names up, and remembers the last address at which each host was reached. That address stands
// in for a name service that does not answer.
//
// Another machine may have it by now. If the server proves who it is, with TLS or ssh, that does no harm. For other
// servers the address counts only while it is recent, and never if the name service says that the name is gone.
type AddressBook struct {
	FS    platform.FS
	Clock platform.Clock
	// Dir has a file for each host, with its address and the time at which the name service last confirmed that.
	Dir string
	// Limit bounds a look-up.
	Limit time.Duration
	// Resolve asks the name service. If it is nil, Go's resolver does.
	Resolve func(ctx context.Context, network, host string) ([]netip.Addr, error)
	// Warn, if set, is told when a remembered address is used. It may be called from several goroutines.
	Warn func(text string)
}

// Target is a host that was looked up. It is safe for concurrent use.
type Target struct {
	book     AddressBook
	host     string
	verified bool
	// last is the remembered address, or the zero value if there is none that may be used. lastAt is its time.
	last   netip.Addr
	lastAt time.Time
	// answered is closed when the look-up has ended. fresh and err are its result.
	answered chan struct{}
	fresh    []netip.Addr
	err      error
	// saved says that a connection has begun to write the file, which is done at most once for a Target.
	saved atomic.Bool
}

// LookUp returns when the host can be dialed, or the look-up has failed. Dial reports that failure. family is 4 or 6,
// or 0 for both. verified says that the server will have to prove who it is. The look-up may go on until ctx ends.
// The result is nil for a host that needs no name service.
func (b AddressBook) LookUp(ctx context.Context, host string, family int, verified bool) *Target {
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" {
		return nil
	}
	t := &Target{book: b, host: host, verified: verified, answered: make(chan struct{})}
	t.recall(family)
	go t.resolve(ctx, family)
	// Without a remembered address, late stays nil, and only the end of the look-up ends the wait.
	var late <-chan time.Time
	if t.last.IsValid() {
		wait := unverifiedWait
		if verified {
			wait = verifiedWait
		}
		var stop func()
		late, stop = b.Clock.After(wait)
		defer stop()
	}
	select {
	case <-t.answered:
	case <-late:
	}
	return t
}

func (t *Target) file() string { return t.book.Dir + "/" + url.PathEscape(strings.ToLower(t.host)) }

// recall reads the remembered address. A file that is missing or damaged has none.
func (t *Target) recall(family int) {
	text, _ := t.book.FS.ReadFile(t.file())
	addressText, timeText, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	address, addressErr := netip.ParseAddr(addressText)
	at, timeErr := time.Parse(time.RFC3339, timeText)
	if addressErr != nil || timeErr != nil {
		return
	}
	rightFamily := family == 0 || address.Is4() == (family == 4)
	recent := t.book.Clock.Now().Sub(at).Abs() <= unverifiedMaxAge // The clock may have been set back.
	safe := t.verified || recent
	if rightFamily && safe {
		t.last, t.lastAt = address, at
	}
}

// remember saves an address that the name service has given, and that has worked. It ignores errors and waits only for
// saveWait, because a disk that is full or slow must not keep anybody from connecting.
func (t *Target) remember(address netip.Addr) {
	now := t.book.Clock.Now()
	upToDate := address == t.last && now.Sub(t.lastAt).Abs() < refreshAfter
	if upToDate {
		return
	}
	if t.saved.Swap(true) { // Another connection has written it.
		return
	}
	saved := make(chan struct{})
	go func() {
		defer close(saved)
		_ = t.book.FS.MkdirAll(t.book.Dir, 0o755)
		_ = t.book.FS.WriteFile(t.file(), fmt.Appendf(nil, "%v %s\n", address, now.UTC().Format(time.RFC3339)), 0o644)
	}()
	late, stop := t.book.Clock.After(saveWait)
	defer stop()
	select {
	case <-saved:
	case <-late:
	}
}

// resolve asks the name service.
func (t *Target) resolve(ctx context.Context, family int) {
	defer close(t.answered)
	ctx, cancel := context.WithTimeoutCause(ctx, t.book.Limit, ErrLookupLimit)
	defer cancel()
	resolve := t.book.Resolve
	if resolve == nil {
		resolve = net.DefaultResolver.LookupNetIP
	}
	network := map[int]string{0: "ip", 4: "ip4", 6: "ip6"}[family]
	t.fresh, t.err = resolve(ctx, network, t.host)
	if t.err != nil && errors.Is(context.Cause(ctx), ErrLookupLimit) {
		t.err = fmt.Errorf("look up %s: %w (%g s)", t.host, ErrLookupLimit, t.book.Limit.Seconds())
	}
	if t.err == nil && len(t.fresh) == 0 {
		t.err = &net.DNSError{Err: "no such host", Name: t.host, IsNotFound: true}
	}
	for i, a := range t.fresh {
		t.fresh[i] = a.Unmap()
	}
}

// Open takes a new TCP connection through its handshake. It owns the connection.
type Open func(net.Conn) (net.Conn, error)

// Dial connects to the host at the port of address, which must have the form HOST:PORT, and calls open. ctx bounds it
// all. A nil Target is a host that was not looked up, or needs no look-up: it dials address on network as package net
// does. Only then does network matter.
func (t *Target) Dial(ctx context.Context, network, address string, open Open) (net.Conn, error) {
	if t == nil {
		conn, err := tcpDialer.DialContext(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return open(conn)
	}
	_, port, _ := net.SplitHostPort(address)
	select {
	case <-t.answered:
		if t.err == nil {
			return t.dialFresh(ctx, port, open)
		}
		if !t.last.IsValid() {
			return nil, t.err
		}
		dnsErr, isDNS := errors.AsType[*net.DNSError](t.err)
		nameIsGone := isDNS && dnsErr.IsNotFound
		if nameIsGone && !t.verified { // Another machine may have the address by now.
			return nil, t.err
		}
	default: // LookUp returns before the answer only if there is a remembered address.
	}
	return t.dialLast(ctx, port, open)
}

// dialFresh connects to an address from the name service.
func (t *Target) dialFresh(ctx context.Context, port string, open Open) (net.Conn, error) {
	conn, address, err := dialAny(ctx, t.fresh, port)
	if err == nil {
		conn, err = open(conn)
	}
	if err == nil {
		t.remember(address)
	}
	return conn, err
}

// dialLast connects to the remembered address. If that fails, the host may have moved, so it waits for the name
// service.
func (t *Target) dialLast(ctx context.Context, port string, open Open) (net.Conn, error) {
	if t.book.Warn != nil {
		t.book.Warn(fmt.Sprintf("cannot resolve %s; using its last known address, %v", t.host, t.last))
	}
	conn, _, err := dialAny(ctx, []netip.Addr{t.last}, port)
	if err == nil {
		conn, err = open(conn)
	}
	if err == nil {
		return conn, nil
	}
	select {
	case <-t.answered:
	case <-ctx.Done():
		// The error is not wrapped: even a wrong certificate is not final while the name service may still answer.
		return nil, fmt.Errorf("%w for %s, and its last address does not work: %s",
			ErrLookupLimit, t.host, err.Error())
	}
	switch {
	case t.err != nil:
		return nil, fmt.Errorf("%s, and its last address does not work: %w", t.err.Error(), err)
	case slices.Equal(t.fresh, []netip.Addr{t.last}): // The name service has nothing else to try.
		return nil, err
	}
	return t.dialFresh(ctx, port, open)
}

// dialAny starts a dial to each address, nextAddressAfter apart, and returns the first connection that is accepted. It
// waits for the other dials, and closes what they have opened. all must not be empty. If all fail, the error is that
// of the first address.
func dialAny(ctx context.Context, all []netip.Addr, port string) (net.Conn, netip.Addr, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conns, errs := make([]net.Conn, len(all)), make([]error, len(all))
	ended := make(chan int)
	for i, a := range all {
		go func() {
			// If ctx ends the sleep, the dial fails at once.
			_ = platform.SystemClock{}.Sleep(ctx, time.Duration(i)*nextAddressAfter)
			conns[i], errs[i] = tcpDialer.DialContext(ctx, "tcp", net.JoinHostPort(a.String(), port))
			ended <- i
		}()
	}
	winner := -1
	for range all {
		i := <-ended
		switch {
		case errs[i] == nil && winner < 0:
			winner = i
			cancel()
		case errs[i] == nil:
			conns[i].Close()
		}
	}
	if winner < 0 {
		return nil, netip.Addr{}, errs[0]
	}
	return conns[winner], all[winner], nil
}
