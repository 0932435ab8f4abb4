package smapid

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// This file serves the control socket of the z/VM simulator, through which tests and people look at it, change guests
// and inject faults. A member is one simulated z/VM system, and an endpoint is an address at which its SMAPI server
// listens. The types below are the JSON of the socket. Durations are text as in "1.5s".

// StatusReply is the answer to GET /v1/status.
type StatusReply struct {
	Version string `json:"version"`
	// Time is that of the simulated systems, Rate how much faster than the
	// machine's their clock runs.
	Time time.Time `json:"time"`
	Rate float64   `json:"rate"`
	// Up is how long the simulator has run.
	Up        string                `json:"up"`
	Endpoints []EndpointReply       `json:"endpoints"`
	Members   []zvmsim.MemberStatus `json:"members"`
	Guests    []zvmsim.GuestStatus  `json:"guests"`
	Faults    []zvmsim.FaultStatus  `json:"faults"`
}

// EndpointReply is one endpoint.
type EndpointReply struct {
	Member   string `json:"member"`
	Endpoint string `json:"endpoint"`
	Peer     string `json:"peer,omitempty"`
	// TLS names the TLS fault that is set. It is "" for an endpoint without TLS.
	TLS string `json:"tls,omitempty"`
}

// GuestRequest is the body of POST /v1/guests/NAME.
type GuestRequest struct {
	// Do is logoff, logon, relocate, die, panic, off or on.
	Do string `json:"do"`
	// System and Member are as in zvmsim.LogOn.
	System string `json:"system,omitempty"`
	Member string `json:"member,omitempty"`
}

// MemberRequest is the body of POST /v1/members/NAME.
type MemberRequest struct {
	State string `json:"state"`
}

// AuthorityRequest is the body of PUT /v1/members/NAME/authority: the text of z/VM's files
// AUTHLIST and NAMELIST, which say who may call what. A missing AUTHLIST is null.
type AuthorityRequest struct {
	AuthList *string `json:"authlist"`
	NameList string  `json:"namelist,omitempty"`
}

// AuthorityReply is the answer to an AuthorityRequest.
type AuthorityReply struct {
	// Warnings name the lines that match nothing.
	Warnings []string `json:"warnings"`
}

// FaultRequest is the body of POST /v1/faults.
type FaultRequest struct {
	Fault string `json:"fault"`
}

// TLSRequest is the body of POST /v1/tls.
type TLSRequest struct {
	// Endpoint is as in EndpointReply; "" means all with TLS.
	Endpoint string `json:"endpoint,omitempty"`
	Fault    string `json:"fault"`
}

// ClockRequest is the body of POST /v1/clock.
type ClockRequest struct {
	// Advance lets that much time pass at once; Rate changes the speed.
	Advance string  `json:"advance,omitempty"`
	Rate    float64 `json:"rate,omitempty"`
}

// ClockReply is the answer to a ClockRequest.
type ClockReply struct {
	Time time.Time `json:"time"`
	Rate float64   `json:"rate"`
}

// LogLine is one line of an operator's log.
type LogLine struct {
	// N counts all lines from 1.
	N      int       `json:"n"`
	Time   time.Time `json:"time"`
	Member string    `json:"member"`
	Line   string    `json:"line"`
}

// LogReply is the answer to GET /v1/log?after=N&wait=DURATION: the lines that
// are kept after line N. With wait, an empty answer is held back that long.
type LogReply struct {
	Lines []LogLine `json:"lines"`
}

// maxLogLines is how many lines of the log are kept, and maxWait how long a
// request for more may wait: our choice.
const (
	maxLogLines = 10000
	maxWait     = time.Minute
)

// journal keeps the last lines of the operators' logs. Its zero value is
// ready; safe for concurrent use.
type journal struct {
	mu    sync.Mutex
	n     int // It counts all lines, including those that were dropped.
	lines []LogLine
	more  chan struct{} // It is closed at the next line, and is nil until somebody asks for it.
}

func (j *journal) add(t time.Time, member, line string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.n++
	j.lines = append(j.lines, LogLine{j.n, t, member, line})
	if len(j.lines) > maxLogLines {
		j.lines = j.lines[len(j.lines)-maxLogLines:]
	}
	if j.more != nil {
		close(j.more)
		j.more = nil
	}
}

// after returns the lines after line n, and a channel that is closed when the next one is added.
func (j *journal) after(n int) ([]LogLine, <-chan struct{}) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.more == nil {
		j.more = make(chan struct{})
	}
	i := 0
	for i < len(j.lines) && j.lines[i].N <= n {
		i++
	}
	return append([]LogLine{}, j.lines[i:]...), j.more
}

// serveControl answers on the control socket once everything is open, so that a client that has an answer can connect
// to the simulated systems.
func (d *Daemon) serveControl(ctx context.Context) {
	select {
	case <-d.opened:
	case <-ctx.Done():
		return
	}
	if d.cfg.Control == nil {
		return
	}
	if err := unixhttp.Serve(ctx, d.cfg.Control, d.handler()); err != nil {
		d.warn("control socket: %v", err)
	}
}

func (d *Daemon) handler() http.Handler {
	mux := http.NewServeMux()
	// do answers with what f returns.
	do := func(pattern string, f func(r *http.Request) (any, error)) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			v, err := f(r)
			if err != nil {
				unixhttp.Fail(w, statusOf(err), err)
				return
			}
			unixhttp.Reply(w, v)
		})
	}
	do("GET /v1/status", func(*http.Request) (any, error) { return d.status(), nil })
	do("GET /v1/guests", func(*http.Request) (any, error) { return d.status().Guests, nil })
	do("GET /v1/guests/{name}", d.getGuest)
	do("POST /v1/guests/{name}", withBody(d.postGuest))
	do("GET /v1/members", func(*http.Request) (any, error) { return d.status().Members, nil })
	do("POST /v1/members/{name}", withBody(d.postMember))
	do("PUT /v1/members/{name}/authority", withBody(d.putAuthority))
	do("GET /v1/faults", func(*http.Request) (any, error) { return d.status().Faults, nil })
	do("POST /v1/faults", withBody(d.postFault))
	do("DELETE /v1/faults", func(*http.Request) (any, error) { return nil, d.event(zvmsim.RemoveFault{}) })
	do("DELETE /v1/faults/{id}", func(r *http.Request) (any, error) {
		id, err := strconv.Atoi(r.PathValue("id"))
		if err != nil || id < 1 {
			return nil, fmt.Errorf("%w: %q", zvmsim.ErrNoFault, r.PathValue("id"))
		}
		return nil, d.event(zvmsim.RemoveFault{ID: id})
	})
	do("POST /v1/hmc", withBody(d.postHMC))
	do("POST /v1/tls", withBody(d.postTLS))
	do("POST /v1/clock", withBody(d.postClock))
	do("GET /v1/log", d.getLog)
	do("POST /v1/stop", func(*http.Request) (any, error) {
		d.stop()
		return nil, nil
	})
	return mux
}

// withBody decodes the body of a request for f.
func withBody[T any](f func(*http.Request, T) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		var in T
		if err := unixhttp.Read(r, &in); err != nil {
			return nil, err
		}
		return f(r, in)
	}
}

// statusOf is the HTTP status for an error.
func statusOf(err error) int {
	switch {
	case errors.Is(err, zvmsim.ErrNoGuest), errors.Is(err, zvmsim.ErrNoMember), errors.Is(err, zvmsim.ErrNoFault):
		return http.StatusNotFound
	case errors.Is(err, zvmsim.ErrGuestState), errors.Is(err, zvmsim.ErrAmbiguous):
		return http.StatusConflict
	}
	return http.StatusBadRequest
}

// event lets an event happen and returns why it could not.
func (d *Daemon) event(ev zvmsim.Event) error {
	for _, a := range d.server.Do(ev) {
		if r, ok := a.(zvmsim.Refused); ok {
			return r.Err
		}
	}
	return nil
}

func (d *Daemon) status() StatusReply {
	s := StatusReply{
		Version: d.cfg.Version, Rate: d.clock.Rate(),
		Up:        d.cfg.Clock.Now().Sub(d.started).Round(time.Millisecond).String(),
		Endpoints: []EndpointReply{}, Guests: []zvmsim.GuestStatus{}, Faults: []zvmsim.FaultStatus{},
	}
	for _, e := range d.endpoints {
		r := EndpointReply{Member: e.member.name, Endpoint: e.text(), Peer: e.Peer}
		if isTLS(e.Text) {
			f, _ := e.faultNow() // The second result is for those who wait for a change.
			r.TLS = f.String()
		}
		s.Endpoints = append(s.Endpoints, r)
	}
	d.server.View(func(c *zvmsim.Core) {
		s.Time = c.Now()
		s.Members = c.Members()
		s.Guests = append(s.Guests, c.Guests()...)
		s.Faults = append(s.Faults, c.Faults()...)
	})
	return s
}

// getGuest is GET /v1/guests/NAME?system=NAME&state=STATE&wait=DURATION: with
// a state the answer is held back until the guest is in it, at most that long.
func (d *Daemon) getGuest(r *http.Request) (any, error) {
	q := r.URL.Query()
	wait, err := waitTime(q.Get("wait"))
	if err != nil {
		return nil, err
	}
	due, stop := d.cfg.Clock.After(wait)
	defer stop()
	for {
		// d.guests is closed when any guest changes its state. Take it before looking, so that no change is missed.
		d.mu.Lock()
		changed := d.guests
		d.mu.Unlock()
		g, err := d.guest(q.Get("system"), r)
		if err != nil {
			return g, err
		}
		if want := q.Get("state"); want == "" || strings.EqualFold(g.State.String(), want) {
			return g, nil
		}
		select {
		case <-changed:
		case <-due:
			return g, nil
		case <-r.Context().Done():
			return g, nil
		}
	}
}

// waitTime reads how long an answer may be held back.
func waitTime(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return 0, fmt.Errorf("wait=%q is not a duration such as 30s", text)
	}
	return min(d, maxWait), nil
}

func (d *Daemon) guest(system string, r *http.Request) (g zvmsim.GuestStatus, err error) {
	d.server.View(func(c *zvmsim.Core) { g, err = c.Guest(system, r.PathValue("name")) })
	return g, err
}

func (d *Daemon) postGuest(r *http.Request, in GuestRequest) (any, error) {
	name := r.PathValue("name")
	var ev zvmsim.Event
	switch in.Do {
	case "logoff":
		ev = zvmsim.LogOff{System: in.System, Guest: name}
	case "logon":
		ev = zvmsim.LogOn{System: in.System, Guest: name, Member: in.Member}
	case "relocate":
		ev = zvmsim.Relocate{System: in.System, Guest: name, Member: in.Member}
	case "die":
		ev = zvmsim.Die{System: in.System, Guest: name}
	case "panic":
		ev = zvmsim.Panic{System: in.System, Guest: name}
	case "off":
		ev = zvmsim.SetGuest{System: in.System, Guest: name, State: zvmsim.Off}
	case "on":
		ev = zvmsim.SetGuest{System: in.System, Guest: name, Member: in.Member, State: zvmsim.On}
	default:
		return nil, fmt.Errorf("%q is not one of logoff, logon, relocate, die, panic, off and on", in.Do)
	}
	if err := d.event(ev); err != nil {
		return nil, err
	}
	return d.guest(in.System, r)
}

func (d *Daemon) postMember(r *http.Request, in MemberRequest) (any, error) {
	state, err := zvmsim.ParseMemberState(in.State)
	if err != nil {
		return nil, err
	}
	return nil, d.setMember(r.Context(), r.PathValue("name"), state)
}

// setMember puts a member into a state, and waits until its listeners show that.
func (d *Daemon) setMember(ctx context.Context, name string, state zvmsim.MemberState) error {
	if err := d.event(zvmsim.SetMember{Member: name, State: state}); err != nil {
		return err
	}
	return d.settle(ctx)
}

func (d *Daemon) putAuthority(r *http.Request, in AuthorityRequest) (any, error) {
	ev := zvmsim.SetAuthority{Member: r.PathValue("name"), NameList: []byte(in.NameList)}
	if in.AuthList != nil {
		ev.AuthList = []byte(*in.AuthList)
	}
	// Lines that match nothing are reported to the sender.
	reply := AuthorityReply{Warnings: []string{}}
	for _, a := range d.server.Do(ev) {
		switch a := a.(type) {
		case zvmsim.Refused:
			return nil, a.Err
		case zvmsim.Warning:
			reply.Warnings = append(reply.Warnings, a.Text)
		}
	}
	return reply, nil
}

func (d *Daemon) postFault(_ *http.Request, in FaultRequest) (any, error) {
	f, err := zvmsim.ParseFault(in.Fault)
	if err != nil {
		return nil, err
	}
	const unlimited = -1 // A fault without a count applies until it is removed.
	reply := zvmsim.FaultStatus{Fault: in.Fault, Left: cmp.Or(f.Count, unlimited)}
	for _, a := range d.server.Do(zvmsim.AddFault{Fault: f}) {
		if a, ok := a.(zvmsim.FaultAdded); ok {
			reply.ID = a.ID
		}
	}
	return reply, nil
}

func (d *Daemon) postTLS(r *http.Request, in TLSRequest) (any, error) {
	f, err := ParseTLSFault(in.Fault)
	if err != nil {
		return nil, err
	}
	n := 0
	for _, e := range d.endpoints {
		// e.Text is the endpoint as it was configured, and e.text() has the port that it really got.
		selected := slices.Contains([]string{"", e.text(), e.Text}, in.Endpoint)
		if isTLS(e.Text) && selected {
			e.setFault(f)
			n++
		}
	}
	if n == 0 {
		return nil, fmt.Errorf("there is no endpoint %q with TLS", in.Endpoint)
	}
	return nil, d.settle(r.Context()) // Answer only when the listeners show the fault.
}

func (d *Daemon) postClock(_ *http.Request, in ClockRequest) (any, error) {
	if in.Rate != 0 {
		if err := d.clock.SetRate(in.Rate); err != nil {
			return nil, err
		}
	}
	if in.Advance != "" {
		by, err := time.ParseDuration(in.Advance)
		if err != nil {
			return nil, fmt.Errorf("advance %q is not a duration such as 30s or 5m", in.Advance)
		}
		if err := d.clock.Advance(by); err != nil {
			return nil, err
		}
	}
	d.server.Do(zvmsim.Tick{}) // Whatever has become due happens before the answer.
	return ClockReply{d.clock.Now(), d.clock.Rate()}, nil
}

func (d *Daemon) getLog(r *http.Request) (any, error) {
	q := r.URL.Query()
	wait, err := waitTime(q.Get("wait"))
	if err != nil {
		return nil, err
	}
	after, err := strconv.Atoi(cmp.Or(q.Get("after"), "0"))
	if err != nil {
		return nil, fmt.Errorf("after=%q is not a number", q.Get("after"))
	}
	lines, more := d.log.after(after)
	if len(lines) == 0 && wait > 0 {
		due, stop := d.cfg.Clock.After(wait)
		defer stop()
		select {
		case <-more:
		case <-due:
		case <-r.Context().Done():
		}
		lines, _ = d.log.after(after)
	}
	return LogReply{lines}, nil
}
