// This file has what the restore and the upgrade of a replicated PostgreSQL share. Both stop the database, put other
// data in place on one node, and promote that. A database is two services: the clone, whose instances are the servers,
// and the role, which makes one of them the primary. The leader is the process that runs the operation's steps.

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/proc"
)

// giveUp is the advice for an operation that can neither continue nor be undone without losing data.
const giveUp = `"haobox cluster operation cancel --force" leaves everything as it is`

// downtime is the recorded state of an operation that stops a database.
type downtime struct {
	// Procedure has Role and Clone, the names of the two services, and the run that saves this state.
	service.Procedure
	// Node leads the operation, and has its files.
	Node string `json:"node"`
	// Running are the instances that ran before the stop, and Owner is where the role ran, or "".
	Running []string `json:"running,omitempty"`
	Owner   string   `json:"owner,omitempty"`

	// result is set by the last step.
	result service.Result
}

// thisMachine returns the system access that the PostgreSQL agent needs to work on this node.
func thisMachine() agents.Machine {
	return agents.Machine{Kill: proc.Kill, AsUser: proc.As, IsRoot: os.Geteuid() == 0}
}

// paramsOf returns the named parameters of an agent, with the values that value gives. It leaves out those that are
// "".
func paramsOf(value func(name string) string, names ...string) (params []agents.Param) {
	for _, name := range names {
		if value(name) != "" {
			params = append(params, agents.Param{Name: name, Value: value(name)})
		}
	}
	return params
}

func (d *downtime) ownInstance() string { return resource.InstanceName(d.Clone, d.Node) }

// lookAtRole returns the status of the cluster and of the role. Without an error, the role's Replication is not nil.
func (d *downtime) lookAtRole(ctx context.Context) (*api.Status, *api.Service, error) {
	st, role, err := d.Operator(ctx).ServiceStatus(ctx, d.Role)
	if err == nil && role.Replication == nil {
		err = service.NotARole(st, role)
	}
	return st, role, err
}

// proveRole waits until the role runs and serves, on any node. It stores the result of the operation, which counts as
// a change.
func (d *downtime) proveRole(ctx context.Context) (err error) {
	d.result, err = d.Operator(ctx).ProveRunning(ctx, d.Role, service.AnyNode, service.DidChange)
	return err
}

// stopStep returns the step that stops the role, and then instances, which is the name of one instance or of the whole
// clone. check becomes the Check of the step, and may be nil.
func (d *downtime) stopStep(instances string, check func(context.Context) error) longop.Step {
	return longop.Step{
		Name: "the stop of the database", Check: check, Undo: d.startAgain,
		Do: func(ctx context.Context) error {
			err := d.noteRunning(ctx)
			for _, id := range []string{d.Role, instances} {
				if err == nil {
					_, err = d.Operator(ctx).StopNow(ctx, id)
				}
			}
			return err
		},
	}
}

// noteRunning records what startAgain has to start, unless an earlier leader has.
func (d *downtime) noteRunning(ctx context.Context) error {
	st, role, err := d.lookAtRole(ctx)
	if err != nil || d.Running != nil {
		return err
	}
	d.Owner = role.OwnerName
	for _, c := range st.Instances(d.Clone) {
		if c.Up() {
			d.Running = append(d.Running, c.Name)
		}
	}
	return d.Run.Save(ctx)
}

// startAgain starts what ran before. It accepts no loss, so the cluster promotes only an instance that has all data.
// If the role ran before, only its start decides the result: the database then serves again, and a standby that has
// not started must not fail the undo. The errors of the instances count only as the likely cause of a failure.
func (d *downtime) startAgain(ctx context.Context) error {
	o := d.Operator(ctx)
	st, err := o.Status(ctx)
	if err != nil {
		return err
	}
	for _, id := range d.Running {
		err = errors.Join(err, o.Enable(ctx, id, service.AnyNode))
	}
	if d.Owner == "" {
		return err
	}
	o.Progress("starting " + d.Name() + " again with its old data")
	if n := st.Node(d.Owner); n != nil {
		_ = o.Enable(ctx, d.Role, n.ID) // If the old node refuses, BringUp starts it on another one.
	}
	_, roleErr := o.BringUp(ctx, d.Role)
	if roleErr != nil {
		return fmt.Errorf("start %s with its old data: %w", d.Name(), cmp.Or(err, roleErr))
	}
	return nil
}

// checkPrimary fails if another node has become the primary since the stop: it runs the role now, or it was promoted
// last. former is the primary from before the stop. Promoting this node would lose the commits of that other primary.
func (d *downtime) checkPrimary(ctx context.Context, former string) error {
	_, role, err := d.lookAtRole(ctx)
	if err != nil {
		return err
	}
	if other := rivalOf(role, d.Node, former); other != "" {
		return fmt.Errorf("%s has become the primary of %s in the meantime, and its commits would be lost",
			other, d.Name())
	}
	return nil
}

// rivalOf returns the node other than own that runs the role now, or else the last primary if that is neither own nor
// former. Otherwise it returns "". role comes from lookAtRole, so its Replication is not nil.
func rivalOf(role *api.Service, own, former string) string {
	switch last := role.Replication.Primary; {
	case role.OwnerName != "" && role.OwnerName != own:
		return role.OwnerName
	case last != own && last != former:
		return last
	}
	return ""
}

// promoteOwn starts this node's instance, and makes it the primary whatever the others hold. former is the node that
// was the primary before the stop. It repeats the request while the cluster waits for the instances to say what they
// hold.
func (d *downtime) promoteOwn(ctx context.Context, former string) error {
	o := d.Operator(ctx)
	if err := d.checkPrimary(ctx, former); err != nil {
		return fmt.Errorf("%w; %s", err, giveUp)
	}
	if _, err := o.BringUp(ctx, d.ownInstance()); err != nil {
		return err
	}
	for waited := range o.Poll(ctx) {
		reply, err := o.Promote(ctx, api.Promote{Service: d.Role, Node: d.Node, AcceptLoss: true, By: d.By})
		if err != nil {
			return err
		}
		if reply.Code != api.ResultAgain || waited >= o.Wait {
			return service.PromoteError(reply, d.Name(), d.Node)
		}
	}
	return ctx.Err() // This is not nil: at the time limit, the last round has returned above.
}
