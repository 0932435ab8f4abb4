//go:build linux

package daemon

import (
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
)

// NodeStatus is the answer to the question for members and services.
type NodeStatus struct {
	// Status is that of rgmanager, or else the part of it that the cluster engine knows. It is nil if neither answers.
	Status *api.Status
	// RGManager says why rgmanager did not answer.
	RGManager error
	// Engine says why the engine did not answer in its place.
	Engine error
}

// askDisk returns what qdiskd says, or nil if there is no quorum disk or no answer. The status lists a quorum device
// as a node with QDisk set. It is a disk unless it has the host of a qnetd.
func askDisk(ctx context.Context, env platform.Env, limit time.Duration, st *api.Status) *api.DiskStatus {
	if st == nil || !slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.QDisk && n.Qnetd == "" }) {
		return nil
	}
	disk, err := api.GetDiskStatus.Call(ctx, api.NewClient(env.FS).WithLimit(limit))
	if err != nil {
		return nil
	}
	return &disk
}

// GatherFacts asks the daemons of this node for what statuspage.Judge needs. ask returns the members and services.
// It is a parameter because rgmanager, which is one of the callers, need not ask itself. limit bounds each other
// question. The error is that of ask, and the other facts are gathered in spite of it. The fields RGManager, Engine
// and Fenced of the result are errors too: each says why that source has not answered.
func GatherFacts(
	ctx context.Context, env platform.Env, limit time.Duration, ask func() (NodeStatus, error),
) (f statuspage.Facts, err error) {
	// Ask for the members before asking fenced. In the other order, a node that leaves cleanly in between would still
	// be in the fence domain but offline, which looks like a failed node.
	node, err := ask()
	f.Status, f.RGManager, f.Engine = node.Status, node.RGManager, node.Engine
	f.Now = env.Clock.Now()
	f.Disk = askDisk(ctx, env, limit, node.Status)
	f.StaysOut = stayout.Current(env.FS)
	client := api.NewClient(env.FS).WithLimit(limit)
	f.Domain, f.Fenced = api.GetFenceDomain.Call(ctx, client)
	f.Domain.MaintenanceUntil = f.Domain.MaintenanceUntil.Local() // The status shows it in the local time zone.
	if f.Fenced == nil {
		f.Nodes, f.Fenced = api.GetFenceNodes.Call(ctx, client)
	}
	// The history of attempts is needed only while a node has to be fenced.
	if slices.ContainsFunc(f.Nodes, func(n api.FenceNode) bool { return n.State == api.NodeVictim }) {
		f.History, f.Fenced = api.GetFenceHistory.Call(ctx, client)
	}
	if f.Fenced == nil {
		// Without an answer, the fencing of no node counts as tested, and no drill is shown.
		f.Proofs, _ = api.GetProofs.Call(ctx, client)
		f.Drills, _ = api.GetDrills.Call(ctx, client)
		f.Reports = AskReports(ctx, env, limit)
	}
	if f.Status != nil {
		f.Operations, _ = api.ReadOperations(env.FS, f.Status.Cluster) // Only root can read them.
	}
	// An obstacle is a present fault that prevents a prediction. With one, the status makes no promise about failures,
	// so it needs no forecast. A failover may also be under way, which needs rgmanager's time more.
	c := f.Cluster()
	if c.Obstacle == "" {
		f.Schedule = askSchedule(ctx, client, f.Status, whatif.Departures(c, statuspage.PromisedEvents(c)...))
	}
	return f, err
}

// forecastLimit bounds the question of WhatIf. Our choice: 10,000 services need a few seconds.
const forecastLimit = 30 * time.Second

// WhatIf says what would follow from any event in the running cluster. f is a result of GatherFacts.
func WhatIf(ctx context.Context, env platform.Env, f statuspage.Facts, e whatif.Event) whatif.Answer {
	c := f.Cluster()
	c.Schedule = askSchedule(ctx, api.NewClient(env.FS).WithLimit(forecastLimit), f.Status, whatif.Departures(c, e))
	return whatif.Ask(c, e)
}

// askSchedule asks rgmanager where the services would go if some nodes failed or left, and returns a function that
// looks those forecasts up. For any other departure, the function reports a gap, which is a reason why nothing can be
// promised. st is nil only if all is empty, because no node is known then.
func askSchedule(
	ctx context.Context, client api.Client, st *api.Status, all []whatif.Departure,
) func(whatif.Departure) whatif.Forecast {
	var known map[string]whatif.Forecast
	if len(all) > 0 && st.Layout != nil {
		// After an error, each forecast is a gap.
		known, _ = api.GetForecasts.Call(ctx, client, api.ForecastRequest{Departures: all})
	}
	for _, forecast := range known {
		for i, gap := range forecast.Gaps {
			forecast.Gaps[i].Text = fullName.ReplaceAllString(gap.Text, "$1$2")
		}
	}
	return statuspage.Recorded(known)
}

// fullName matches the prefix with which rgmanager names a service in a sentence. Commands leave it out.
var fullName = regexp.MustCompile(`(^| )service:(\S)`)
