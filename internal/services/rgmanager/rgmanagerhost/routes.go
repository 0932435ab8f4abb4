//go:build linux

package rgmanagerhost

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/rgmanager"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// engineStatusLimit bounds a question to the engine for a status. Our choice: clustat
// waits 10 s.
const engineStatusLimit = 5 * time.Second

// registerRoutes is the route table of the control socket. Each route has a method of api.Client.
func (m *machine) registerRoutes() {
	m.d.HandleFunc("GET /v1/status", atMost(func() int { return m.d.Conf().RM.StatusMax }, unixhttp.Answer(m.status)))
	m.d.HandleFunc("POST /v2/request", api.TakeRequester(unixhttp.Take(m.request)))
	m.d.HandleFunc("POST /v1/promote", api.TakeRequester(unixhttp.Take(m.promote)))
	m.d.HandleFunc("GET /v1/attributes", unixhttp.Answer(m.attributes))
	m.d.HandleFunc("POST /v1/attributes", unixhttp.Take(m.setAttribute))
	m.d.HandleFunc("GET /v1/attributes/dampenings", unixhttp.Answer(m.dampenings))
	m.d.HandleFunc("POST /v1/attributes/dampenings", unixhttp.Take(m.dampen))
	m.d.HandleFunc("POST /v1/lock", api.TakeRequester(unixhttp.Take(m.lock)))
	m.d.HandleFunc("POST /v1/idle", api.TakeRequester(unixhttp.Take(m.idle)))
	m.d.HandleFunc("GET /v1/changeover", unixhttp.Answer(m.changeover))
	m.d.HandleFunc("GET /v1/self", unixhttp.Answer(m.self))
	m.d.HandleFunc("POST /v1/vouch", unixhttp.Take(m.confirmInactive))
	m.d.HandleFunc("POST /v1/standby", api.TakeRequester(unixhttp.Take(m.standby)))
	m.d.HandleFunc("POST /v1/disarm", unixhttp.Take(m.disarm))
	m.d.HandleFunc("POST /v1/plan", unixhttp.Take(m.plan))
	m.d.HandleFunc("POST /v1/forecast", unixhttp.Take(m.forecast))
	m.d.HandleFunc("POST /v1/forecast/change", unixhttp.Take(m.forecastChange))
	m.d.HandleFunc("POST /v1/strike", unixhttp.Take(m.serveKill))
	m.d.HandleFunc("POST /v1/shutdown", unixhttp.Take(m.shutdown))
	m.d.HandleFunc("GET /v1/why", unixhttp.Answer(m.why))
	m.d.HandleFunc("GET /v1/history", unixhttp.Answer(m.history))
	m.d.HandleFunc("GET /v1/observations", unixhttp.Answer(m.observer.answer))
	m.d.HandleFunc("GET /v1/output", atMost(func() int { return maxOutputReaders }, unixhttp.Answer(m.lastOutput)))
	m.d.HandleFunc("GET /v1/rivals", unixhttp.Answer(m.rivals))
	m.d.HandleFunc("POST /v1/trial", unixhttp.Take(m.servePreflight))
	m.d.HandleFunc("POST /v1/trial/health", unixhttp.Take(m.serveHealthChecks))
	m.d.HandleFunc("GET /v1/weight", m.weight)
	m.d.HandleFunc("GET /v1/changes", m.changes)
	m.d.HandleFunc("GET /v1/metrics", m.serveMetrics)
}

func (m *machine) shutdown(ctx context.Context, in *api.Shutdown) (any, error) {
	err := m.inLoop(ctx, func() error { m.Shutdown(in.Keep); return nil })
	return nil, unixhttp.Refuse(http.StatusBadRequest, err)
}

// atMost lets so many clients at a time get an answer of h, 0 for any number, and
// tells the others to try again, as rgmanager's attribute statusmax does.
func atMost(limit func() int, h http.HandlerFunc) http.HandlerFunc {
	var now atomic.Int64
	return func(w http.ResponseWriter, r *http.Request) {
		n := now.Add(1)
		defer now.Add(-1)
		if most := limit(); most > 0 && n > int64(most) {
			unixhttp.Fail(w, http.StatusServiceUnavailable, errors.New(api.ResultAgain.String()))
			return
		}
		h(w, r)
	}
}

// inLoop runs f in the loop, once there is a core.
func (m *machine) inLoop(ctx context.Context, f func() error) error {
	var err error
	loopErr := m.d.Loop.Do(ctx, func() {
		if m.Core() == nil {
			err = unixhttp.Starting(rgmanager.ErrStarting)
			return
		}
		err = f()
	})
	if loopErr != nil {
		return loopErr
	}
	return err
}

// whenManaging is inLoop for everything about services: none is known before the fence
// domain is joined.
func (m *machine) whenManaging(ctx context.Context, f func() error) error {
	return m.inLoop(ctx, func() error {
		if err := m.CheckManaging(); err != nil {
			return unixhttp.Starting(err)
		}
		return f()
	})
}

// changeover answers how far this node is with a new configuration.
func (m *machine) changeover(r *http.Request) (any, error) {
	var c api.Changeover
	err := m.d.Loop.Do(r.Context(), func() {
		if m.Core() != nil {
			c.Version, c.Services = m.Core().ConfigProgress()
			c.StaleDisks = m.Core().StaleDisks()
		}
	})
	if err != nil {
		return nil, err
	}
	return c, nil
}

// status answers with everything that clustat shows.
func (m *machine) status(r *http.Request) (any, error) { return m.clusterStatus(r.Context()) }

// clusterStatus merges the core's report with the engine's membership. It must not be called in the loop.
func (m *machine) clusterStatus(ctx context.Context) (*api.Status, error) {
	var st executor.Status
	var e cluster.Engine
	err := m.whenManaging(ctx, func() error {
		st, e = m.Core().Report(), m.engine
		return nil
	})
	if err != nil {
		return nil, err
	}
	limit, cancel := context.WithTimeout(ctx, engineStatusLimit)
	defer cancel()
	es, err := e.Status(limit)
	if err != nil {
		return nil, fmt.Errorf("ask the cluster engine: %w", err)
	}
	merged := st.Merge(es, m.d.Conf())
	m.addHistory(ctx, merged)
	return merged, nil
}

// maxName bounds the name in a request: resource.RGNameMax with room.
const maxName = 256

// request carries out what clusvcadm asks for a service.
func (m *machine) request(ctx context.Context, in *api.Request) (any, error) {
	if in.Action == "start" || state.NewServiceRequest(in.Action, "", state.Options{}) == nil {
		return nil, unixhttp.Refuse(http.StatusBadRequest, fmt.Errorf("no such action: %q", in.Action))
	}
	if in.Service == "" || len(in.Service) > maxName {
		return nil, unixhttp.Refuse(http.StatusBadRequest, fmt.Errorf("a service name must have 1 to %d bytes",
			maxName))
	}
	if in.Verify {
		return m.requestVerified(ctx, *in)
	}
	return m.requestAll(ctx, in)
}

// requestAll carries out a request for a service, or for each of its copies.
func (m *machine) requestAll(ctx context.Context, in *api.Request) (api.Answer, error) {
	var name string
	var copies []string
	err := m.whenManaging(ctx, func() error {
		name = m.Core().FullName(in.Service)
		copies = m.Core().Instances(name)
		disablesClone := copies != nil && in.Action == "disable"
		if disablesClone && m.Core().StopFailed(name) {
			copies = append(copies, name) // It failed before it became a clone, and the instances wait for its stop.
		}
		return nil
	})
	switch {
	case err != nil:
		return api.Answer{}, err
	case copies != nil:
		return m.requestCopies(ctx, in, name, copies)
	}
	return m.requestOne(ctx, in, name)
}

// requestOne carries out a request for a service or a copy, which has its full name.
func (m *machine) requestOne(ctx context.Context, in *api.Request, name string) (api.Answer, error) {
	o := state.Options{Node: in.Target, ByDomain: in.ByDomain, Force: in.Force, Lenient: in.Lenient}
	if in.Action == "enable" {
		m.awaitPositions(ctx, name)
	}
	a, err := m.submit(ctx, state.NewServiceRequest(in.Action, name, o))
	out := api.Answer{Code: a.Result, Text: a.Result.String(), Owner: a.Owner, Reason: a.Reason}
	if err == nil && slices.Contains([]string{"enable", "disable", "freeze", "unfreeze"}, in.Action) {
		out.Unsaved = m.awaitSaved(ctx, name)
	}
	if err == nil && in.Action == "unfreeze" {
		m.awaitRefresh(ctx, name, refreshWait)
	}
	return out, err
}

// submit gives the core a request and waits for its answer, as long as the client
// does.
func (m *machine) submit(ctx context.Context, req state.Request) (executor.Reply, error) {
	return m.await(ctx, func(answer func(executor.Reply)) func() {
		return m.SubmitFor(api.RequesterOf(ctx), req, answer)
	})
}

// await calls send in the daemon's loop, and waits for the answer. send returns the function that cancels.
func (m *machine) await(ctx context.Context, send func(answer func(executor.Reply)) func()) (executor.Reply, error) {
	c := make(chan executor.Reply, 1)
	var cancel func()
	err := m.whenManaging(ctx, func() error {
		cancel = send(func(a executor.Reply) { c <- a })
		return nil
	})
	if err != nil {
		return executor.Reply{}, err
	}
	select {
	case a := <-c:
		return a, nil
	case <-ctx.Done():
		m.d.Loop.Post(cancel)
		return executor.Reply{}, unanswered(ctx)
	}
}

// unanswered returns the error for a request whose context has ended. A client that is still there has outlasted this
// process.
func unanswered(ctx context.Context) error {
	return fmt.Errorf(`rgmanager on this node has stopped waiting for the result (%w); see "haobox status"`, ctx.Err())
}

func (m *machine) lock(ctx context.Context, in *api.Lock) (any, error) {
	var req state.Request = state.QueryLock{}
	if in.Lock != nil {
		req = state.Unlock{}
		if *in.Lock {
			req = state.Lock{}
		}
	}
	a, err := m.submit(ctx, req)
	if err == nil && a.Result < 0 {
		err = errors.New(a.Result.String())
	}
	asksToLock := in.Lock != nil && *in.Lock
	return api.Lock{Locked: asksToLock || a.Result == api.ResultYes}, err
}

// idle takes a person's word about a node.
func (m *machine) idle(ctx context.Context, in *api.Idle) (any, error) {
	if len(in.By) > maxName || strings.ContainsFunc(in.By, unicode.IsControl) {
		return nil, unixhttp.Refuse(http.StatusBadRequest,
			fmt.Errorf("the user name must be at most %d printable characters", maxName))
	}
	return m.submitForAnswer(ctx, state.AssumeIdle{RequestedBy: in.By, Node: in.Node})
}

// self tells an agent the name of its node.
func (m *machine) self(r *http.Request) (any, error) {
	name := make(chan string, 1)
	if err := m.inLoop(r.Context(), func() error { name <- m.Name(); return nil }); err != nil {
		return nil, err
	}
	return api.Self{Name: <-name}, nil
}

// confirmInactive tells an agent whether it may take a resource from another node.
func (m *machine) confirmInactive(ctx context.Context, in *api.ConfirmInactiveRequest) (any, error) {
	var node cluster.NodeID
	if n := m.d.Conf().Node(in.Node); n != nil {
		node = cluster.NodeID(n.ID)
	}
	a, err := m.await(ctx, func(answer func(executor.Reply)) func() {
		return m.ConfirmInactive(in.Resource, node, answer)
	})
	return api.Answer{Code: a.Result, Text: a.Result.String(), Reason: a.Reason}, err
}

// standby takes a node out of service, or back.
func (m *machine) standby(ctx context.Context, in *api.Standby) (any, error) {
	var req state.Request = state.EndStandby{Node: in.Node}
	if in.On {
		req = state.Standby{Node: in.Node, Temporary: in.Temporary}
	}
	if in.Temporary {
		var version uint8
		if err := m.whenManaging(ctx, func() error { version = m.Core().Version(); return nil }); err != nil {
			return nil, err
		}
		if version < 9 { // The answer is that of the older release itself, which does not know the field.
			return nil, unixhttp.Refuse(http.StatusBadRequest, errors.New("a member has an older release of haobox"))
		}
		return m.submitForAnswer(ctx, req)
	}
	return m.submitAndSave(ctx, req, m.nodeName(in.Node))
}

// setMaintenance turns maintenance mode on or off.
func (m *machine) disarm(ctx context.Context, in *api.Maintenance) (any, error) {
	if err := in.Check(); err != nil {
		return nil, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	var req state.Request = state.EndMaintenance{}
	if in.Seconds > 0 {
		req = state.BeginMaintenance{RequestedBy: in.By, Until: m.d.Env.Clock.Now().Unix() + int64(in.Seconds)}
	}
	a, err := m.submitAndSave(ctx, req, "")
	if err == nil && in.Seconds == 0 {
		m.awaitRefresh(ctx, "", refreshWait)
	}
	return a, err
}

// submitAndSave is submitForAnswer for a setting. It also waits until the settings of subject are saved.
func (m *machine) submitAndSave(ctx context.Context, req state.Request, subject string) (any, error) {
	a, err := m.submitForAnswer(ctx, req)
	if err == nil {
		a.Unsaved = m.awaitSaved(ctx, subject)
	}
	return a, err
}

// submitForAnswer is submit with the result as an api.Answer.
func (m *machine) submitForAnswer(ctx context.Context, req state.Request) (api.Answer, error) {
	a, err := m.submit(ctx, req)
	return api.Answer{Code: a.Result, Text: a.Result.String(), Reason: a.Reason}, err
}

// why answers with the state of a service and the decisions about it.
func (m *machine) why(r *http.Request) (any, error) {
	var out api.Why
	var live []api.Event
	asked := r.URL.Query().Get("service")
	err := m.whenManaging(r.Context(), func() error {
		name := m.Core().FullName(asked)
		for _, g := range m.Core().Report().Services {
			if g.Name == name {
				out.Service, out.Unready = g, m.Core().Unready(name)
				live = m.decisionEvents(m.Core().Why(name))
				return nil
			}
		}
		if copies := m.Core().Instances(name); copies != nil {
			return unixhttp.Refuse(http.StatusNotFound,
				fmt.Errorf("%s is a clone; name one of its instances: %s", name, strings.Join(copies, ", ")))
		}
		return unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("there is no service %s", name))
	})
	if err != nil {
		return nil, err
	}
	outputs, err := m.eventLog.Events(r.Context(), api.EventQuery{Kind: api.EventOutput, Service: out.Service.Name})
	if err == nil {
		out.Outputs = api.LastOutputs(outputs)
		out.Decisions, err = m.withSavedDecisions(r.Context(), out.Service.Name, live)
	}
	return &out, err
}

// decisions returns decisions in the form of the API, with the names of their nodes.
func (m *machine) decisions(all []state.Decision) (out []api.Decision) {
	for _, d := range all {
		if d.To == 0 { // nothing was decided yet
			d.To = d.From
		}
		x := api.Decision{Serial: d.Serial, Service: d.Service, Time: m.Core().TimeOfDay(d.At),
			Cause: d.Cause, Why: d.Why, From: d.From.String(), To: d.To.String()}
		if d.Node != 0 {
			x.Node = m.nodeName(d.Node)
		}
		if d.ReceivedAt != 0 {
			x.Time = time.UnixMilli(d.ReceivedAt).UTC()
		}
		for _, c := range d.Candidates {
			x.Candidates = append(x.Candidates,
				api.Candidate{
					Node: m.nodeName(c.Node), Score: int(c.Score), Running: int(c.Running), Verdict: d.Verdict(c),
				})
		}
		out = append(out, x)
	}
	return out
}

// plan answers what would happen after an event.
func (m *machine) plan(ctx context.Context, in *api.PlanRequest) (any, error) {
	if err := m.preview(ctx, in.Event); err != nil {
		return nil, err
	}
	var out api.Plan
	err := m.whenManaging(ctx, func() error {
		p, err := m.Core().Plan(in.Event, m.d.Env.Clock.Now())
		if err != nil {
			return err
		}
		out = api.Plan{
			Event: p.Event, Assumed: p.Assumed, Result: p.Result, Reason: p.Reason,
			Before: p.Before, After: p.After, Decisions: m.decisions(p.Decisions), Others: p.Others,
		}
		return nil
	})
	return &out, unixhttp.Refuse(http.StatusBadRequest, err)
}
