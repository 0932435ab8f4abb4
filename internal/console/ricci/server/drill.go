package server

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
)

// drillLimit bounds a drill. Our choice: it has up to seven waits of ten minutes, and luci follows a task for 90.
const drillLimit = 80 * time.Minute

func drillFunctions() []function {
	const m = client.Module
	return []function{
		{m, "prepare_drill", readOnly, shortLimit, (*Worker).prepareDrill},
		{m, "drill", atMostOnce, drillLimit, (*Worker).runDrill},
		{m, "drill_progress", readOnly, shortLimit, (*Worker).drillProgress},
		{m, "stop_drill", atMostOnce, shortLimit, (*Worker).stopDrill},
		{m, "forget_drills", atMostOnce, shortLimit, (*Worker).forgetDrills},
	}
}

// lastDrill is the newest drill that this process has led.
type lastDrill struct {
	mu sync.Mutex
	// state is nil before the first one.
	state *api.Drill
	// stop is nil unless it runs.
	stop context.CancelFunc
}

func (d *lastDrill) set(state api.Drill, stop context.CancelFunc) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state, d.stop = &state, stop
}

// begin reports false if another drill runs.
func (d *lastDrill) begin(service string, stop context.CancelFunc) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stop != nil {
		return false
	}
	d.state, d.stop = &api.Drill{Service: service}, stop
	return true
}

func drillRequest(in ricci.Vars) (r api.DrillRequest, err error) {
	if json.Unmarshal([]byte(in.String(client.Result)), &r) != nil {
		return r, missingError(client.Result)
	}
	r.Service, r.Node = in.String("servicename"), in.String("nodename") // as the log has them
	return r, nil
}

func (w *Worker) prepareDrill(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	r, err := drillRequest(in)
	if err != nil {
		return nil, err
	}
	return relay(w.Node.PrepareDrill(ctx, r))
}

func (w *Worker) runDrill(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	r, err := drillRequest(in)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	if !w.drill.begin(r.Service, stop) {
		return nil, errors.New("this node is leading another drill; wait for its end")
	}
	result := api.Drill{Service: r.Service, Done: true, Error: "ricci has an internal error"} // stays after a panic
	defer func() { w.drill.set(result, nil) }()
	result, err = w.Node.RunDrill(ctx, r, func(now api.Drill) { w.drill.set(now, stop) })
	return nil, err
}

func (w *Worker) drillProgress(context.Context, ricci.Vars) (ricci.Vars, error) {
	w.drill.mu.Lock()
	defer w.drill.mu.Unlock()
	return asJSON(w.drill.state)
}

// stopDrill does not wait: the drill ends its step, and puts the service back.
func (w *Worker) stopDrill(context.Context, ricci.Vars) (ricci.Vars, error) {
	w.drill.mu.Lock()
	defer w.drill.mu.Unlock()
	if w.drill.stop == nil {
		return nil, errors.New("this node is leading no drill")
	}
	w.drill.stop()
	return nil, nil
}

func (w *Worker) forgetDrills(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	service, err := name(in, "servicename")
	if err != nil {
		return nil, err
	}
	return nil, w.daemons(rgmanagerLimit).ForgetDrills(ctx, service)
}
