//go:build linux

package machine

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/health"
)

// planQuorum corrects the plan for the loss of a node if the others would lack the votes of a quorum device on the
// network. The replicated state knows no votes.
func (m *machine) planQuorum(ctx context.Context, event string, plan *api.Plan) error {
	words, device := strings.Fields(event), m.d.Conf().Qdevice
	if device == nil || len(words) != 2 || words[0] != "kill" && words[0] != "leave" {
		return nil
	}
	st, err := m.clusterStatus(ctx)
	if err != nil {
		return err
	}
	named := func(n api.Node) bool { return n.Name == words[1] || fmt.Sprint(n.ID) == words[1] }
	i := slices.IndexFunc(st.Nodes, named)
	if i < 0 {
		return nil
	}
	why := health.QuorumLostWith(st, st.Nodes[i].Name)
	assumed := "the quorum device at " + device.Host + " votes as it does now"
	if why == "" {
		plan.Assumed = assumed + ", " + plan.Assumed
		return nil
	}
	*plan = api.Plan{
		Event:   plan.Event + ", the cluster loses quorum, because " + why,
		Assumed: assumed, Decisions: []api.Decision{},
	}
	for _, s := range st.Services {
		if s.Owner != 0 {
			stopped := api.Service{Name: s.Name, State: api.ServiceStopped}
			plan.Before, plan.After = append(plan.Before, s), append(plan.After, stopped)
		}
	}
	return nil
}
