// This file has the handlers of the API for standby, proofs of fencing, disarming and drills.

package luci

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/webapi"
	"github.com/haobox/haobox/internal/util/access"
)

// checkNode refuses a name that is neither "" nor that of a node.
func (r *clusterScope) checkNode(name string) error {
	if name != "" && r.state.conf.Node(name) == nil {
		return invalid(fmt.Errorf("the cluster has no node %.80q", name))
	}
	return nil
}

// admitDrill makes the checks of drillPage, and returns the node that is to lead the drill.
func (r clusterAnswers) admitDrill(q *api.DrillRequest) (*peer, error) {
	if !r.may(access.RunServices) || q.URL != "" && !r.may(access.Configure) {
		return nil, errForbidden
	}
	if q.Service != "" && findService(r.scope.state.conf.Doc, q.Service) == nil {
		return nil, invalid(fmt.Errorf("the cluster has no service group %.80q", q.Service))
	}
	if err := errors.Join(drill.Check(*q), r.scope.checkNode(q.Node)); err != nil {
		return nil, invalid(err)
	}
	q.By = r.requester()
	leader := r.scope.drillLeader(q.Node)
	if leader == nil {
		return nil, errors.New("a drill needs a member that answers, and that is not the node to fence")
	}
	return leader, nil
}

func (r clusterAnswers) planDrill(q api.DrillRequest) (api.Drill, error) {
	leader, err := r.admitDrill(&q)
	if err != nil {
		return api.Drill{}, err
	}
	return leader.client.PrepareDrill(r.Context(), q)
}

// beginDrill does not wait for the task. It lets the drill fence no other node than the one that the user has named.
func (r clusterAnswers) beginDrill(in webapi.DrillStart) (out webapi.Outcome, err error) {
	q := in.DrillRequest
	leader, err := r.admitDrill(&q)
	if err != nil {
		return out, err
	}
	plan, err := leader.client.PrepareDrill(r.Context(), q)
	if err != nil {
		return out, err
	}
	if !in.Confirm || plan.Victim != q.Node {
		for _, text := range plan.Plan {
			r.notify(idle, "%s", r.scope.redact(text))
		}
		return out, &webapi.Error{Kind: webapi.Unconfirmed, Text: fmt.Sprintf(
			`this interrupts %s; send "confirm": true and "node": %q to do it`, plan.Service, plan.Victim)}
	}
	q.Service = plan.Service
	err = r.tasks.startDrill(leader, q)
	out.Running = slices.Collect(maps.Keys(r.api.tasks))
	return out, err
}

func (r clusterAnswers) getDrill(none) (webapi.DrillState, error) {
	return webapi.DrillState{Running: r.scope.state.runningDrill() != nil, Drill: r.scope.lastDrill()}, nil
}
