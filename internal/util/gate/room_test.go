package gate

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"testing"
)

// wire is a connection that takes and gives any number of bytes.
type wire struct {
	net.Conn
	from   netip.AddrPort
	closed bool
}

func (w *wire) RemoteAddr() net.Addr        { return net.TCPAddrFromAddrPort(w.from) }
func (w *wire) Read(p []byte) (int, error)  { return len(p), nil }
func (w *wire) Write(p []byte) (int, error) { return len(p), nil }
func (w *wire) Close() error                { w.closed = true; return nil }

// hall is a small Room that remembers all who came.
type hall struct {
	Room
	came []*wire
}

const places = 64

func newHall() *hall { return &hall{Room: Room{Places: Places{places, places, places, places}}} }

func (h *hall) come(from string) *Conn {
	w := &wire{from: netip.AddrPortFrom(netip.MustParseAddr(from), uint16(len(h.came)))}
	h.came = append(h.came, w)
	return h.Admit(w)
}

func (h *hall) open() int {
	return len(slices.DeleteFunc(slices.Clone(h.came), func(w *wire) bool { return w.closed }))
}

func gone(c *Conn) bool { return c.Context().Err() != nil }

var (
	bytes = make([]byte, talkingWritten+1)

	saysNothing = func(*Conn) {}
	drips       = func(c *Conn) { _, _ = c.Read(bytes[:silentRead]) }
	greets      = func(c *Conn) { _, _ = c.Write(bytes[:1]) }
	sendsMuch   = func(c *Conn) { _, _ = c.Read(bytes[:talkingRead+1]); c.Stranger(Address(c.RemoteAddr().String())) }
	asksMuch    = func(c *Conn) { _, _ = c.Write(bytes) }
	isAnn       = func(c *Conn) { c.Known("ann"); asksMuch(c) }
	isEve       = func(c *Conn) { c.Known("eve") }
	wasAnn      = func(c *Conn) { isAnn(c); c.Stranger(Address(c.RemoteAddr().String())) }
)

// TestRoom_WhoGivesWay lets a browser open six connections in the middle of a flood, and
// counts how many more connections of the flood it takes to close one of them.
func TestRoom_WhoGivesWay(t *testing.T) {
	t.Parallel()
	const browser, never = "192.0.2.1", 10 * places
	same := func(int) string { return browser }
	other := func(int) string { return "192.0.2.2" }
	host6 := func(i int) string { return fmt.Sprintf("2001:db8::%x", i) }
	many := func(i int) string { return fmt.Sprintf("2001:db8:%x::1", i) }
	for _, tc := range []struct {
		name        string
		from        func(int) string
		flood, user func(*Conn)
		want        int
	}{
		{"another address", other, saysNothing, saysNothing, never},
		{"an IPv6 host", host6, greets, greets, never},
		{"a new network each time", many, greets, greets, places/2 - 4},
		{"the same address", same, greets, greets, places - 5},
		{"the same address, mapped", func(int) string { return "::ffff:" + browser }, greets, greets, places - 5},
		{"silence against a greeting", same, saysNothing, greets, never},
		{"half a greeting against a whole one", many, drips, greets, never},
		{"large requests against a small one", same, sendsMuch, greets, never},
		{"large answers against a small one", same, asksMuch, greets, never},
		{"strangers against a user", same, greets, isAnn, never},
		{"heavy strangers against a user", same, asksMuch, isAnn, never},
		{"one user against another", same, isEve, isAnn, never},
		{"a user against herself", same, isAnn, isAnn, places - 5},
		{"strangers against a former user", same, greets, wasAnn, places - 5},
	} {
		h := newHall()
		for i := range 2 * places {
			tc.flood(h.come(tc.from(never + i)))
		}
		var six []*Conn
		for i := range 6 {
			six = append(six, h.come(browser))
			tc.user(six[i])
		}
		got := 0
		for ; got < never && !slices.ContainsFunc(six, gone); got++ {
			tc.flood(h.come(tc.from(got)))
		}
		if got != tc.want || h.open() != h.Len() || h.Len() > places+len(six) {
			t.Errorf("%s: it took %d connections, want %d; %d are open and %d have places",
				tc.name, got, tc.want, h.open(), h.Len())
		}
	}
}

func TestRoom_ProxyIsNoCrowd(t *testing.T) {
	t.Parallel()
	h := newHall()
	h.Shared = func(a netip.Addr) bool { return a.IsLoopback() }
	var proxied []*Conn
	for range places / 3 {
		proxied = append(proxied, h.come("127.0.0.1"))
	}
	for i := range 10 * places {
		h.come(fmt.Sprint("192.0.2.", i%4))
	}
	if slices.ContainsFunc(proxied, gone) {
		t.Error("the proxy gave way to smaller crowds")
	}
}

func TestRoom_ForgetsThoseWhoLeft(t *testing.T) {
	t.Parallel()
	h := newHall()
	for i, does := range []func(*Conn){saysNothing, greets, sendsMuch, isAnn} {
		c := h.come(fmt.Sprint("192.0.2.", i))
		does(c)
		h.Admit(c).Close()
		isEve(c)
	}
	for _, l := range h.lines {
		if len(l.conns)+len(l.crowds) > 0 {
			t.Errorf("left are %+v", l)
		}
	}
}

// exhausted is a listener without descriptors.
type exhausted struct{ net.Listener }

func (exhausted) Accept() (net.Conn, error) { return nil, errors.New("too many open files") }

func TestRoom_FewDescriptors(t *testing.T) {
	t.Parallel()
	h := &hall{}
	user := h.come("192.0.2.1")
	isAnn(user)
	flood := func() (all []*Conn) {
		for range 200 {
			all = append(all, h.come("192.0.2.1"))
		}
		return all
	}
	flood()
	if _, err := h.Listener(exhausted{}).Accept(); err == nil || h.open() != 101 {
		t.Errorf("%d connections are open after the error %v", h.open(), err)
	}
	last := flood()
	if h.open() != 101 || gone(user) {
		t.Errorf("%d connections are open while the flood goes on; the user's is closed: %t", h.open(), gone(user))
	}
	for _, c := range last {
		c.Close()
	}
	flood()
	if h.open() != 201 {
		t.Errorf("%d connections are open after the flood had ended", h.open())
	}
}
