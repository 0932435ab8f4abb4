// This file has the calls to rgmanager. Those that wrap their path in requested also tell it who has asked.

package api

import (
	"context"
	"fmt"
	"net/url"
	"time"
)

// Status returns the nodes and services as rgmanager sees them.
func (c Client) Status(ctx context.Context) (*Status, error) {
	return get[*Status](ctx, c, RGManager, "/v1/status")
}

// WatchStatus calls changed at once, and again whenever Status may have changed. A slow caller
// gets one call for many changes. It returns when rgmanager ends or ctx is done.
func (c Client) WatchStatus(ctx context.Context, changed func()) error {
	return watch(ctx, c, RGManager, "GET", "/v1/changes", nil, func(struct{}) error {
		changed()
		return nil
	})
}

// Request asks for an action on a service, such as a start or a move, and waits for the result. A request that the
// cluster refuses or that fails is an Answer with its code, not an error.
func (c Client) Request(ctx context.Context, r Request) (Answer, error) {
	return post[Answer](ctx, c, RGManager, requested(ctx, "/v2/request"), r)
}

// Lock locks or unlocks all services, and returns whether they are locked afterwards. If l.Lock is nil, it only asks.
// No service starts while they are locked.
func (c Client) Lock(ctx context.Context, l Lock) (locked bool, err error) {
	out, err := post[Lock](ctx, c, RGManager, requested(ctx, "/v1/lock"), l)
	return out.Locked, err
}

// AssumeIdle passes on an administrator's confirmation that a member without rgmanager runs no services.
func (c Client) AssumeIdle(ctx context.Context, i Idle) (Answer, error) {
	return post[Answer](ctx, c, RGManager, requested(ctx, "/v1/idle"), i)
}

// Standby takes a node out of service, or back into it.
func (c Client) Standby(ctx context.Context, s Standby) (Answer, error) {
	return post[Answer](ctx, c, RGManager, requested(ctx, "/v1/standby"), s)
}

// SetServicesMaintenance turns maintenance mode on or off in rgmanager only. SetMaintenance also does so in fenced.
func (c Client) SetServicesMaintenance(ctx context.Context, d Maintenance) (Answer, error) {
	return post[Answer](ctx, c, RGManager, "/v1/disarm", d)
}

// Shutdown makes rgmanager end. It returns before that has happened.
func (c Client) Shutdown(ctx context.Context, s Shutdown) error {
	return send(ctx, c, RGManager, "/v1/shutdown", s)
}

// Changeover returns how far this node is with a new configuration.
func (c Client) Changeover(ctx context.Context) (Changeover, error) {
	return get[Changeover](ctx, c, RGManager, "/v1/changeover")
}

// NodeName returns the name of this node in cluster.conf.
func (c Client) NodeName(ctx context.Context) (string, error) {
	out, err := get[Self](ctx, c, RGManager, "/v1/self")
	return out.Name, err
}

// ConfirmInactive asks whether a resource is proven not to be active on a node. The Answer has
// ResultOK if so, and always a reason.
func (c Client) ConfirmInactive(ctx context.Context, q ConfirmInactiveRequest) (Answer, error) {
	return post[Answer](ctx, c, RGManager, "/v1/vouch", q)
}

// Why returns where a service is, and the decisions that brought it there. The error has the
// status 404 if there is no such service.
func (c Client) Why(ctx context.Context, service string) (Why, error) {
	return get[Why](ctx, c, RGManager, "/v1/why?service="+url.QueryEscape(service))
}

// Plan returns what would happen after an event, such as "kill CNODE1". It changes nothing.
func (c Client) Plan(ctx context.Context, event string) (Plan, error) {
	return post[Plan](ctx, c, RGManager, "/v1/plan", PlanRequest{Event: event})
}

// Decisions returns the latest decisions about all services, oldest first.
func (c Client) Decisions(ctx context.Context) ([]Decision, error) {
	return get[[]Decision](ctx, c, RGManager, "/v1/history")
}

// Rivals asks every member what starts resources there outside the cluster.
func (c Client) Rivals(ctx context.Context) ([]Rivals, error) {
	return get[[]Rivals](ctx, c, RGManager, "/v1/rivals")
}

// Weight returns the weight of this node's services. After a split, the side with more weight fences first. If wait is
// not 0, Weight first waits up to that long, in whole seconds, for the weight to differ from known. c.Limit must be
// longer than wait.
func (c Client) Weight(ctx context.Context, known int, wait time.Duration) (int, error) {
	path := "/v1/weight"
	if wait > 0 {
		path += fmt.Sprintf("?not=%d&wait=%d", known, wait/time.Second)
	}
	out, err := get[Weight](ctx, c, RGManager, path)
	return out.Weight, err
}
