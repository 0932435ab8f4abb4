//go:build linux

// This file has the handlers of rgmanager's control socket. They run in the goroutines of the HTTP server. The "core"
// is the state machine that manages the services, and only the daemon's event loop (the "loop") may touch it. So a
// handler passes a function to inLoop or whenManaging.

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

	"github.com/haobox/haobox/applets/rgmanager"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// engineStatusLimit bounds a question to the engine for a status. Our choice: clustat
// waits 10 s.
const engineStatusLimit = 5 * time.Second

// registerRoutes binds the calls of the control socket to their handlers.
func (h *daemonHost) registerRoutes() {
	h.d.Handle(
		atMost(func() int { return h.d.Conf().RM.StatusMax }, api.GetStatus.Handle(h.clusterStatus)),
		atMost(func() int { return maxOutputReaders }, api.GetOutput.Handle(h.lastOutput)),
		api.WatchStatus.Handle(h.changes),
		api.RequestService.Handle(h.request),
		api.PromoteNode.Handle(h.promote),
		api.LockServices.Handle(h.lock),
		api.AssumeIdle.Handle(h.idle),
		api.SetStandby.Handle(h.standby),
		api.SetServicesMaintenance.Handle(h.setMaintenance),
		api.ShutDown.Handle(h.shutdown),
		api.KillService.Handle(h.serveKill),
		api.MeasureDisks.Handle(h.measureDisks),
		api.GetAttributes.Handle(h.attributes),
		api.ChangeAttribute.Handle(h.setAttribute),
		api.GetDampenings.Handle(h.dampenings),
		api.SetDampening.Handle(h.dampen),
		api.GetSelf.Handle(h.self),
		api.GetChangeover.Handle(h.changeover),
		api.GetWeight.Handle(h.weight),
		api.ConfirmInactive.Handle(h.confirmInactive),
		api.GetWhy.Handle(h.why),
		api.GetDecisions.Handle(h.history),
		api.GetObservations.Handle(h.observer.answer),
		api.GetRivals.Handle(h.rivals),
		api.GetPlan.Handle(h.plan),
		api.GetForecasts.Handle(h.forecast),
		api.ForecastChange.Handle(h.forecastChange),
		api.Preflight.Handle(h.servePreflight),
		api.TryHealthChecks.Handle(h.serveHealthChecks),
		api.GetMetrics(api.RGManager).Handle(h.serveMetrics),
	)
}

func (h *daemonHost) shutdown(ctx context.Context, in api.Shutdown) error {
	err := h.inLoop(ctx, func() error { h.Shutdown(in.Keep); return nil })
	return unixhttp.Refuse(http.StatusBadRequest, err)
}

// atMost passes at most limit() requests at a time to row, and tells further clients to try again, as rgmanager's
// attribute statusmax does. A limit of 0 allows any number.
func atMost(limit func() int, row api.Row) api.Row {
	var active atomic.Int64
	return api.Row{Route: row.Route, Serve: func(w http.ResponseWriter, r *http.Request) {
		n := active.Add(1)
		defer active.Add(-1)
		if most := limit(); most > 0 && n > int64(most) {
			unixhttp.Fail(w, http.StatusServiceUnavailable, errors.New(api.ResultAgain.String()))
			return
		}
		row.Serve(w, r)
	}}
}

// inLoop runs f in the loop, and returns its error. While there is no core yet, it answers that the daemon is
// starting. If ctx ends first, f may still run later. So after an error, the caller must not read what f writes.
func (h *daemonHost) inLoop(ctx context.Context, f func() error) error {
	var err error
	loopErr := h.d.Loop.Do(ctx, func() {
		if h.Core() == nil {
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
func (h *daemonHost) whenManaging(ctx context.Context, f func() error) error {
	return h.inLoop(ctx, func() error {
		if err := h.CheckManaging(); err != nil {
			return unixhttp.Starting(err)
		}
		return f()
	})
}

// askCore is whenManaging for a function with a result. After an error, it returns the zero value.
func askCore[T any](ctx context.Context, h *daemonHost, f func() T) (T, error) {
	var result, zero T
	if err := h.whenManaging(ctx, func() error { result = f(); return nil }); err != nil {
		return zero, err
	}
	return result, nil
}

// changeover answers how far this node is with a new configuration.
func (h *daemonHost) changeover(ctx context.Context) (api.Changeover, error) {
	return daemon.Ask(ctx, h.d.Loop, func() (c api.Changeover) {
		if h.Core() != nil {
			c.Version, c.Services = h.Core().ConfigProgress()
			c.StaleDisks = h.Core().StaleDisks()
		}
		return c
	})
}

// clusterStatus merges the core's report with the engine's membership. It must not be called in the loop.
func (h *daemonHost) clusterStatus(ctx context.Context) (*api.Status, error) {
	var st executor.Status
	var e cluster.Engine
	var leftOut []api.LeftOutService
	err := h.whenManaging(ctx, func() error {
		st, e, leftOut = h.Core().Report(), h.engine, h.LeftOut()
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
	merged := st.Merge(es, h.d.Conf())
	merged.LeftOut = leftOut
	h.addHistory(ctx, merged)
	return merged, nil
}

// maxName bounds the name of a service or a user in a request. It is well above resource.RGNameMax.
const maxName = 256

// request carries out what clusvcadm asks for a service.
func (h *daemonHost) request(ctx context.Context, in api.Request) (api.Answer, error) {
	// The action "start" exists only for event scripts, which do not use this socket. Clients send "enable".
	if in.Action == "start" || state.NewServiceRequest(in.Action, "", state.Options{}) == nil {
		return api.Answer{}, unixhttp.Refuse(http.StatusBadRequest, fmt.Errorf("no such action: %q", in.Action))
	}
	if in.Service == "" || len(in.Service) > maxName {
		return api.Answer{}, unixhttp.Refuse(http.StatusBadRequest,
			fmt.Errorf("a service name must have 1 to %d bytes", maxName))
	}
	if in.Verify {
		return h.requestVerified(ctx, in)
	}
	return h.requestAll(ctx, &in)
}

// requestAll carries out a request for a service, or for each of its instances.
func (h *daemonHost) requestAll(ctx context.Context, in *api.Request) (api.Answer, error) {
	var name string
	var instances []string
	err := h.whenManaging(ctx, func() error {
		name = h.Core().FullName(in.Service)
		instances = h.Core().Instances(name)
		disablesClone := instances != nil && in.Action == "disable"
		if disablesClone && h.Core().StopFailed(name) {
			// A stop has failed before the service became a clone. The instances wait for that old record, so it is
			// disabled with them.
			instances = append(instances, name)
		}
		return nil
	})
	switch {
	case err != nil:
		return api.Answer{}, err
	case instances != nil:
		return h.requestInstances(ctx, in, name, instances)
	}
	return h.requestOne(ctx, in, name)
}

// requestOne carries out a request for a service or an instance, which has its full name.
func (h *daemonHost) requestOne(ctx context.Context, in *api.Request, name string) (api.Answer, error) {
	o := state.Options{Node: in.Target, ByDomain: in.ByDomain, Force: in.Force, Lenient: in.Lenient}
	if in.Action == "enable" {
		h.awaitPositions(ctx, name) // A promotion is decided by where the data of the database's instances end.
	}
	a, err := h.submit(ctx, state.NewServiceRequest(in.Action, name, o))
	out := api.Answer{Code: a.Result, Text: a.Result.String(), Owner: a.Owner, Reason: a.Reason}
	if err == nil && slices.Contains([]string{"enable", "disable", "freeze", "unfreeze"}, in.Action) {
		out.Unsaved = h.awaitSaved(ctx, name)
	}
	if err == nil && in.Action == "unfreeze" {
		h.awaitRefresh(ctx, name, refreshWait) // The nodes look for the service, which nobody has watched meanwhile.
	}
	return out, err
}

// submit gives the core a request and waits for its answer, as long as the client
// does.
func (h *daemonHost) submit(ctx context.Context, req state.Request) (executor.Reply, error) {
	return h.await(ctx, func(answer func(executor.Reply)) func() {
		return h.SubmitFor(api.RequesterOf(ctx), api.OperationOf(ctx), req, answer)
	})
}

// await calls send in the loop, and waits until the core calls answer. send returns a function that withdraws the
// interest in the answer, which is called if ctx ends first.
func (h *daemonHost) await(
	ctx context.Context, send func(answer func(executor.Reply)) func(),
) (executor.Reply, error) {
	c := make(chan executor.Reply, 1)
	var cancel func()
	err := h.whenManaging(ctx, func() error {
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
		h.d.Loop.Post(cancel)
		return executor.Reply{}, unanswered(ctx)
	}
}

// unanswered returns the error for a request whose context has ended. Either the client has left, or this daemon is
// ending. The text is for the second case.
func unanswered(ctx context.Context) error {
	return fmt.Errorf(`rgmanager on this node has stopped waiting for the result (%w); see "haobox status"`, ctx.Err())
}

// lock locks or unlocks all services. If in.Lock is nil, it only asks whether they are locked. Only that question is
// answered with api.ResultYes, and all failures are negative.
func (h *daemonHost) lock(ctx context.Context, in api.Lock) (api.Lock, error) {
	var req state.Request = state.QueryLock{}
	if in.Lock != nil {
		req = state.Unlock{}
		if *in.Lock {
			req = state.Lock{}
		}
	}
	a, err := h.submit(ctx, req)
	if err == nil && a.Result < 0 {
		err = errors.New(a.Result.String())
	}
	asksToLock := in.Lock != nil && *in.Lock
	return api.Lock{Locked: asksToLock || a.Result == api.ResultYes}, err
}

// idle takes an administrator's confirmation that no service is running on a member whose rgmanager is not running.
func (h *daemonHost) idle(ctx context.Context, in api.Idle) (api.Answer, error) {
	if len(in.By) > maxName || strings.ContainsFunc(in.By, unicode.IsControl) {
		return api.Answer{}, unixhttp.Refuse(http.StatusBadRequest,
			fmt.Errorf("the user name must be at most %d printable characters", maxName))
	}
	return h.submitForAnswer(ctx, state.AssumeIdle{RequestedBy: in.By, Node: in.Node})
}

// self tells an agent the name of its node.
func (h *daemonHost) self(ctx context.Context) (api.Self, error) {
	name := make(chan string, 1)
	if err := h.inLoop(ctx, func() error { name <- h.Name(); return nil }); err != nil {
		return api.Self{}, err
	}
	return api.Self{Name: <-name}, nil
}

// confirmInactive tells an agent whether it may take a resource from another node.
func (h *daemonHost) confirmInactive(ctx context.Context, in api.ConfirmInactiveRequest) (api.Answer, error) {
	var node cluster.NodeID
	if n := h.d.Conf().Node(in.Node); n != nil {
		node = cluster.NodeID(n.ID)
	}
	a, err := h.await(ctx, func(answer func(executor.Reply)) func() {
		return h.ConfirmInactive(in.Resource, node, answer)
	})
	return api.Answer{Code: a.Result, Text: a.Result.String(), Reason: a.Reason}, err
}

// standby takes a node out of service, or back.
func (h *daemonHost) standby(ctx context.Context, in api.Standby) (api.Answer, error) {
	var req state.Request = state.EndStandby{Node: in.Node}
	if in.On {
		req = state.Standby{Node: in.Node, Temporary: in.Temporary}
	}
	if in.Temporary {
		return h.submitForAnswer(ctx, req)
	}
	return h.submitAndSave(ctx, req, h.nodeName(in.Node))
}

// setMaintenance turns maintenance mode on or off.
func (h *daemonHost) setMaintenance(ctx context.Context, in api.Maintenance) (api.Answer, error) {
	if err := in.Check(); err != nil {
		return api.Answer{}, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	var req state.Request = state.EndMaintenance{}
	if in.Seconds > 0 { // Until is this node's time of day. The core converts it to cluster time before it sends it.
		req = state.BeginMaintenance{RequestedBy: in.By, Until: h.d.Env.Clock.Now().Unix() + int64(in.Seconds)}
	}
	a, err := h.submitAndSave(ctx, req, "")
	if err == nil && in.Seconds == 0 {
		h.awaitRefresh(ctx, "", refreshWait)
	}
	return a, err
}

// submitAndSave is submitForAnswer for a setting. It also waits until the settings of subject are saved.
func (h *daemonHost) submitAndSave(ctx context.Context, req state.Request, subject string) (api.Answer, error) {
	a, err := h.submitForAnswer(ctx, req)
	if err == nil {
		a.Unsaved = h.awaitSaved(ctx, subject)
	}
	return a, err
}

// submitForAnswer is submit with the result as an api.Answer.
func (h *daemonHost) submitForAnswer(ctx context.Context, req state.Request) (api.Answer, error) {
	a, err := h.submit(ctx, req)
	return api.Answer{Code: a.Result, Text: a.Result.String(), Reason: a.Reason}, err
}

// why answers with the state of a service and the decisions about it.
func (h *daemonHost) why(ctx context.Context, asked string) (api.Why, error) {
	var out api.Why
	var live []api.Event
	err := h.whenManaging(ctx, func() error {
		name := h.Core().FullName(asked)
		if g, found := h.Core().ReportOn(name); found {
			out.Service, out.Unready = g, h.Core().Unready(name)
			live = h.decisionEvents(h.Core().Why(name))
			return nil
		}
		if instances := h.Core().Instances(name); instances != nil {
			return unixhttp.Refuse(http.StatusNotFound,
				fmt.Errorf("%s is a clone; name one of its instances: %s", name, strings.Join(instances, ", ")))
		}
		return unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("there is no service %s", name))
	})
	if err != nil {
		return api.Why{}, err
	}
	outputs, err := h.eventLog.Events(ctx, api.EventQuery{Kind: api.EventOutput, Service: out.Service.Name})
	if err == nil {
		out.Outputs = api.LastOutputs(outputs)
		out.Decisions, err = h.withSavedDecisions(ctx, out.Service.Name, live)
	}
	return out, err
}

// decisions returns decisions in the form of the API, with the names of their nodes.
func (h *daemonHost) decisions(all []state.Decision) (out []api.Decision) {
	for _, d := range all {
		if d.To == 0 { // The entry only records a request, which leaves the state as it is.
			d.To = d.From
		}
		x := api.Decision{Serial: d.Serial, Service: d.Service, Formerly: d.Formerly, Time: h.Core().TimeOfDay(d.At),
			Cause: d.Cause, Origin: record.CauseOf(d.Cause, d.Origin).Origin, Why: d.Why,
			From: d.From.String(), To: d.To.String()}
		if d.Node != 0 {
			x.Node = h.nodeName(d.Node)
		}
		if d.ReceivedAt != 0 { // That is the same moment in milliseconds, if this process has seen it.
			x.Time = time.UnixMilli(d.ReceivedAt).UTC()
		}
		for _, c := range d.Candidates {
			name := h.nodeName(c.Node)
			x.Candidates = append(x.Candidates,
				api.Candidate{Node: name, Score: int(c.Score), Running: int(c.Running), Verdict: d.Verdict(c, name)})
		}
		out = append(out, x)
	}
	return out
}

// plan answers what would happen after an event.
func (h *daemonHost) plan(ctx context.Context, in api.PlanRequest) (api.Plan, error) {
	if err := h.preview(ctx, in.Event); err != nil {
		return api.Plan{}, err
	}
	var out api.Plan
	err := h.whenManaging(ctx, func() error {
		p, err := h.Core().Plan(in.Event, h.d.Env.Clock.Now())
		if err != nil {
			return err
		}
		out = api.Plan{
			Event: p.Event, Assumed: p.Assumed, Result: p.Result, Reason: p.Reason,
			Before: p.Before, After: p.After, Decisions: h.decisions(p.Decisions), Others: p.Others,
		}
		return nil
	})
	if err != nil {
		return api.Plan{}, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	return out, nil
}
