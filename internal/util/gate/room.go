// Package gate protects a server against clients that have not logged in: it keeps them from using up its connections,
// and from guessing passwords. A Room limits connections, Guesses limits failed logins, and Proxies finds the client
// behind a reverse proxy. Nothing here reads a clock. See docs/design.md.
package gate

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
)

// A stage says how far a connection has come. A new connection is silent. It becomes talking once the server has
// answered it or it has sent more than a greeting, heavy after much traffic, and known after a login.
//
// Each stage has a fixed number of places for connections; see Places. So a flood of silent connections pushes out
// only other silent ones, and never a client that is logging in or has logged in.
type stage int

const (
	silent stage = iota
	talking
	heavy
	known
	stages // the number of stages
)

// A stranger (a client that has not logged in) moves on to the next stage when the server has read from it, or written
// to it, more than these numbers of bytes. Our choice: a greeting of TLS has 2 KiB, and a browser's request 1 KiB.
const (
	silentRead     = 4 << 10
	talkingRead    = 8 << 10
	talkingWritten = 128 << 10
)

// fewestPlaces are left for a stage when descriptors are short.
const fewestPlaces = 32

// Places are the numbers of connections in a Room. Zero stands for the default. The
// defaults together stay below 4,096, the kernel's default for the hard limit of descriptors.
type Places struct {
	// Silent is for strangers who have not been answered yet. The default is 2,048.
	Silent int
	// Talking is for strangers who have been answered. The default is 512.
	Talking int
	// Heavy is for strangers who have sent over 8 KiB or got over 128 KiB. The default is 32.
	Heavy int
	// Known is for those who have proved who they are. The default is 1,024.
	Known int
}

// of returns the number of places of a stage.
func (p Places) of(s stage) int {
	return [stages]int{
		silent:  cmp.Or(p.Silent, 2048),
		talking: cmp.Or(p.Talking, 512),
		heavy:   cmp.Or(p.Heavy, 32),
		known:   cmp.Or(p.Known, 1024),
	}[s]
}

// Room bounds the connections of a server. It refuses nobody: when a stage is full, it
// closes the oldest connection of the largest crowd there. A crowd is a network of
// strangers, or one known user. The zero value is ready, and safe for concurrent use.
type Room struct {
	Places Places
	// Shared reports whether an address speaks for many clients, as a proxy does. Each connection from such an address
	// counts as a crowd of its own. Shared may be nil.
	Shared func(netip.Addr) bool

	mu    sync.Mutex
	lines [stages]line
}

// line has the connections of a stage, the oldest first.
type line struct {
	conns []*Conn
	// crowds has the number of connections of each crowd. Conn.size points to the same counter.
	crowds map[string]*int
	// reducedLimit replaces the number of places until the line is empty. It is 0 if descriptors suffice.
	reducedLimit int
}

// Conn is a connection that has a place in a Room until it is closed.
type Conn struct {
	net.Conn
	room   *Room
	ctx    context.Context
	cancel context.CancelFunc

	// Room.mu guards the rest.
	stage stage
	crowd string
	// size points to the size of its crowd. It is nil once the connection has lost its place.
	size          *int
	read, written int
}

// Address returns the IP address in a text of the form HOST:PORT or HOST, or the zero value.
func Address(remote string) netip.Addr {
	a, err := netip.ParseAddr(remote)
	if err != nil {
		at, _ := netip.ParseAddrPort(remote)
		a = at.Addr()
	}
	return a.Unmap().WithZone("")
}

// network returns the key under which an address is counted: an IPv4 address itself, or the /64 of an IPv6 address,
// because one host can use all of those.
func network(a netip.Addr) string {
	p, _ := a.Prefix(min(64, a.BitLen())) // It cannot fail: the length fits the address.
	return p.String()
}

// Admit gives a new connection a place as a stranger. Put TLS on top of the result. A
// connection that comes from a Listener has its place already.
func (r *Room) Admit(raw net.Conn) *Conn {
	if c, ok := raw.(*Conn); ok {
		return c
	}
	c, remote := &Conn{Conn: raw, room: r}, raw.RemoteAddr().String()
	c.ctx, c.cancel = context.WithCancel(context.Background())
	crowd := network(Address(remote))
	if r.Shared != nil && r.Shared(Address(remote)) {
		crowd = remote
	}
	r.change(func() []*Conn { return r.place(c, silent, crowd) })
	return c
}

// change calls f with the lock held. f returns the connections that have lost their places, and change closes them
// afterwards, because Close takes the lock too.
func (r *Room) change(f func() []*Conn) {
	r.mu.Lock()
	out := f()
	r.mu.Unlock()
	for _, c := range out {
		c.Close()
	}
}

// place puts c at the end of the line of a stage. It returns the connections that lose their places for it.
func (r *Room) place(c *Conn, s stage, crowd string) []*Conn {
	r.remove(c)
	l := &r.lines[s]
	if l.crowds == nil {
		l.crowds = map[string]*int{}
	}
	if l.crowds[crowd] == nil {
		l.crowds[crowd] = new(int)
	}
	c.stage, c.crowd, c.size = s, crowd, l.crowds[crowd]
	*c.size++
	l.conns = append(l.conns, c)
	return r.trim(s)
}

// trim removes connections from a stage until they fit into its places, and returns them for the caller to close.
func (r *Room) trim(s stage) (out []*Conn) {
	l, places := &r.lines[s], r.Places.of(s)
	for len(l.conns) > min(places, cmp.Or(l.reducedLimit, places)) {
		among := l.conns
		if s != known {
			// Only the older half can lose its place. A browser opens six connections at once. If a flood used a new
			// address for each connection, those six would be the largest crowd, and be closed as soon as they arrive.
			among = among[:len(among)/2]
		}
		// MaxFunc returns the first of equals, which is the oldest connection of the largest crowd. among is not
		// empty, because a line that is too long has at least two connections.
		c := slices.MaxFunc(among, func(a, b *Conn) int { return *a.size - *b.size })
		r.remove(c)
		out = append(out, c)
	}
	return out
}

// remove takes the place of c away, if it still has one. The caller holds the lock.
func (r *Room) remove(c *Conn) {
	if c.size == nil {
		return
	}
	l := &r.lines[c.stage]
	i := slices.Index(l.conns, c)
	l.conns = slices.Delete(l.conns, i, i+1)
	if len(l.conns) == 0 {
		l.reducedLimit = 0
	}
	*c.size--
	if *c.size == 0 {
		delete(l.crowds, c.crowd)
	}
	c.size = nil
}

// Len returns the number of connections that have a place.
func (r *Room) Len() (n int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.lines {
		n += len(l.conns)
	}
	return n
}

// Listener returns a listener that admits each connection of l. When l fails, as it does
// without descriptors, the fullest stage loses half of its places until it is empty.
func (r *Room) Listener(l net.Listener) net.Listener { return listener{l, r} }

type listener struct {
	net.Listener
	room *Room
}

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		return l.room.Admit(c), nil
	}
	if !errors.Is(err, net.ErrClosed) {
		l.room.change(l.room.shrink)
	}
	return nil, err
}

// shrink halves the longest line, which is that of the flood.
func (r *Room) shrink() []*Conn {
	longest := silent
	for s := range stages {
		if len(r.lines[s].conns) > len(r.lines[longest].conns) {
			longest = s
		}
	}
	l := &r.lines[longest]
	l.reducedLimit = max(fewestPlaces, len(l.conns)/2)
	return r.trim(longest)
}

// Known says that the peer has proved to be owner. No stranger can take its place from
// then on. Call it for each request: an owner's connection that was not used for the
// longest time gives way first.
func (c *Conn) Known(owner string) {
	c.update(func() []*Conn {
		c.read, c.written = 0, 0
		return c.room.place(c, known, owner)
	})
}

// Stranger says that the connection now serves somebody at this address who has proved nothing. It counts as
// talking from then on, unless it is heavy already.
func (c *Conn) Stranger(from netip.Addr) {
	c.update(func() []*Conn {
		if c.stage == heavy {
			return c.room.place(c, heavy, network(from))
		}
		return c.room.place(c, talking, network(from))
	})
}

// update calls f unless the connection has lost its place.
func (c *Conn) update(f func() []*Conn) {
	c.room.change(func() []*Conn {
		if c.size == nil {
			return nil
		}
		return f()
	})
}

// count adds to the bytes that were read and written, and moves a stranger to the stage that fits them.
func (c *Conn) count(read, written int) {
	c.update(func() []*Conn {
		if c.stage >= heavy {
			return nil
		}
		c.read, c.written = c.read+read, c.written+written
		hasTalked := c.read > silentRead || c.written > 0
		switch {
		case c.read > talkingRead || c.written > talkingWritten:
			return c.room.place(c, heavy, c.crowd)
		case c.stage == silent && hasTalked:
			return c.room.place(c, talking, c.crowd)
		}
		return nil
	})
}

// Read reads from the connection.
func (c *Conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.count(n, 0)
	return n, err
}

// Write writes to the connection.
func (c *Conn) Write(p []byte) (int, error) {
	c.count(0, len(p))
	return c.Conn.Write(p)
}

// Context returns a context that ends when the connection is closed on this side.
func (c *Conn) Context() context.Context { return c.ctx }

// Close closes the connection and frees its place.
func (c *Conn) Close() error {
	c.room.mu.Lock()
	c.room.remove(c)
	c.room.mu.Unlock()
	c.cancel()
	return c.Conn.Close()
}
