//go:build linux

// This file answers a request only once its service is healthy, and takes back a move that has broken the service.

package rgmanagerhost

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/drain"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform"
)

// servingPause is the time between two looks at the health of a service. Our choice.
const servingPause = 100 * time.Millisecond

// requestVerified carries out a request with Verify. The work goes on if the client leaves, so that an interrupted
// move is taken back all the same.
func (h *daemonHost) requestVerified(ctx context.Context, in api.Request) (api.Answer, error) {
	var a api.Answer // It may be read only after done has delivered.
	done := make(chan error, 1)
	go func() {
		var err error
		a, err = h.requestAndVerify(context.WithoutCancel(ctx), in)
		done <- err
	}()
	select {
	case err := <-done:
		return a, err
	case <-ctx.Done():
		return api.Answer{}, unanswered(ctx)
	}
}

// requestAndVerify carries out a request, and waits for the verdict on the service's health. If the service has not
// passed, or has returned to its old node by itself, the answer says so. If it was healthy before a move and is not
// afterwards, it is moved back.
func (h *daemonHost) requestAndVerify(ctx context.Context, in api.Request) (api.Answer, error) {
	before, err := h.summary(ctx, in.Service)
	if err != nil {
		return api.Answer{}, err
	}
	a, err := h.requestAll(ctx, &in)
	if err != nil {
		return a, err
	}
	if a.Code != api.ResultOK && a.Code != api.ResultAlreadyRunning {
		return a, nil
	}
	limit := configapply.DefaultWait + h.d.Conf().Outline().GraceAllowance()
	s, v, err := h.awaitVerdict(ctx, in.Service, limit)
	if err != nil {
		return a, err
	}
	moves := in.Action == "relocate" || in.Action == "migrate"
	// There are three owners: before.Owner is the old one, a.Owner the one after the request, and s.Owner the present.
	cameBack := s.Owner == before.Owner && s.Owner != a.Owner
	switch {
	case v.State != verify.Passed:
		a.Code, a.Reason = api.ResultFail, v.String()
	case moves && cameBack:
		a.Code, a.Reason = api.ResultRestored, "it "+cmp.Or(v.Elsewhere, "did not stay on the new node")
	default:
		return a, nil
	}
	// If the service is no longer where this request has put it, a person or a recovery has decided that.
	undoable := moves && !in.Force && s.Owner == a.Owner
	brokenByMove := v.State == verify.Unhealthy && verify.Check(before).State == verify.Passed
	if undoable && brokenByMove {
		h.d.Infof("Moving %s back to %s: it %s", s.Name, before.OwnerName, v.Text)
		d := drain.Drainer{Daemons: api.NewClient(h.d.Env.FS), Clock: h.d.Env.Clock, Limit: limit}
		err := d.MoveBack(ctx, drain.Return{
			Service: s.Name, Nodes: []string{before.OwnerName}, NoMigration: in.Action == "relocate",
		})
		if err == nil {
			s, a.Code, a.Reason = before, api.ResultRestored, "it "+v.Text
		} else {
			a.Reason += "; " + drain.Outcome(err)
		}
	}
	a.Text, a.Owner = a.Code.String(), s.Owner
	return a, nil
}

// awaitVerdict waits until a service has passed or failed. After limit, it returns the verdict that is still pending.
func (h *daemonHost) awaitVerdict(
	ctx context.Context, name string, limit time.Duration,
) (s *api.Service, v verify.Verdict, err error) {
	var watch verify.Watch
	for range platform.Poll(ctx, h.d.Env.Clock, servingPause, limit) {
		if s, err = h.summary(ctx, name); err != nil {
			return nil, v, err
		}
		// The service may run without some of its parts, because the answer to the request has reported those. Judge
		// returns one verdict for each subject, and the empty status keeps it from waiting for other services.
		subject := verify.Subject{Service: s, Terms: verify.Terms{Partial: true}}
		v = watch.Judge(h.d.Env.Clock.Now(), new(api.Status), subject)[0]
		if !v.Pending() {
			break
		}
	}
	return s, v, nil
}

// summary returns the status of a service, or of all its instances.
func (h *daemonHost) summary(ctx context.Context, name string) (*api.Service, error) {
	st, err := h.clusterStatus(ctx)
	if err != nil {
		return nil, err
	}
	if s := st.Summary(st.FullName(name)); s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("the cluster has no service %s", name)
}
