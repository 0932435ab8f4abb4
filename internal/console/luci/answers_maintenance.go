// This file has the handlers of the API for standby, proofs of fencing, disarming and drills.

package luci

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/console/ricci/client"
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

// maxStandbyWait lets the node say which services have not moved before actionLimit is over.
const maxStandbyWait = actionLimit - 20*time.Second

func (r clusterAnswers) setStandby(in webapi.StandbyRequest) (out webapi.Outcome, err error) {
	if err := r.scope.checkNode(in.Node); err != nil {
		return out, err
	}
	order, action := client.StandbyOrder{Node: in.Node, On: in.On, Limit: maxStandbyWait}, "End Standby: "
	if in.WaitSeconds != nil {
		order.Limit = time.Duration(min(max(*in.WaitSeconds, 0), int(maxStandbyWait.Seconds()))) * time.Second
	}
	if in.On {
		action = "Standby: "
	}
	unsaved, err := changeContact(r.scope, action+in.Node, client.CallStandby, order)
	if unsaved != "" {
		err = errors.Join(err, errors.New(unsaved))
	}
	return out, err
}

func (r clusterAnswers) listFenceProofs(none) ([]api.ProofStatus, error) {
	return callContact(r.scope, client.CallProofs, none{})
}

func (r clusterAnswers) proveFencing(in webapi.FenceCheck) ([]api.ProofStatus, error) {
	if err := r.scope.checkNode(in.Node); err != nil {
		return nil, err
	}
	action := fmt.Sprintf("Check the fence devices; node=%s; also with refused passwords: %t", in.Node, in.Insist)
	return changeContact(r.scope, action, client.CallProve, client.ProofOrder(in))
}

func (r clusterAnswers) disarmFor(in webapi.Disarming) (out webapi.Outcome, err error) {
	d := api.Disarm{Seconds: in.Seconds, By: r.requester()}
	if in.Reason != "" {
		d.By += ": " + in.Reason
	}
	err = d.Check()
	if err == nil && d.Seconds == 0 { // That would arm it.
		err = errors.New("seconds must be 1 at least")
	}
	if err != nil {
		return out, invalid(err)
	}
	action := fmt.Sprintf("Disarm for %v (%s)", time.Duration(d.Seconds)*time.Second, r.scope.redact(d.By))
	return out, r.scope.runOn(r.scope.state.contact, action, "The cluster is disarmed.", client.Disarm(d))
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
