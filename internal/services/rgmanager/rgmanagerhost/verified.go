//go:build linux

// This file answers a request only when its service serves, and takes back a move that has broken it.

package rgmanagerhost

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/services/drain"
	"github.com/haobox/haobox/internal/services/verify"
	"github.com/haobox/haobox/platform"
)

// servingPause is the time between two looks at the health of a service. Our choice.
const servingPause = 100 * time.Millisecond

// requestVerified carries out a request with Verify. The work goes on if the client leaves, so that an interrupted
// move is taken back all the same.
func (h *daemonHost) requestVerified(ctx context.Context, in api.Request) (api.Answer, error) {
	var a api.Answer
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

// awaitVerdict waits up to limit until it is decided whether a service has come through.
func (h *daemonHost) awaitVerdict(
	ctx context.Context, name string, limit time.Duration,
) (s *api.Service, v verify.Verdict, err error) {
	var watch verify.Watch
	for range platform.Poll(ctx, h.d.Env.Clock, servingPause, limit) {
		if s, err = h.summary(ctx, name); err != nil {
			return nil, v, err
		}
		subject := verify.Subject{Service: s, Terms: verify.Terms{Partial: true}} // The answer tells of missing parts.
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
