// Package maintenance takes a node or the whole cluster out of service and back: standby, disarming, and the word of
// an administrator that a node runs no services.
package maintenance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// DefaultMoveLimit is how long the services of a node may take to move if nobody says. Our choice: a large
	// database stops and starts in that time.
	DefaultMoveLimit = 2 * time.Minute
	// movePause is the time between two looks at services that are moving. Our choice.
	movePause = 500 * time.Millisecond
)

// FindNode asks rgmanager for the node of a name. A quorum disk is not a node.
func FindNode(ctx context.Context, env platform.Env, name string) (*api.Node, error) {
	st, err := askStatus(ctx, env)
	if err != nil {
		return nil, err
	}
	n := st.Node(name)
	if n == nil || n.QDisk {
		return nil, fmt.Errorf(`'%s' is not a node of the cluster; "haobox node list" shows them`, name)
	}
	return n, nil
}

func askStatus(ctx context.Context, env platform.Env) (*api.Status, error) {
	st, err := api.NewClient(env.FS).Status(ctx)
	if err != nil {
		return nil, fmt.Errorf("ask rgmanager: %w", err)
	}
	return st, nil
}

// SetStandby puts a node on standby, and waits up to limit until its services run elsewhere. It fails if a service
// is left on the node or fails on its way; the node is then on standby all the same. It does not wait for services
// that were already down. If rgmanager could not save the decision, unsaved says so, with or without an error.
//
// If a service that served on the node does not serve on its new one, the standby ends, and that service moves back.
// With on false, SetStandby only lets the node run services again.
func SetStandby(
	ctx context.Context, env platform.Env, name string, on bool, limit time.Duration,
) (unsaved string, err error) {
	n, err := FindNode(ctx, env, name)
	if err != nil {
		return "", err
	}
	if !on {
		return setStandby(ctx, env, n, false)
	}
	var plan api.Plan
	if n.RGManager {
		plan, err = api.NewClient(env.FS).Plan(ctx, "standby "+n.Name)
		if err != nil {
			return "", fmt.Errorf("ask rgmanager what would move: %w", err)
		}
	}
	unsaved, err = setStandby(ctx, env, n, true)
	if err != nil {
		return "", err
	}
	e := evacuation{node: n, before: api.Status{Services: plan.Before}, after: api.Status{Services: plan.After}}
	e.unserved = map[string]string{}
	return unsaved, e.await(ctx, env, limit)
}

func setStandby(ctx context.Context, env platform.Env, n *api.Node, on bool) (unsaved string, err error) {
	a, err := api.NewClient(env.FS).Standby(ctx, api.Standby{Node: n.ID, On: on})
	if err != nil {
		return "", fmt.Errorf("tell rgmanager: %w", err)
	}
	if a.Code != api.ResultOK {
		return "", fmt.Errorf("%s: %s", n.Name, a.Refusal())
	}
	note := api.RequestNote{Action: api.ActionEndStandby, Node: n.Name}
	if on {
		note.Action = api.ActionStandby
	}
	api.NewClient(env.FS).NoteRequest(ctx, note)
	return a.Unsaved, nil
}

// evacuation judges the services of a node that is put on standby, by the plan that was made just before.
type evacuation struct {
	node *api.Node
	// before and after have the services that the plan changes.
	before, after api.Status
	// unserved says, by service, how it was last seen not to serve on another node.
	unserved map[string]string
}

// observe keeps unserved up to date.
func (e evacuation) observe(st *api.Status) {
	for _, s := range st.Services {
		switch {
		case !e.served(s) || !s.Up() || s.Owner == e.node.ID:
			continue
		case s.Wait.For == api.WaitForHealth:
			e.unserved[s.Name] = strings.TrimSuffix(
				"has not passed its health check on "+s.OwnerName+": "+s.Health.Text, ": ")
		case s.Unproven() == "":
			e.unserved[s.Name] = s.Unhealthy()
		}
	}
}

// returned reports whether rgmanager has brought a service back to the node, because it served nowhere else.
func (e evacuation) returned(s api.Service) bool {
	return e.unserved[s.Name] != "" && s.Owner == e.node.ID && s.Up()
}

// fellBack reports whether a service has failed on another node, and runs on the evacuated one again.
func (e evacuation) fellBack(s api.Service) bool {
	was := e.before.Service(s.Name)
	return was != nil && s.Owner == e.node.ID && s.State == api.ServiceStarted && s.LastOwner != s.Owner &&
		!s.Failures.Last.IsZero() && !s.Failures.Last.Equal(was.Failures.Last) && !s.Transition.Equal(was.Transition)
}

// affects reports whether the plan changes a service that was in order.
func (e evacuation) affects(s api.Service) bool {
	was := e.before.Service(s.Name)
	return was != nil && !was.DownAfterFailure()
}

// moving reports whether a service has yet to do what the plan says. One that was already down only has to leave the
// node, and one that the plan leaves there is not waited for.
func (e evacuation) moving(s api.Service) bool {
	planned := e.after.Service(s.Name)
	switch {
	case planned == nil, s.State == api.ServiceFailed, s.State == api.ServiceDisabled, e.returned(s), e.fellBack(s):
		return false
	case !e.affects(s):
		return s.Owner == e.node.ID
	case s.CopyOn == e.node.Name, planned.State == api.ServiceStopped:
		return s.Owner != 0
	case !e.served(s):
		return !s.Up() || s.Owner == e.node.ID
	}
	return s.State != api.ServiceStarted || s.Owner == e.node.ID || s.Unproven() != ""
}

// served reports whether the plan changes a service whose health was not failing.
func (e evacuation) served(s api.Service) bool {
	was := e.before.Service(s.Name)
	return e.affects(s) && was.Unhealthy() == "" && !was.Health.Recovering
}

// broke reports whether a service has failed on its way, and now waits for a person.
func (e evacuation) broke(s api.Service) bool {
	return e.affects(s) && (s.State == api.ServiceFailed || s.Failures.Disabled)
}

// await waits up to limit for the moves. It fails if a service has not arrived, or remains on the node.
func (e evacuation) await(ctx context.Context, env platform.Env, limit time.Duration) error {
	st, err := e.waitWhileAny(ctx, env, e.moving, limit)
	if err != nil {
		return err
	}
	if back := e.toMoveBack(st); back != nil {
		return e.undo(context.WithoutCancel(ctx), env, back, limit)
	}
	var broken, late, staying []string
	for _, s := range st.Services {
		name := strings.TrimPrefix(s.Name, "service:")
		switch {
		case s.FailedOn(e.node.ID):
			return fmt.Errorf(`%s is on standby, but %s has failed there, and part of it may still be running: `+
				`clean up, then run "haobox service stop %[2]s"`, e.node.Name, name)
		case e.served(s) && s.Unhealthy() != "":
			return fmt.Errorf(`%s is on standby, but %s %s; fix that, or run "haobox node standby --off %[1]s" `+
				`and "haobox service move %[2]s %[1]s"`, e.node.Name, name, s.Unhealthy())
		case e.broke(s):
			broken = append(broken, name)
		case e.moving(s):
			late = append(late, name)
		case s.Owner == e.node.ID:
			staying = append(staying, name)
		}
	}
	switch {
	case len(broken) > 0:
		return fmt.Errorf(`%s is on standby, but %s failed during the move; "haobox why %s" has details`,
			e.node.Name, strings.Join(broken, ", "), broken[0])
	case len(late) > 0:
		return fmt.Errorf(`%s is on standby, but %s did not move in %v; "haobox why %s" has details`,
			e.node.Name, strings.Join(late, ", "), phrase.Duration(limit), late[0])
	case len(staying) > 0:
		return fmt.Errorf("%s is on standby, but no other node can run %s: it stays there until one can; "+
			`"haobox why %s" has details`, e.node.Name, strings.Join(staying, ", "), staying[0])
	}
	return nil
}

// toMoveBack returns the services that served on the node, and do not where the standby has sent them. A standby that
// was in force already is somebody else's decision.
func (e evacuation) toMoveBack(st *api.Status) (all []api.Service) {
	for _, s := range st.Services {
		if e.node.Standby || e.unserved[s.Name] == "" || s.Unhealthy() == "" && !e.returned(s) {
			continue
		}
		if was := e.before.Service(s.Name); was.Owner == e.node.ID && was.Health.State == api.HealthPassing {
			all = append(all, s)
		}
	}
	return all
}

// undo ends the standby, and moves services back. It always returns an error, which says why and what came of it.
func (e evacuation) undo(ctx context.Context, env platform.Env, services []api.Service, limit time.Duration) error {
	var outcomes []string
	unsaved, err := setStandby(ctx, env, e.node, false)
	for _, s := range services {
		outcome := strings.TrimPrefix(s.Name, "service:") + " " + e.unserved[s.Name]
		if err != nil {
			return fmt.Errorf("%s is on standby, but %s; end the standby: %w", e.node.Name, outcome, err)
		}
		if err := e.moveBack(ctx, env, s.Name, limit); err != nil {
			outcomes = append(outcomes, outcome+"; moving it back did not help: "+err.Error())
		} else {
			outcomes = append(outcomes, outcome+"; it was moved back")
		}
	}
	if unsaved != "" {
		outcomes = append(outcomes, unsaved)
	}
	return fmt.Errorf(`the standby of %s is canceled, because %s; fix that, or stop the service first`,
		e.node.Name, strings.Join(outcomes, "; "))
}

// moveBack brings a service to the node, and waits until it serves. The end of the standby may have moved it already.
func (e evacuation) moveBack(ctx context.Context, env platform.Env, name string, limit time.Duration) error {
	settled := func() (*api.Service, error) {
		st, err := e.waitWhileAny(ctx, env, func(s api.Service) bool {
			return s.Name == name && s.Awaited() != "" && (s.Owner == e.node.ID || !s.Up())
		}, limit)
		if err != nil || st.Service(name) == nil {
			return nil, cmp.Or(err, errors.New("it has been removed"))
		}
		return st.Service(name), nil
	}
	s, err := settled()
	var a api.Answer
	if err == nil && s.Up() && s.Owner != e.node.ID {
		r := api.Request{Service: name, Action: "relocate", Target: e.node.ID}
		if strings.HasPrefix(name, "vm:") {
			r.Action = "migrate"
		}
		a, err = api.NewClient(env.FS).WithLimit(limit).Request(ctx, r)
		if err == nil {
			s, err = settled()
		}
	}
	switch {
	case err != nil:
		return err
	case s.Owner != e.node.ID && a.Code != api.ResultOK:
		return errors.New(a.Refusal())
	case s.Owner != e.node.ID || !s.Up() || s.Unhealthy()+s.Awaited() != "":
		return errors.New("it " + cmp.Or(s.Unhealthy(), s.Awaited(), "is not running on "+e.node.Name))
	}
	return nil
}

// waitWhileAny returns the first status in which no service is moving, or the one at the end of limit.
func (e evacuation) waitWhileAny(
	ctx context.Context, env platform.Env, moving func(api.Service) bool, limit time.Duration,
) (st *api.Status, err error) {
	for range platform.Poll(ctx, env.Clock, movePause, limit) {
		st, err = askStatus(ctx, env)
		if err != nil {
			return nil, err
		}
		e.observe(st)
		if !slices.ContainsFunc(st.Services, moving) {
			return st, nil
		}
	}
	if ctx.Err() != nil {
		return nil, fmt.Errorf("interrupted while the services were moving: %w", ctx.Err())
	}
	return st, nil
}
