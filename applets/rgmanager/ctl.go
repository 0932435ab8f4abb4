//go:build linux

package rgmanager

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/ctl"
	"github.com/haobox/haobox/internal/rgm"
	"github.com/haobox/haobox/internal/rgm/rgmanager"
	"github.com/haobox/haobox/internal/rgmctl"
)

// engineAnswer bounds a question to the engine for a status. Our choice: clustat
// waits 10 s.
const engineAnswer = 5 * time.Second

var errAction = errors.New("no such action")

// routes are the requests of the control socket.
func (m *machine) routes() {
	m.d.HandleFunc("GET /v1/status", atMost(func() int { return m.d.Conf().RM.StatusMax }, func(w http.ResponseWriter, r *http.Request) {
		st, err := m.status(r.Context())
		if err != nil {
			ctl.Fail(w, http.StatusServiceUnavailable, err)
			return
		}
		ctl.Reply(w, st)
	}))
	m.d.HandleFunc("POST /v1/request", m.request)
	m.d.HandleFunc("POST /v1/lock", m.lock)
	m.d.HandleFunc("POST /v1/idle", m.idle)
	m.d.HandleFunc("POST /v1/standby", m.standby)
	m.d.HandleFunc("POST /v1/disarm", m.disarm)
	m.d.HandleFunc("GET /v1/weight", m.weight)
	m.d.HandleFunc("GET /v1/why", func(w http.ResponseWriter, r *http.Request) {
		out, err := m.why(r.Context(), r.URL.Query().Get("service"))
		if err != nil {
			ctl.Fail(w, http.StatusNotFound, err)
			return
		}
		ctl.Reply(w, out)
	})
	m.d.HandleFunc("POST /v1/plan", m.plan)
	m.d.HandleFunc("GET /v1/history", m.history)
	m.d.HandleFunc("GET /v1/changes", m.changes)
	m.d.HandleFunc("POST /v1/shutdown", func(w http.ResponseWriter, r *http.Request) {
		var in struct {
			Keep bool `json:"keep"`
		}
		err := ctl.Read(r, &in)
		if err == nil {
			err = m.in(r.Context(), func() error { m.Shutdown(in.Keep); return nil })
		}
		if err != nil {
			ctl.Fail(w, http.StatusBadRequest, err)
			return
		}
		ctl.Reply(w, nil)
	})
	m.d.HandleFunc("GET /v1/metrics", m.serveMetrics)
}

// atMost lets so many clients at a time get an answer of h, 0 for any number, and
// tells the others to try again, as rgmanager's attribute statusmax does.
func atMost(limit func() int, h http.HandlerFunc) http.HandlerFunc {
	var now atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		n := now.Add(1)
		defer now.Add(-1)
		if most := limit(); most > 0 && n > int64(most) {
			ctl.Fail(w, http.StatusServiceUnavailable, errors.New(rgm.Again.String()))
			return
		}
		h(w, r)
	}
}

// in runs f in the loop, once there is a core.
func (m *machine) in(ctx context.Context, f func() error) error {
	var err error
	if e := m.d.Loop.Do(ctx, func() {
		if m.Core() == nil {
			err = rgmanager.ErrStarting
			return
		}
		err = f()
	}); e != nil {
		return e
	}
	return err
}

// managing is in for everything about services: none is known before the fence
// domain is joined.
func (m *machine) managing(ctx context.Context, f func() error) error {
	return m.in(ctx, func() error {
		if err := m.Managing(); err != nil {
			return err
		}
		return f()
	})
}

// status is everything that clustat shows.
func (m *machine) status(ctx context.Context) (*rgmctl.Status, error) {
	var st rgm.Status
	var e cluster.Engine
	if err := m.managing(ctx, func() error { st, e = m.Core().Status(), m.engine; return nil }); err != nil {
		return nil, err
	}
	limit, cancel := context.WithTimeout(ctx, engineAnswer)
	defer cancel()
	es, err := e.Status(limit)
	if err != nil {
		return nil, fmt.Errorf("ask the cluster engine: %w", err)
	}
	conf := m.d.Conf()
	out := rgmctl.FromCluster(es, conf)
	out.GroupMember, out.Locked, out.ConfigVersion = true, st.Locked, st.ConfigVersion
	if st.DisarmedUntil != 0 {
		out.DisarmedUntil, out.Disarmed = time.Unix(st.DisarmedUntil, 0).UTC(), st.Disarmed
	}
	for _, n := range st.Nodes {
		for i := range out.Nodes {
			if out.Nodes[i].ID == uint32(n.ID) && !out.Nodes[i].QDisk {
				out.Nodes[i].RGManager, out.Nodes[i].Standby = n.RGManager, n.Standby
				out.Nodes[i].Worker = n.RGManager && conf.RM.CentralProcessing
			}
		}
	}
	if conf.RM.CentralProcessing {
		for i := range out.Nodes { // decisions are everybody's; the lowest one speaks for all
			if out.Nodes[i].RGManager {
				out.Nodes[i].Master, out.Nodes[i].Worker = true, false
				break
			}
		}
	}
	for _, g := range st.Services {
		out.Services = append(out.Services, service(g))
	}
	return out, nil
}

func service(g rgm.ServiceStatus) rgmctl.Service {
	x := rgmctl.Service{Name: g.Name, State: g.State, StateName: g.State.String(), Flags: g.Flags,
		Owner: uint32(g.Owner), LastOwner: uint32(g.LastOwner), OwnerName: g.OwnerName, LastOwnerName: g.LastOwnerName, Restarts: g.Restarts, Reason: g.Reason, Heir: g.Heir}
	if g.Transition != 0 {
		x.Transition = time.Unix(g.Transition, 0).UTC()
	}
	return x
}

func kind(action string) (rgm.Kind, error) {
	switch action {
	case "enable":
		return rgm.Enable, nil
	case "disable":
		return rgm.Disable, nil
	case "stop":
		return rgm.UserStop, nil
	case "restart":
		return rgm.Restart, nil
	case "relocate":
		return rgm.Relocate, nil
	case "migrate":
		return rgm.Migrate, nil
	case "freeze":
		return rgm.Freeze, nil
	case "unfreeze":
		return rgm.Unfreeze, nil
	case "convalesce":
		return rgm.Convalesce, nil
	}
	return 0, fmt.Errorf("%w: %q", errAction, action)
}

// maxName bounds the name in a request: restree.RGNameMax with room.
const maxName = 256

func (m *machine) request(w http.ResponseWriter, r *http.Request) {
	var in rgmctl.Request
	err := ctl.Read(r, &in)
	var k rgm.Kind
	if err == nil {
		k, err = kind(in.Action)
	}
	if err == nil && (in.Service == "" || len(in.Service) > maxName) {
		err = fmt.Errorf("a service's name has 1 to %d bytes", maxName)
	}
	if err != nil {
		ctl.Fail(w, http.StatusBadRequest, err)
		return
	}
	a, err := m.ask(r.Context(), rgm.Request{Kind: k, Service: in.Service, Target: cluster.NodeID(in.Target), Best: in.ByDomain})
	if err != nil {
		ctl.Fail(w, http.StatusServiceUnavailable, err)
		return
	}
	ctl.Reply(w, rgmctl.Answer{Code: a.Result, Text: a.Result.String(), Owner: uint32(a.Owner), Reason: a.Reason})
}

// ask gives the core a request and waits for its answer, as long as the client
// does.
func (m *machine) ask(ctx context.Context, req rgm.Request) (rgm.Reply, error) {
	c := make(chan rgm.Reply, 1)
	var cancel func()
	if err := m.managing(ctx, func() error { cancel = m.Ask(req, func(a rgm.Reply) { c <- a }); return nil }); err != nil {
		return rgm.Reply{}, err
	}
	select {
	case a := <-c:
		return a, nil
	case <-ctx.Done():
		m.d.Loop.Post(cancel)
		return rgm.Reply{}, ctx.Err()
	}
}

func (m *machine) lock(w http.ResponseWriter, r *http.Request) {
	var in rgmctl.Lock
	if err := ctl.Read(r, &in); err != nil {
		ctl.Fail(w, http.StatusBadRequest, err)
		return
	}
	req := rgm.Request{Kind: rgm.QueryLock}
	if in.Lock != nil {
		req.Kind = rgm.Unlock
		if *in.Lock {
			req.Kind = rgm.Lock
		}
	}
	a, err := m.ask(r.Context(), req)
	if err == nil && a.Result < 0 {
		err = errors.New(a.Result.String())
	}
	if err != nil {
		ctl.Fail(w, http.StatusServiceUnavailable, err)
		return
	}
	ctl.Reply(w, rgmctl.Lock{Locked: req.Kind == rgm.Lock || req.Kind == rgm.QueryLock && a.Result == rgm.Yes})
}

// idle takes a person's word about a node.
func (m *machine) idle(w http.ResponseWriter, r *http.Request) {
	var in rgmctl.Idle
	err := ctl.Read(r, &in)
	if err == nil && (len(in.By) > maxName || strings.ContainsFunc(in.By, unicode.IsControl)) {
		err = fmt.Errorf("the user name must be at most %d printable characters", maxName)
	}
	if err != nil {
		ctl.Fail(w, http.StatusBadRequest, err)
		return
	}
	m.reply(w, r, rgm.Request{Kind: rgm.AssumeIdleRequest, Service: in.By, Target: cluster.NodeID(in.Node)})
}

// standby takes a node out of service, or back.
func (m *machine) standby(w http.ResponseWriter, r *http.Request) {
	var in rgmctl.Standby
	if err := ctl.Read(r, &in); err != nil {
		ctl.Fail(w, http.StatusBadRequest, err)
		return
	}
	req := rgm.Request{Kind: rgm.NodeActive, Target: cluster.NodeID(in.Node)}
	if in.On {
		req.Kind = rgm.NodeStandby
	}
	m.reply(w, r, req)
}

// disarm begins or ends the time in which nothing is done about failures.
func (m *machine) disarm(w http.ResponseWriter, r *http.Request) {
	var in rgmctl.Disarm
	err := ctl.Read(r, &in)
	if err == nil {
		err = in.Check()
	}
	if err != nil {
		ctl.Fail(w, http.StatusBadRequest, err)
		return
	}
	req := rgm.Request{Kind: rgm.Arm}
	if in.Seconds > 0 {
		req = rgm.Request{Kind: rgm.Disarm, Service: in.By, Until: m.d.Env.Clock.Now().Unix() + int64(in.Seconds)}
	}
	m.reply(w, r, req)
}

// reply answers with what a request came to.
func (m *machine) reply(w http.ResponseWriter, r *http.Request, req rgm.Request) {
	a, err := m.ask(r.Context(), req)
	if err != nil {
		ctl.Fail(w, http.StatusServiceUnavailable, err)
		return
	}
	ctl.Reply(w, rgmctl.Answer{Code: a.Result, Text: a.Result.String()})
}

// why is the history of a service.
func (m *machine) why(ctx context.Context, name string) (*rgmctl.Why, error) {
	var out rgmctl.Why
	err := m.managing(ctx, func() error {
		names := map[cluster.NodeID]string{}
		name = m.Core().FullName(name)
		st := m.Core().Status()
		for _, n := range st.Nodes {
			names[n.ID] = n.Name
		}
		found := false
		for _, g := range st.Services {
			if g.Name == name {
				out.Service, found = service(g), true
			}
		}
		if !found {
			return fmt.Errorf("there is no service %s", name)
		}
		out.Decisions = decisions(m.Core().Why(name), names)
		return nil
	})
	return &out, err
}

func decisions(all []rgm.Decision, names map[cluster.NodeID]string) (out []rgmctl.Decision) {
	for _, d := range all {
		if d.To == 0 { // nothing was decided yet
			d.To = d.From
		}
		x := rgmctl.Decision{Serial: d.Serial, Service: d.Service, Time: time.Unix(d.At, 0).UTC(), Cause: d.Cause, Why: d.Why,
			From: d.From.String(), To: d.To.String(), Node: names[d.Node]}
		if d.Heard != 0 {
			x.Time = time.UnixMilli(d.Heard).UTC()
		}
		for _, c := range d.Candidates {
			x.Candidates = append(x.Candidates, rgmctl.Candidate{Node: names[c.Node], Score: c.Score, Running: c.Running, Verdict: d.Verdict(c)})
		}
		out = append(out, x)
	}
	return out
}

// plan is what would happen after an event.
func (m *machine) plan(w http.ResponseWriter, r *http.Request) {
	var in rgmctl.PlanRequest
	if err := ctl.Read(r, &in); err != nil {
		ctl.Fail(w, http.StatusBadRequest, err)
		return
	}
	var out rgmctl.Plan
	err := m.managing(r.Context(), func() error {
		p, err := m.Core().Plan(in.Event, m.d.Env.Clock.Now())
		if err != nil {
			return err
		}
		out = rgmctl.Plan{Event: p.Event, Assumed: p.Assumed, Result: p.Result, Decisions: decisions(p.Decisions, m.nodeNames())}
		for _, g := range p.Before {
			out.Before = append(out.Before, service(g))
		}
		for _, g := range p.After {
			out.After = append(out.After, service(g))
		}
		return nil
	})
	if err != nil {
		ctl.Fail(w, http.StatusBadRequest, err)
		return
	}
	ctl.Reply(w, out)
}
