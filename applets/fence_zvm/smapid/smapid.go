// Package smapid is the simulator of z/VM as a running service: what is between
// the applet smapid and the simulated systems of package zvmsim. It keeps the
// listeners of every member, runs the hooks of guests, remembers the state in a
// file, writes the audit, and answers on the control socket.
//
// Listeners come from a Network, of which HostNetwork is the real one. Programs are started
// by a platform.Runner, files are those of a platform.FS.
//
// A member is one simulated z/VM system, and the core (zvmsim.Core) is the model of all of them. A hook is a command
// that runs when a guest logs on or off. The HMC is the simulated Hardware Management Console of the machine.
//
// At its end, the daemon closes the listeners and connections, ends the hooks, closes the control socket, and saves
// the last state, in that order.
package smapid

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/platform"
)

// Setup is everything that the configuration says.
type Setup struct {
	Sim       zvmsim.Config
	Endpoints []Endpoint
	// HMC is nil if there is none.
	HMC *HMCSetup

	// OnLogoff and OnLogon are the hooks of guests without an entry in Guests.
	OnLogoff, OnLogon Command
	Guests            []GuestHooks
	// HookLimit bounds each hook; 0 means DefaultHookLimit.
	HookLimit time.Duration

	// ClockRate is how much faster than the machine's the clock runs; 0 means 1.
	ClockRate float64

	// Control is the path of the control socket; "" for none.
	Control string
	// StateFile remembers guests and members, AuditFile gets a JSON line per
	// request, ReadyFile the lines that are printed at the start, CAFile the
	// certificates that clients have to trust. "" for none.
	StateFile, AuditFile, ReadyFile, CAFile string
	// Certificate is for the endpoints with TLS.
	Certificate Certificate
}

// Certificate says which certificate endpoints with TLS show.
type Certificate struct {
	// CertFile and KeyFile are PEM files; without them one is made.
	CertFile, KeyFile string
	// Names are the names in one that is made; none means this machine's.
	Names []string
}

// TLSFault is what is wrong with the TLS of an endpoint.
type TLSFault int

const (
	// TLSGood means that TLS works.
	TLSGood TLSFault = iota
	// TLSExpired means that the certificate is out of its time.
	TLSExpired
	// TLSWrongHost means that the certificate is for another host.
	TLSWrongHost
	// TLSUnknownCA means that the certificate is not among those of Setup.CAFile.
	TLSUnknownCA
	// TLSOld means that only TLS 1.1 is spoken.
	TLSOld
	// TLSPlain means that no TLS is spoken.
	TLSPlain
	// TLSOptional means that clients without TLS are served too.
	TLSOptional
)

var tlsFaults = []string{"none", "expired", "wrong-host", "unknown-ca", "tls1.1", "plain", "optional"}

// TLSFaults returns the names of the faults.
func TLSFaults() []string { return tlsFaults }

// String returns the name.
func (f TLSFault) String() string { return tlsFaults[f] }

// ParseTLSFault is the reverse of String.
func ParseTLSFault(name string) (TLSFault, error) {
	if i := slices.Index(tlsFaults, name); i >= 0 {
		return TLSFault(i), nil
	}
	return 0, fmt.Errorf("TLS fault %q is not one of %s", name, strings.Join(tlsFaults, ", "))
}

// Network opens listeners and knows its connections.
type Network interface {
	// Listen listens at an endpoint. actual is its text with the port it
	// really has; certificate is what clients have to trust, in PEM form, nil
	// without TLS.
	Listen(
		ctx context.Context, endpoint string, cert Certificate, fault TLSFault,
	) (l net.Listener, actual string, certificate []byte, err error)
	// PeerName is the user id that the transport vouches for.
	PeerName(conn net.Conn) (name string, ok bool)
	// Reset ends a connection without an orderly close, where it can.
	Reset(conn net.Conn)
	// Backlog limits how many connections wait to be accepted, where it can.
	Backlog(l net.Listener, n int)
}

// Config holds a Daemon's dependencies.
type Config struct {
	Setup
	Network Network
	Runner  platform.Runner
	FS      platform.FS
	// Clock is the machine's.
	Clock platform.Clock
	// Environ is the environment of hooks, without their own variables.
	Environ []string
	// Control is the listener of the control socket, nil for none. It hides Setup.Control, which is its path.
	Control net.Listener
	// Out gets what was opened, Log the operators' logs, Err warnings.
	Out, Log, Err io.Writer
	// Version is told on the control socket.
	Version string
	// Ready is called when everything is open.
	Ready func()
}

// Daemon is a running simulator.
type Daemon struct {
	cfg    Config
	clock  *Clock
	server *zvmsim.Server
	hooks  hooks
	log    journal
	// started is when it was started, by the machine's clock.
	started time.Time

	endpoints []*endpoint
	members   []*memberState
	// hmc is nil if there is none.
	hmc *console

	// audit is nil without an AuditFile.
	audit platform.File
	// dirty wakes saveStates.
	dirty chan struct{}
	// stop ends Run.
	stop context.CancelFunc
	// opened is closed when all endpoints are open.
	opened chan struct{}
	// hookCtx ends the hooks.
	hookCtx context.Context

	// mu guards guests, which is closed and replaced when a guest changes its state.
	mu     sync.Mutex
	guests chan struct{}

	// outMu keeps lines whole.
	outMu sync.Mutex
}

// memberState is what the endpoints of a member have to know.
type memberState struct {
	name string

	mu    sync.Mutex
	state zvmsim.MemberState
	// changed is closed when state changes.
	changed chan struct{}
}

func (m *memberState) set(state zvmsim.MemberState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.state = state
	close(m.changed)
	m.changed = make(chan struct{})
}

// now returns the state, and a channel that is closed when it changes.
func (m *memberState) now() (zvmsim.MemberState, <-chan struct{}) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state, m.changed
}

// Run runs a simulator until ctx is done or it is told to stop on its control
// socket. The error says why it could not start or go on.
func Run(ctx context.Context, cfg Config) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	d := &Daemon{
		cfg: cfg, dirty: make(chan struct{}, 1), guests: make(chan struct{}), opened: make(chan struct{}),
		stop: cancel, started: cfg.Clock.Now(),
	}
	if d.clock, err = NewClock(cfg.Clock, cfg.ClockRate); err != nil {
		return fmt.Errorf("clock rate %v: %w", cfg.ClockRate, err)
	}
	if err := d.prepareHooks(); err != nil {
		return err
	}
	core, warnings, err := zvmsim.New(d.cfg.Sim)
	if err != nil {
		return err
	}
	restoreWarnings, err := d.restore(core)
	if err != nil {
		return err
	}
	for _, w := range append(warnings, restoreWarnings...) {
		d.warn("%s", w.Text)
	}
	for _, m := range core.Members() {
		d.members = append(d.members, &memberState{name: m.Name, state: m.State, changed: make(chan struct{})})
	}
	if cfg.AuditFile != "" {
		d.audit, err = cfg.FS.OpenFile(cfg.AuditFile, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
		if err != nil {
			return fmt.Errorf("open the audit: %w", err)
		}
		defer d.audit.Close()
	}

	err = d.openHMC(ctx)
	if err != nil {
		return err
	}
	if d.hmc != nil {
		defer d.hmc.listener.Close()
	}

	hookCtx, endHooks := context.WithCancel(context.Background())
	defer endHooks()
	d.hookCtx = hookCtx
	d.server = zvmsim.NewServer(core, zvmsim.ServerConfig{Clock: d.clock, Wall: cfg.Clock, Observe: d.observe})
	defer d.server.Close()
	d.server.Do(zvmsim.Tick{}) // This brings the core up to the present time.

	// What is started last is ended first. These two and the hooks do not use ctx, which would end all at once.
	endSaving := background(context.Background(), d.saveStates)
	defer endSaving()
	endControl := background(context.Background(), d.serveControl)
	defer endControl()
	defer func() {
		endHooks()
		d.hooks.wg.Wait()
	}()
	netCtx, endNet := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer endNet()
	if err := d.open(netCtx); err != nil {
		return err
	}
	for _, e := range d.endpoints {
		wg.Go(func() { e.serve(netCtx) })
	}
	wg.Go(func() { d.serveHMC(netCtx) })
	if err := d.ready(); err != nil {
		return err
	}
	close(d.opened)
	<-ctx.Done()
	if cfg.ReadyFile != "" {
		_ = cfg.FS.Remove(cfg.ReadyFile) // The simulator ends in any case.
	}
	return nil
}

// background starts f and returns what ends it and waits for that.
func background(ctx context.Context, f func(context.Context)) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		f(ctx)
	}()
	return func() {
		cancel()
		<-done
	}
}

// print writes a whole line to w.
func (d *Daemon) print(w io.Writer, line string) {
	d.outMu.Lock()
	defer d.outMu.Unlock()
	fmt.Fprintln(w, line)
}

// warn writes a warning to Err.
func (d *Daemon) warn(format string, args ...any) {
	d.print(d.cfg.Err, "smapid: "+fmt.Sprintf(format, args...))
}

// prepareHooks checks that each entry of Setup.Guests names exactly one guest, and marks the guests that have hooks in
// the configuration of the core.
func (d *Daemon) prepareHooks() error {
	s := &d.cfg.Setup
	for _, h := range s.Guests {
		n := 0
		for _, sys := range s.Sim.Systems {
			for _, g := range sys.Guests {
				if matchesGuest(h, sys.Name, g.Name) {
					n++
				}
			}
		}
		if n != 1 {
			return fmt.Errorf("hooks of guest %q: there are %d guests of this name; name the system of one",
				h.Guest, n)
		}
	}
	// The slices are cloned, because they belong to the caller of Run.
	s.Sim.Systems = slices.Clone(s.Sim.Systems)
	for i := range s.Sim.Systems {
		sys := &s.Sim.Systems[i]
		sys.Guests = slices.Clone(sys.Guests)
		for j := range sys.Guests {
			g := &sys.Guests[j]
			g.LogoffHook = !d.command(zvmsim.Hook{System: sys.Name, Guest: g.Name, Event: zvmsim.Off}).IsZero()
			g.LogonHook = !d.command(zvmsim.Hook{System: sys.Name, Guest: g.Name, Event: zvmsim.On}).IsZero()
		}
	}
	d.hooks = hooks{d: d, queues: map[string][]zvmsim.Hook{}}
	return nil
}

func matchesGuest(h GuestHooks, system, guest string) bool {
	inSystem := h.System == "" || strings.EqualFold(h.System, system)
	return inSystem && strings.EqualFold(h.Guest, guest)
}

// command is the command for a hook.
func (d *Daemon) command(h zvmsim.Hook) Command {
	off, on := d.cfg.OnLogoff, d.cfg.OnLogon
	for _, g := range d.cfg.Guests {
		if matchesGuest(g, h.System, h.Guest) {
			if !g.OnLogoff.IsZero() {
				off = g.OnLogoff
			}
			if !g.OnLogon.IsZero() {
				on = g.OnLogon
			}
		}
	}
	if h.Event == zvmsim.Off {
		return off
	}
	return on
}

// observe sees every action of the core, with the core locked.
func (d *Daemon) observe(a zvmsim.Action) {
	switch a := a.(type) {
	case zvmsim.Operator:
		d.log.add(a.Time, a.Member, a.Line)
		if len(d.members) > 1 {
			a.Line = a.Member + " | " + a.Line
		}
		d.print(d.cfg.Log, a.Line)
	case zvmsim.Warning:
		d.warn("%s", a.Text)
	case zvmsim.Audit:
		d.writeAudit(a)
	case zvmsim.Hook:
		d.hooks.add(d.hookCtx, a)
	case zvmsim.Changed:
		d.requestSave()
		d.guestChanged()
	case zvmsim.MemberChanged:
		d.member(a.Member).set(a.State)
		if d.hmc != nil {
			d.hmc.SetMember(a.Member, !a.State.Gone())
		}
		d.requestSave()
	}
}

// guestChanged wakes those who wait for a guest.
func (d *Daemon) guestChanged() {
	d.mu.Lock()
	defer d.mu.Unlock()
	close(d.guests)
	d.guests = make(chan struct{})
}

// member returns the member of that name, the first for "", or nil.
func (d *Daemon) member(name string) *memberState {
	for _, m := range d.members {
		if name == "" || strings.EqualFold(m.name, name) {
			return m
		}
	}
	return nil
}

// writeAudit writes before the answer is sent, so that a client that has the answer
// finds the line.
func (d *Daemon) writeAudit(a zvmsim.Audit) {
	if d.audit == nil {
		return
	}
	line, err := json.Marshal(a)
	if err == nil {
		_, err = d.audit.Write(append(line, '\n'))
	}
	if err != nil {
		d.warn("write the audit: %v", err)
	}
}

// restore brings the core to the state that was kept, if there is one.
func (d *Daemon) restore(core *zvmsim.Core) ([]zvmsim.Warning, error) {
	if d.cfg.StateFile == "" {
		return nil, nil
	}
	text, err := d.cfg.FS.ReadFile(d.cfg.StateFile)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the kept state: %w", err)
	}
	var snap zvmsim.Snapshot
	if err := json.Unmarshal(text, &snap); err != nil {
		return nil, fmt.Errorf("read the kept state %s: %w; remove the file to start from scratch",
			d.cfg.StateFile, err)
	}
	if snap.Version != 1 {
		return nil, fmt.Errorf("read the kept state %s: version %d is not 1; remove the file to start from scratch",
			d.cfg.StateFile, snap.Version)
	}
	return core.Restore(d.clock.Now(), snap), nil
}

// requestSave asks saveStates to write the state file.
func (d *Daemon) requestSave() {
	select {
	case d.dirty <- struct{}{}:
	default:
	}
}

// saveStates keeps the state whenever it has changed, and at the end.
func (d *Daemon) saveStates(ctx context.Context) {
	if d.cfg.StateFile == "" {
		return
	}
	for last := false; !last; {
		select {
		case <-d.dirty:
		case <-ctx.Done(): // If that comes during a write, the state may have changed since its snapshot.
			last = true
		}
		var snap zvmsim.Snapshot
		d.server.View(func(c *zvmsim.Core) { snap = c.Snapshot() })
		text, err := json.MarshalIndent(snap, "", "  ")
		if err == nil {
			err = d.cfg.FS.WriteFile(d.cfg.StateFile, append(text, '\n'), 0o600)
		}
		if err != nil {
			d.warn("keep the state: %v", err)
		}
	}
}

// ready says what is open, in the ready file and on Out.
func (d *Daemon) ready() error {
	var b strings.Builder
	for _, e := range d.endpoints {
		fmt.Fprintf(&b, "listen %s %s\n", e.member.name, e.text())
	}
	if d.hmc != nil {
		fmt.Fprintf(&b, "hmc %s\n", d.hmc.actual)
	}
	if d.cfg.Control != nil {
		fmt.Fprintf(&b, "control unix:%s\n", d.cfg.Setup.Control)
	}
	d.print(d.cfg.Out, b.String()+"ready")
	if d.cfg.ReadyFile != "" {
		if err := d.cfg.FS.WriteFile(d.cfg.ReadyFile, []byte(b.String()), 0o644); err != nil {
			return fmt.Errorf("write the ready file: %w", err)
		}
	}
	if d.cfg.Ready != nil {
		d.cfg.Ready()
	}
	return nil
}
