package client

import (
	"context"
	"encoding/json"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/ricci"
)

// drillArguments has the names beside the JSON, because the node logs them.
func drillArguments(r api.DrillRequest) []ricci.Var {
	text, _ := json.Marshal(r) // it has nothing that cannot be encoded
	return []ricci.Var{service(r.Service), node(r.Node), ricci.String(Result, string(text))}
}

// PrepareDrill returns what a drill that this node leads would do now, or why it would refuse.
func (c *Client) PrepareDrill(ctx context.Context, r api.DrillRequest) (d api.Drill, err error) {
	err = c.askJSON(ctx, &d, "prepare_drill", drillArguments(r)...)
	return d, err
}

// Drill has the node lead a drill. It takes minutes: use it with Start, and follow it with DrillProgress.
func Drill(r api.DrillRequest) Step {
	return step("drilling "+r.Service, Module, "drill", drillArguments(r)...)
}

// DrillProgress returns the newest drill that the node has led since its ricci started, or nil.
func (c *Client) DrillProgress(ctx context.Context) (d *api.Drill, err error) {
	err = c.askJSON(ctx, &d, "drill_progress")
	return d, err
}

// StopDrill interrupts the node's drill, which then ends its step and puts the service back.
func StopDrill() Step { return step("stopping the drill", Module, "stop_drill") }

// ForgetDrills has all nodes drop the results of the drills of a service.
func ForgetDrills(name string) Step {
	return step("forgetting the drills of "+name, Module, "forget_drills", service(name))
}
