// Package vmsim runs z/VM in virtual time. It puts the simulated systems of package zvmsim on the clock of a
// clustersim, and runs the core of fence_zvmip as a process of a simulated machine. In package sim, the nodes are its
// guests. A "member" is one z/VM system of an SSI cluster, and SMAPI is the API that fence agents call.
package vmsim

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/internal/cluster/clustersim"
)

// Hypervisor is the simulated z/VM on which machines are guests.
type Hypervisor struct {
	sim     *clustersim.Sim
	epoch   time.Time
	changed func(zvmsim.Changed)
	core    *zvmsim.Core
	conns   []*conn       // those that are open
	last    zvmsim.ConnID // the ID of the newest connection
	due     time.Duration // when the next Tick is scheduled, or -1
	// Members are the names of its systems. addresses has, at the same index, what fence devices call each one.
	Members, addresses []string
	// Unreachable says that the network carries nothing between the machines and z/VM.
	Unreachable bool
}

// conn is a call of an agent under way.
type conn struct {
	id  zvmsim.ConnID
	got []byte
	// cut reports whether its packets are lost now.
	cut  func() bool
	done func(smapi.Response, error)
}

const (
	smapiUser                  = "CMANAGER"
	smapiPassword smapi.Secret = "SECRET"
)

const (
	// maxResponse bounds a response of SMAPI, in bytes.
	maxResponse = 1 << 16
	// firstRetryPause is how long TCP waits before it first repeats an attempt to connect. It doubles each time.
	firstRetryPause = time.Second
)

// Cluster is an SSI cluster, or one system that stands alone.
type Cluster struct {
	// Addresses are those of its members, as fence devices name them.
	Addresses []string
	Guests    []Guest
}

// Guest is a guest and the address of the member that it runs on, which must be one of Cluster.Addresses.
type Guest struct{ Name, Address string }

// zvmConfig describes clusters to package zvmsim. The members are called ZVM1, ZVM2 and so on.
func zvmConfig(clusters []Cluster, delays zvmsim.Delays) (cfg zvmsim.Config, members, addresses []string) {
	for i, c := range clusters {
		s := zvmsim.System{Name: fmt.Sprint("SSI", i+1), Delays: delays}
		for _, a := range c.Addresses {
			name := fmt.Sprint("ZVM", len(members)+1)
			members = append(members, name)
			addresses = append(addresses, a)
			s.Members = append(s.Members, zvmsim.Member{Name: name})
		}
		for _, g := range c.Guests {
			s.Guests = append(s.Guests,
				zvmsim.Guest{Name: g.Name, Member: members[slices.Index(addresses, g.Address)]})
		}
		cfg.Systems = append(cfg.Systems, s)
	}
	cfg.Authorize(smapiUser, smapiPassword)
	return cfg, members, addresses
}

// Check returns why New would fail, or nil.
func Check(clusters []Cluster) error {
	cfg, _, _ := zvmConfig(clusters, zvmsim.Delays{})
	return cfg.Validate()
}

// New returns z/VM clusters with all guests off. No two guests may have the same name.
// epoch is the time of day at which sim begins; changed is told of what happens to guests.
func New(
	sim *clustersim.Sim, epoch time.Time, seed uint64, clusters []Cluster, delays zvmsim.Delays,
	changed func(zvmsim.Changed),
) (*Hypervisor, error) {
	cfg, members, addresses := zvmConfig(clusters, delays)
	cfg.Seed = seed
	core, _, err := zvmsim.New(cfg) // The warnings are about bad lines in an AUTHLIST, and zvmConfig writes none.
	if err != nil {
		return nil, err
	}
	return &Hypervisor{sim: sim, epoch: epoch, changed: changed, core: core, Members: members,
		addresses: addresses, due: -1}, nil
}

func (h *Hypervisor) now() time.Time { return h.epoch.Add(h.sim.Now()) }

// Do gives an event to z/VM, passes the resulting bytes and changes on, and schedules z/VM's next timer. An event
// that z/VM refuses, such as the logon of a guest that is on, has no effect: random faults often come at such a time.
func (h *Hypervisor) Do(ev zvmsim.Event) {
	// The callbacks may call Do again, and the next Step reuses the slice. So it is copied.
	for _, a := range slices.Clone(h.core.Step(h.now(), ev)) {
		switch a := a.(type) {
		case zvmsim.Changed:
			h.changed(a)
		case zvmsim.Send:
			if c := h.conn(a.Conn); c != nil {
				c.got = append(c.got, a.Bytes()...)
			}
		case zvmsim.Close:
			c := h.conn(a.Conn)
			if c == nil || a.How == zvmsim.EndSilence {
				continue
			}
			if !c.cut() { // Otherwise the answer is lost, and the caller waits until its limit.
				h.end(c, a.Refused)
			}
		}
	}
	h.scheduleTick()
}

// scheduleTick sets a timer for the next thing that z/VM does by itself, unless one is set for that time or earlier.
// A timer that has become needless is harmless.
func (h *Hypervisor) scheduleTick() {
	at, ok := h.core.Next()
	if !ok {
		return
	}
	next := at.Sub(h.epoch)
	if h.due >= 0 && h.due <= next {
		return
	}
	h.due = max(next, h.sim.Now())
	h.sim.At(h.due, func() {
		if h.due == h.sim.Now() {
			h.due = -1
		}
		h.Do(zvmsim.Tick{})
	})
}

// conn returns an open connection, or nil.
func (h *Hypervisor) conn(id zvmsim.ConnID) *conn {
	for _, c := range h.conns {
		if c.id == id {
			return c
		}
	}
	return nil
}

var errRefused = errors.New("connection refused")

// end closes a connection, and gives its caller the response or an error.
func (h *Hypervisor) end(c *conn, refused bool) {
	h.conns = slices.DeleteFunc(h.conns, func(o *conn) bool { return o == c })
	if refused {
		c.done(smapi.Response{}, &smapi.TransportError{Kind: smapi.ErrConnect, Err: errRefused})
		return
	}
	r, err := smapi.ReadResponse(bytes.NewReader(c.got), maxResponse)
	if err != nil {
		err = &smapi.TransportError{Kind: smapi.ErrLost, Err: err}
	}
	c.done(r, err)
}

// Call sends a request to the member at an address, after a millisecond. done is called once with what came back, or
// never. The returned function hangs up. reaches reports whether the caller can reach an address now, and nil means
// that it always can.
func (h *Hypervisor) Call(
	address string, reaches func(string) bool, req smapi.Request, done func(smapi.Response, error),
) (hangup func()) {
	member := address // An unknown address is not the name of any member, so nobody answers there.
	if i := slices.Index(h.addresses, address); i >= 0 {
		member = h.Members[i]
	}
	h.last++
	c := &conn{id: h.last, done: done}
	c.cut = func() bool {
		if h.Unreachable {
			return true
		}
		return reaches != nil && !reaches(address)
	}
	h.conns = append(h.conns, c)
	h.sim.After(time.Millisecond, func() { h.tryConnect(c, member, req, firstRetryPause) })
	return func() {
		if h.conn(c.id) != nil {
			h.conns = slices.DeleteFunc(h.conns, func(o *conn) bool { return o == c })
			h.Do(zvmsim.Hangup{Conn: c.id})
		}
	}
}

// tryConnect opens a connection and sends its request. While the network is cut, it tries again after pause, until the
// caller hangs up. The first attempt is already on its way by then, so it arrives in any case.
func (h *Hypervisor) tryConnect(c *conn, member string, req smapi.Request, pause time.Duration) {
	if c.cut() {
		if h.conn(c.id) != nil {
			h.sim.After(pause, func() { h.tryConnect(c, member, req, 2*pause) })
		}
		return
	}
	isRetry := pause > firstRetryPause
	if isRetry && h.conn(c.id) == nil {
		return // The caller has given up.
	}
	h.Do(zvmsim.Connect{Conn: c.id, Member: member})
	if h.conn(c.id) != nil { // z/VM may have refused the connection.
		req.User, req.Password = smapiUser, smapiPassword
		h.Do(zvmsim.Request{Conn: c.id, Request: req})
	}
}

// State returns the power state of a guest, or -1 if there is no such guest.
func (h *Hypervisor) State(guest string) zvmsim.State {
	g, err := h.core.Guest("", guest)
	if err != nil {
		return -1
	}
	return g.State
}

// AddressOf returns the address of the system that a guest runs on or would start on, "" for an unknown guest.
func (h *Hypervisor) AddressOf(guest string) string {
	g, err := h.core.Guest("", guest)
	if i := slices.Index(h.Members, g.Member); err == nil && i >= 0 {
		return h.addresses[i]
	}
	return ""
}

// SetSystem puts the system at an address into a state. The address must be one that New was given.
func (h *Hypervisor) SetSystem(address string, state zvmsim.MemberState) {
	h.Do(zvmsim.SetMember{Member: h.Members[slices.Index(h.addresses, address)], State: state})
}
