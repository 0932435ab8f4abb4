// Package zvmsim is a simulated z/VM: guests that are logged on and off,
// SSI members with SMAPI servers of their own, AUTHLIST and NAMELIST, and
// faults as data. It is what the applet smapid serves, and what tests of fence
// agents and simulations of whole clusters put in z/VM's place.
//
// SMAPI is the management API of z/VM, and its files AUTHLIST and NAMELIST say who may call what. An SSI cluster is
// a group of z/VM systems, its members, between which guests can move.
//
// Core decides. It has no clock, no goroutine and no socket: Step takes the
// time and an event and returns what to do, and the same events with the same
// seed give the same actions. Server drives a Core with a clock and speaks the
// wire protocol on connections that are handed to it.
//
// The protocol follows IBM's "Systems Management Application Programming"; the
// columns of AUTHLIST, the name of the worker server and the form of the
// operator's log are those of "Cluster Installation Using SNA HAO for RHEL on System z" (4.4.3, figure 21). Where no
// source says what z/VM does, Switches has the choice.
//
// It is not a real z/VM: nothing runs inside its guests. A Hook lets each stand for
// something that does.
package zvmsim

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
)

// State is the power state of a guest.
type State int

const (
	// Off means that the guest is not logged on.
	Off State = iota
	// Starting means that Image_Activate was accepted, the guest is not on yet.
	Starting
	// On means that the guest is logged on.
	On
	// Stopping means that a logoff is pending; the guest still runs.
	Stopping
)

// states are the names of the states, in their order.
var states = []string{"OFF", "STARTING", "ON", "STOPPING"}

// String returns the state in upper case, as operators write it.
func (s State) String() string { return states[s] }

// MarshalText writes the state by its name.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText is the reverse of MarshalText.
func (s *State) UnmarshalText(name []byte) error {
	i := slices.Index(states, string(name))
	if i < 0 {
		return fmt.Errorf("guest state %q is not one of %v", name, states)
	}
	*s = State(i)
	return nil
}

// MemberState is the state of a member and its SMAPI servers.
type MemberState int

const (
	// MemberUp means that everything works.
	MemberUp MemberState = iota
	// MemberDown means that the system was shut down. Connections are refused, its guests
	// are gone, and the other members know that.
	MemberDown
	// MemberNoService means that only the SMAPI servers are not there; guests run.
	MemberNoService
	// MemberHung means that connections are accepted and nothing is ever answered;
	// guests run.
	MemberHung
	// MemberFull means that connections are not even accepted; guests run.
	MemberFull
	// MemberIsolated means that the member works, but is not joined to the SSI cluster.
	MemberIsolated
	// MemberCrashed is like MemberDown, but the other members do not know what has
	// become of the system. They log nobody on until it is up or declared down.
	MemberCrashed
)

// Gone reports whether the system and its guests are not there.
func (s MemberState) Gone() bool { return s == MemberDown || s == MemberCrashed }

// Refuses reports whether connections are refused.
func (s MemberState) Refuses() bool { return s.Gone() || s == MemberNoService }

// memberStates are the names of the states, in their order.
var memberStates = []string{"up", "down", "noservice", "hung", "full", "isolated", "crashed"}

// MemberStates returns the names of the states.
func MemberStates() []string { return memberStates }

// String returns the name of the state.
func (s MemberState) String() string { return memberStates[s] }

// MarshalText writes the state by its name.
func (s MemberState) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText is the reverse of MarshalText.
func (s *MemberState) UnmarshalText(name []byte) (err error) {
	*s, err = ParseMemberState(string(name))
	return err
}

// ParseMemberState is the reverse of String.
func ParseMemberState(name string) (MemberState, error) {
	if i := slices.Index(memberStates, name); i >= 0 {
		return MemberState(i), nil
	}
	return 0, fmt.Errorf("member state %q is not one of %v", name, memberStates)
}

// Why an event is Refused.
var (
	ErrNoGuest    = errors.New("no such guest")
	ErrAmbiguous  = errors.New("several systems have a guest of this name")
	ErrNoMember   = errors.New("no such member")
	ErrNoFault    = errors.New("no such fault")
	ErrGuestState = errors.New("the guest is not in a state for this")
)

// Core is the simulated installation. Not safe for concurrent use.
type Core struct {
	systems []*system
	members []*member
	faults  []*ruleState
	rng     *rand.Rand

	now    time.Time
	timers []timer  // earliest first
	out    []Action // of the present Step

	conns map[ConnID]*conn
	// subscribers are the connections with an Event_Subscribe, by age.
	subscribers []*conn
	// requestID is the last one given; it is shared by all members.
	requestID uint32
	// faultID and ticket are the last numbers given to a fault and to a Hook action.
	faultID int
	ticket  uint64
	// saved are the last responses, for Response_Recovery, and ops the last asynchronous operations.
	saved []smapi.Response
	ops   []operation
}

type system struct {
	System
	members []*member
	// guests are sorted by name.
	guests []*guest
	byName map[string]*guest
	users  map[string]*User
}

type member struct {
	name  string
	slot  int
	sys   *system
	state MemberState
	auth  authority
	// busy has an entry for each worker server, and queue has the requests that wait for one.
	busy  []bool
	queue []*job
}

type guest struct {
	name     string
	sys      *system
	def      Guest
	terminal string

	state State
	// member is where it is or was last logged on.
	member *member
	since  time.Time
	// deadline is when Starting or Stopping ends. A timer of the guest counts only if it has the present gen.
	deadline time.Time
	gen      uint64
	// by is the server that caused the pending change. cause also names the user who asked for it.
	by, cause string
	// immediate says that Stopping was asked for at once.
	immediate bool
	// recycle is where it is logged on again after Stopping.
	recycle *member
	// ticket is that of the logoff hook that is under way.
	ticket     uint64
	hookFailed bool
	// moveTo is the member that it is being relocated to, since moveBegan.
	moveTo    *member
	moveBegan time.Time
}

type conn struct {
	id           ConnID
	member       *member
	peer, remote string
	// asked says that its request was read; a second one is ignored.
	asked      bool
	subscribed bool
	matchKey   string
	// requester is who subscribed.
	requester string
}

type timerKind int

const (
	timerGuest  timerKind = iota // ends Starting or Stopping of a guest
	timerMove                    // ends the relocation of a guest
	timerAccept                  // sends the ID of a request, and looks for a worker
	timerFinish                  // sends the response, and frees the worker
	timerLate                    // executes a request after its answer has gone out
)

// timer is something that is due later. It has guest and gen for the first two kinds, and job for the others.
type timer struct {
	at    time.Time
	kind  timerKind
	guest *guest
	gen   uint64
	job   *job
}

// operation is the state of an asynchronous request, which clients can query.
type operation struct {
	id           uint32
	done, failed bool
}

// maxSavedResponses is how many responses Response_Recovery can find, and how many
// asynchronous operations are remembered: our choice.
const maxSavedResponses = 64

// firstRequestID is the id of the first request: any number will do, and one
// that is neither small nor round shows in a dump.
const firstRequestID = 10009

// New returns an installation in its first state. The AUTHLIST and NAMELIST
// lines that match nothing are reported as warnings.
func New(cfg Config) (*Core, []Warning, error) {
	if err := cfg.Validate(); err != nil {
		return nil, nil, err
	}
	c := &Core{
		// The second half of the seed only has to be the same each time.
		rng:       rand.New(rand.NewPCG(cfg.Seed, 0x7a766d73696d)),
		conns:     map[ConnID]*conn{},
		requestID: firstRequestID - 1,
	}
	for i := range cfg.Systems {
		c.addSystem(cfg.Systems[i])
	}
	for _, f := range cfg.Faults {
		c.addFault(f)
	}
	return c, c.warnings(), nil
}

func (c *Core) addSystem(cfg System) {
	s := &system{System: cfg, byName: map[string]*guest{}, users: map[string]*User{}}
	s.Name = smapi.Upper(s.Name)
	for i, mc := range cfg.Members {
		m := &member{name: smapi.Upper(mc.Name), slot: i + 1, sys: s, state: mc.State}
		m.busy = make([]bool, cmp.Or(mc.Workers, DefaultWorkers))
		c.setAuthority(m, mc.AuthList, mc.NameList)
		s.members = append(s.members, m)
		c.members = append(c.members, m)
	}
	for i, gc := range cfg.Guests {
		g := &guest{name: smapi.Upper(gc.Name), sys: s, def: gc, member: s.members[0]}
		// The first guest sits at L0003, as CNODE1 does in the figure that the package comment cites.
		g.terminal = fmt.Sprintf("L%04X", i+3)
		if m := findMember(s.members, gc.Member); m != nil {
			g.member = m
		}
		if gc.On && !g.member.state.Gone() {
			g.state = On
		}
		s.guests = append(s.guests, g)
		s.byName[g.name] = g
	}
	slices.SortFunc(s.guests, func(a, b *guest) int { return strings.Compare(a.name, b.name) })
	for i := range s.Users {
		u := &s.Users[i]
		s.users[smapi.Upper(u.Name)] = u
	}
	c.systems = append(c.systems, s)
}

// crashed reports whether a member has crashed.
func (s *system) crashed() bool {
	return slices.ContainsFunc(s.members, func(m *member) bool { return m.state == MemberCrashed })
}

// ssi reports whether the system is an SSI cluster.
func (s *system) ssi() bool { return s.SSI || len(s.members) > 1 }

// findMember returns the member of that name or nil.
func findMember(members []*member, name string) *member {
	for _, m := range members {
		if m.name == smapi.Upper(name) {
			return m
		}
	}
	return nil
}

// setAuthority reads the files of a member and warns of lines that match
// nothing.
func (c *Core) setAuthority(m *member, authList, nameList []byte) {
	sw := &m.sys.Switches
	a := authority{missing: authList == nil, builtin: !sw.NoBuiltinLists}
	var faults []LineFault
	a.entries, faults = ParseAuthList(authList, !sw.NoComments)
	for _, f := range faults {
		c.warn("AUTHLIST of %s, %v: this line authorises nobody", m.name, f)
	}
	a.lists, faults = ParseNameList(nameList, !sw.NoComments)
	for _, f := range faults {
		c.warn("NAMELIST of %s, %v", m.name, f)
	}
	m.auth = a
}

// Step brings the installation to now and lets ev happen. The actions are to
// be carried out in their order; the slice is valid until the next Step. A now
// before that of the last step counts as that.
func (c *Core) Step(now time.Time, ev Event) []Action {
	c.out = c.out[:0]
	if now.Before(c.now) {
		now = c.now
	}
	c.runTimers(now)
	c.now = now
	if err := c.handle(ev); err != nil {
		c.emit(Refused{err})
	}
	c.runTimers(now)
	return c.out
}

// Next returns the time at which the core has to be stepped at the latest; ok
// is false if it waits for nothing but events.
func (c *Core) Next() (at time.Time, ok bool) {
	if len(c.timers) == 0 {
		return time.Time{}, false
	}
	return c.timers[0].at, true
}

// warnings returns the warnings so far, for code outside Step.
func (c *Core) warnings() (out []Warning) {
	for _, a := range c.out {
		if w, ok := a.(Warning); ok {
			out = append(out, w)
		}
	}
	return out
}

func (c *Core) emit(a Action) { c.out = append(c.out, a) }

func (c *Core) warn(format string, args ...any) {
	c.emit(Warning{Text: fmt.Sprintf(format, args...)})
}

// schedule adds a timer at now+d, behind those of the same time.
func (c *Core) schedule(d time.Duration, t timer) {
	t.at = c.now.Add(max(d, 0))
	i := len(c.timers)
	for i > 0 && c.timers[i-1].at.After(t.at) {
		i--
	}
	c.timers = slices.Insert(c.timers, i, t)
}

// runTimers carries out what was due at its own time, up to now.
func (c *Core) runTimers(now time.Time) {
	for len(c.timers) > 0 && !c.timers[0].at.After(now) {
		t := c.timers[0]
		c.timers = slices.Delete(c.timers, 0, 1)
		if t.at.After(c.now) {
			c.now = t.at
		}
		switch t.kind {
		case timerGuest:
			if t.gen == t.guest.gen {
				c.guestDue(t.guest)
			}
		case timerMove:
			if t.gen == t.guest.gen && t.guest.moveTo != nil {
				c.completeRelocation(t.guest)
			}
		case timerAccept:
			c.accept(t.job)
		case timerFinish:
			c.finish(t.job)
		case timerLate:
			c.executeLate(t.job)
		}
	}
}

// spread returns d and a random part of up to s.
func (c *Core) spread(d, s time.Duration) time.Duration {
	if s > 0 {
		d += time.Duration(c.rng.Int64N(int64(s) + 1))
	}
	return d
}

func (c *Core) handle(ev Event) error {
	switch ev := ev.(type) {
	case Tick:
	case Connect:
		c.connect(ev)
	case Request:
		c.request(ev)
	case Hangup:
		c.drop(ev.Conn)
	case HalfClose:
		c.halfClose(ev.Conn)
	case HookDone:
		c.hookDone(ev)
	case LogOff:
		return c.operate(ev.System, ev.Guest, "", c.logOff)
	case LogOn:
		return c.operate(ev.System, ev.Guest, ev.Member, c.logOn)
	case Relocate:
		return c.operate(ev.System, ev.Guest, ev.Member, c.relocate)
	case Die:
		return c.operate(ev.System, ev.Guest, "", c.die)
	case Panic:
		return c.operate(ev.System, ev.Guest, "", c.panicked)
	case SetGuest:
		return c.operate(ev.System, ev.Guest, ev.Member, func(g *guest, m *member) error {
			return c.setGuest(g, m, ev.State)
		})
	case SetMember:
		m := c.member(ev.Member)
		if m == nil {
			return fmt.Errorf("%w: %q", ErrNoMember, ev.Member)
		}
		c.setMember(m, ev.State)
	case AddFault:
		c.emit(FaultAdded{c.addFault(ev.Fault)})
	case RemoveFault:
		// The ID 0 removes all faults.
		n := len(c.faults)
		c.faults = slices.DeleteFunc(c.faults, func(r *ruleState) bool { return ev.ID == 0 || r.ID == ev.ID })
		if len(c.faults) == n && ev.ID != 0 {
			return fmt.Errorf("%w: %d", ErrNoFault, ev.ID)
		}
	case SetAuthority:
		m := c.member(ev.Member)
		if m == nil {
			return fmt.Errorf("%w: %q", ErrNoMember, ev.Member)
		}
		c.setAuthority(m, ev.AuthList, ev.NameList)
	}
	return nil
}

func (c *Core) addFault(f Fault) int {
	c.faultID++
	f.ID = c.faultID
	c.faults = append(c.faults, &ruleState{Fault: f})
	return f.ID
}

// member returns the member of that name, the first of all for "", or nil.
func (c *Core) member(name string) *member {
	if name == "" {
		return c.members[0]
	}
	return findMember(c.members, name)
}

func (c *Core) connect(ev Connect) {
	m := c.member(ev.Member)
	turnAway := func(how End) { c.emit(Close{Conn: ev.Conn, How: how, Refused: true}) }
	switch {
	case m == nil, m.state.Refuses():
		turnAway(EndReset)
	case m.state == MemberFull:
		turnAway(EndSilence)
	case c.pickFault(atConnect, "", "", m.name, "") != nil: // No function, target or user is known yet.
		turnAway(EndReset)
	default:
		c.conns[ev.Conn] = &conn{id: ev.Conn, member: m, peer: smapi.Upper(ev.Peer), remote: ev.Remote}
	}
}

// halfClose handles a client that sends no more. That ends a subscription, and with HalfCloseAborts any connection.
func (c *Core) halfClose(id ConnID) {
	cn := c.conns[id]
	if cn == nil {
		return
	}
	if cn.subscribed || cn.member.sys.Switches.HalfCloseAborts {
		c.closeConn(id, EndClose)
	}
}

// drop forgets a connection.
func (c *Core) drop(id ConnID) {
	if cn := c.conns[id]; cn != nil {
		delete(c.conns, id)
		c.subscribers = slices.DeleteFunc(c.subscribers, func(x *conn) bool { return x == cn })
	}
}

// closeConn ends a connection from our side. With EndSilence it does nothing, so the client waits for bytes that never
// come.
func (c *Core) closeConn(id ConnID, how End) {
	if c.conns[id] != nil && how != EndSilence {
		c.drop(id)
		c.emit(Close{Conn: id, How: how})
	}
}

// memberClass is the class of an event that is about a member of the SSI cluster, and not about a guest.
const memberClass = 2

// setMember changes the state of a member and of what depends on it.
func (c *Core) setMember(m *member, state MemberState) {
	if m.state == state {
		return
	}
	from := m.state
	m.state = state
	for _, other := range m.sys.members {
		if other != m {
			// The last two bytes are the old and the new state: our choice, no source has
			// the codes.
			c.publish(other, smapi.EncodeGuestEvents(smapi.GuestEvent{
				Class: memberClass, Kind: smapi.MemberState, Guest: m.name, Extra: []byte{byte(from), byte(state)},
			}), m.name)
		}
	}
	c.emit(MemberChanged{Member: m.name, State: state})
	// A client that has sent its request loses the connection, and all clients do if the member now refuses them. The
	// connections of a member that hangs or is full stay open and silent. The ids are sorted so that the order of a
	// map does not show.
	if state != MemberHung && state != MemberFull {
		var ids []ConnID
		for id, cn := range c.conns {
			if cn.member != m {
				continue
			}
			if cn.asked || state.Refuses() {
				ids = append(ids, id)
			}
		}
		slices.Sort(ids)
		for _, id := range ids {
			c.closeConn(id, EndReset)
		}
	}
	if state.Gone() {
		m.queue = nil
	}
	lostByIsolation := state == MemberIsolated && m.sys.Switches.IsolatedLosesGuests
	if state.Gone() || lostByIsolation {
		for _, g := range m.sys.guests {
			if g.member == m && g.state != Off {
				g.recycle = nil
				c.endGuest(g, m.name+" "+state.String())
			}
		}
	}
}
