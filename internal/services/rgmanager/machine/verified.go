//go:build linux

// This file answers a request only when its service serves, and takes back a move that has broken it.

package machine

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/platform"
)

// servingPause is the time between two looks at the health of a service. Our choice.
const servingPause = 100 * time.Millisecond

// requestVerified carries out a request with Verify. The work goes on if the client leaves, so that an interrupted
// move is taken back all the same.
func (m *machine) requestVerified(ctx context.Context, in api.Request) (api.Answer, error) {
	var a api.Answer
	done := make(chan error, 1)
	go func() {
		var err error
		a, err = m.verify(context.WithoutCancel(ctx), in)
		done <- err
	}()
	select {
	case err := <-done:
		return a, err
	case <-ctx.Done():
		return api.Answer{}, unanswered(ctx)
	}
}

func (m *machine) verify(ctx context.Context, in api.Request) (api.Answer, error) {
	before, err := m.summary(ctx, in.Service)
	if err != nil {
		return api.Answer{}, err
	}
	a, s, err := m.requestAndWatch(ctx, in)
	if s == nil {
		return a, err
	}
	name, moves := strings.TrimPrefix(s.Name, "service:"), in.Action == "relocate" || in.Action == "migrate"
	served, _ := before.Health.Verdict()
	switch {
	case moves && s.Owner == before.Owner && s.Owner != a.Owner && shortcoming(s) == "":
		a.Code = api.ResultRestored
		a.Reason = fmt.Sprintf(`%s did not stay on the new node; see "haobox why %[1]s"`, name)
	case shortcoming(s) == "":
		return a, nil
	default:
		a.Code, a.Reason = api.ResultFail, name+" "+shortcoming(s)
	}
	// If the service is no longer where this request has put it, a person or a recovery has decided that.
	if moves && !in.Force && served == api.HealthPassing && s.Unhealthy() != "" && s.Owner == a.Owner {
		m.d.Infof("Moving %s back to %s: it %s", s.Name, before.OwnerName, s.Unhealthy())
		in.Target = before.Owner
		answer, back, err := m.requestAndWatch(ctx, in)
		switch {
		case err != nil:
			return a, fmt.Errorf("%s; move it back: %w", a.Reason, err)
		case back == nil:
			a.Reason += "; it could not be moved back: " + answer.Refusal()
		case shortcoming(back) != "":
			s, a.Reason = back, a.Reason+"; it was moved back, but "+shortcoming(back)
		default:
			s, a.Code, a.Reason = back, api.ResultRestored, a.Reason+"; it was moved back"
		}
	}
	a.Text, a.Owner = a.Code.String(), s.Owner
	return a, nil
}

// shortcoming says why a service is not known to serve, or returns "".
func shortcoming(s *api.Service) string {
	if !s.Up() {
		return strings.TrimSuffix(fmt.Sprintf("is %v: %s", s.State, s.Reason), ": ")
	}
	return cmp.Or(s.Unhealthy(), s.Awaited())
}

// requestAndWatch carries out a request, and waits until it is decided whether the service serves. s is nil if the
// request itself has failed.
func (m *machine) requestAndWatch(ctx context.Context, in api.Request) (a api.Answer, s *api.Service, err error) {
	a, err = m.requestAll(ctx, &in)
	if err != nil || a.Code != api.ResultOK && a.Code != api.ResultAlreadyRunning {
		return a, nil, err
	}
	limit := rollout.DefaultWait + m.d.Conf().Outline().GraceAllowance()
	for range platform.Poll(ctx, m.d.Env.Clock, servingPause, limit) {
		s, err = m.summary(ctx, in.Service)
		if err != nil || s.Awaited() == "" {
			break
		}
	}
	return a, s, err
}

// summary returns the status of a service, or of all its copies.
func (m *machine) summary(ctx context.Context, name string) (*api.Service, error) {
	st, err := m.clusterStatus(ctx)
	if err != nil {
		return nil, err
	}
	if s := st.Summary(st.FullName(name)); s != nil {
		return s, nil
	}
	return nil, fmt.Errorf("the cluster has no service %s", name)
}
