// This file has what differs for clones. A clone is a service that runs on several nodes at once, as one "instance" on
// each. A "role" is a service with <promote>: it makes the instance on its node the primary, as for a replicated
// database. An id is the full name of a service, such as "service:db".

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
)

// startInstances starts all instances of a clone, or the one on a node. An instance that runs is not touched.
func (o Operator) startInstances(ctx context.Context, st *api.Status, id, node string) (Result, error) {
	if node != "" {
		if _, err := nodeID(st, node); err != nil {
			return Result{}, err
		}
		return o.Start(ctx, resource.InstanceName(id, node), node)
	}
	if former := st.Service(id); former != nil && former.StopFailed() { // It failed before it became a clone.
		if err := o.clear(ctx, former); err != nil {
			return Result{}, err
		}
	}
	// The loop prepares the instances that need it, and finds out whether any has to start. o.enable then starts all.
	changed := false
	for _, c := range st.Instances(id) {
		var err error
		switch {
		case c.StopFailed():
			err = o.clear(ctx, &c)
		case c.Flags&api.FlagPartial != 0: // It is running without some resources, which "convalesce" starts.
			err = o.request(ctx, api.Request{Service: c.Name, Action: "convalesce"})
		case c.Up(), st.Unneeded(&c): // It is running, or is not meant to.
			continue
		}
		if err != nil {
			return Result{}, err
		}
		changed = true
	}
	if changed {
		o.Progress("starting the instances of " + ShortName(id))
	}
	if err := o.Enable(ctx, id, AnyNode); err != nil {
		return Result{}, err
	}
	return o.ProveRunning(ctx, id, AnyNode, changed)
}

// restartInstances restarts one instance after the other, and the promoted ones last.
func (o Operator) restartInstances(ctx context.Context, st *api.Status, id string) (Result, error) {
	if role := primaryService(st, id); role != nil && role.Up() { // This is a synchronously replicated database.
		if err := o.restartRolling(ctx, id, role.Name); err != nil {
			return Result{}, err
		}
		return o.ProveRunning(ctx, id, AnyNode, DidChange)
	}
	for _, promoted := range []bool{false, true} {
		for _, c := range st.Instances(id) {
			if !c.Up() || (c.Role == api.RolePromoted) != promoted {
				continue
			}
			if _, err := o.restartNow(ctx, c.Name); err != nil {
				return Result{}, err
			}
		}
	}
	return o.ProveRunning(ctx, id, AnyNode, DidChange)
}

// missingInstance returns an error if an instance of a clone should run and does not.
func (o Operator) missingInstance(ctx context.Context, id string) error {
	st, err := o.Status(ctx)
	if err != nil {
		return err
	}
	for _, c := range st.Instances(id) {
		down := c.State == api.ServiceStopped || c.State == api.ServiceDisabled
		hasFailed := down && c.Reason != ""
		if hasFailed && !st.Unneeded(&c) {
			return NotRunning(&c, c.Reason)
		}
	}
	return nil
}

// refuseMove returns an error with advice if s is a clone or an instance, because neither can be moved.
func refuseMove(st *api.Status, s *api.Service) error {
	id := s.ConfiguredName()
	if st.Instances(id) == nil {
		return nil
	}
	for _, role := range st.Services {
		isRole := role.Replication != nil && role.InstanceOf == ""
		if isRole && slices.Contains(role.Replication.Instances, id) {
			return fmt.Errorf(`an instance of %s cannot be moved; for a switchover, run "haobox service move %s"`,
				ShortName(id), shell.Word(ShortName(role.Name)))
		}
	}
	return fmt.Errorf(`an instance of a clone cannot be moved; "haobox service stop %s@NODE" stops one`,
		shell.Word(ShortName(id)))
}

// Promote starts a service with <promote> on a node whose instance is not known to have all data. It first shows what
// is known about the data. If that instance may lack data that is known to exist, the promotion needs in.AcceptLoss
// and the user's confirmation.
func (h Handlers) Promote(ctx context.Context, in Promotion) (Result, error) {
	o, name, node := h.operator(ctx, in.Request), in.Service, in.Node
	if node == "" {
		return Result{}, rpc.Errorf(rpc.Invalid, "name the node that should become the primary")
	}
	st, s, err := o.LookToAct(ctx, name, WithStart)
	if err != nil {
		return Result{}, err
	}
	if st.Instances(s.Name) != nil { // The role is itself a clone, so its instance on that node is meant.
		if c := st.Service(resource.InstanceName(s.Name, node)); c != nil {
			s = c
		}
	}
	name = ShortName(s.Name)
	if s.Replication == nil {
		return Result{}, NotARole(st, s)
	}
	target, err := nodeID(st, node)
	switch {
	case err != nil:
		return Result{}, err
	case s.Owner == target:
		return o.ProveRunning(ctx, s.Name, target, NoChange)
	case s.Owner != 0:
		return Result{}, fmt.Errorf(`%s is %v on %s; for a switchover, run "haobox service move %[5]s %[4]s"`,
			name, s.State, s.OwnerName, node, shell.Word(name))
	}
	for _, line := range KnownData(st, s) {
		o.Progress(line)
	}
	// The first request accepts no loss, so that no alert reports one where no data can be lost.
	request := api.Promote{Service: s.Name, Node: node, By: clusterops.Requester(ctx)}
	a, err := o.Promote(ctx, request)
	mayLoseData := err == nil && a.Code == api.ResultNo
	if mayLoseData && in.AcceptLoss {
		if err := o.Confirm("Warning: " + LossWarning(name, node) + "\nPromote it?"); err != nil {
			return Result{}, err
		}
		request.AcceptLoss = true
		a, err = o.Promote(ctx, request)
	}
	if err == nil {
		err = PromoteError(a, name, node)
	}
	if err != nil {
		return Result{}, err
	}
	return o.ProveRunning(ctx, s.Name, target, DidChange)
}

// Promote sends the request to rgmanager, and waits up to o.Wait for its answer.
func (o Operator) Promote(ctx context.Context, p api.Promote) (api.Answer, error) {
	limited, cancel := context.WithTimeout(ctx, o.Wait)
	defer cancel()
	a, err := api.PromoteNode.Call(limited, o.Daemons().WithLimit(rpc.WaitLimit), p)
	expired := limited.Err() != nil && ctx.Err() == nil
	if err != nil && expired {
		err = o.TimedOut(p.Service, "is not promoted yet")
	}
	return a, err
}

// LossWarning says what a person accepts who forces a promotion.
func LossWarning(service, node string) string {
	return fmt.Sprintf("The instance on %s may lack commits that were acknowledged to clients of %s. "+
		"They are then lost: the other instances follow %[1]s.", node, service)
}

// PromoteError says why rgmanager has not promoted a node, or returns nil.
func PromoteError(a api.Answer, service, node string) error {
	why := cmp.Or(a.Reason, a.Text)
	switch a.Code {
	case api.ResultOK:
		if a.Unsaved != "" {
			return errors.New(a.Unsaved)
		}
		return nil
	case api.ResultNo:
		return fmt.Errorf("%s may lack acknowledged data of %s, so nothing was done; wait for the node that has it, "+
			"or use --accept-loss", node, service)
	case api.ResultDepend:
		why = "its instance there is not started, or a condition or the failover domain rules that node out"
	case api.ResultNoNode:
		why = "that node is offline, on standby, or cannot run services for another reason"
	case api.ResultFencePending:
		why = "it may still be running on a node that is not known to be off"
	case api.ResultAlreadyRunning:
		why = "it is running on another node"
	}
	return fmt.Errorf(`cannot promote %s on %s: %s; see "haobox why %s"`, service, node, why, shell.Word(service))
}

// NotARole returns the error for promoting a service without <promote>. For a clone, it names the role to use instead.
func NotARole(st *api.Status, s *api.Service) error {
	for _, role := range st.Services {
		if role.Replication != nil && slices.Contains(role.Replication.Instances, s.ConfiguredName()) {
			return fmt.Errorf("%s is the clone; name the service that promotes it, %s",
				ShortName(s.ConfiguredName()), ShortName(role.ConfiguredName()))
		}
	}
	return fmt.Errorf(`%s has no <promote>; "haobox service start" starts it`, ShortName(s.Name))
}

// KnownData says in sentences what the cluster knows about the data of a service with <promote>.
func KnownData(st *api.Status, s *api.Service) (lines []string) {
	data := s.Replication
	switch {
	case !data.Synchronous:
		lines = append(lines, "The OCF agent says which instances are eligible.")
	case data.Primary == "":
		lines = append(lines, "No instance has been promoted yet.")
	default:
		lines = append(lines, data.Primary+" was promoted last.")
	}
	for _, name := range data.Instances {
		var states []string
		for _, c := range statuspage.InstancesOf(st, name) {
			states = append(states, c.String())
		}
		lines = append(lines, "Instances of "+ShortName(name)+": "+strings.Join(states, "; ")+".")
	}
	if data.LastKnown != "" {
		lines = append(lines, "The database is known to have reached "+data.LastKnown+".")
	}
	for _, d := range data.Data {
		if d.Holds != "" {
			lines = append(lines, d.Node+" holds "+d.Holds+".")
		}
	}
	lines = append(lines, "Eligible now: "+cmp.Or(strings.Join(data.Eligible, ", "), "no node")+".")
	if s.Wait.Text != "" {
		lines = append(lines, ShortName(s.Name)+": "+s.Wait.Text+".")
	}
	return lines
}

// Promoted returns the clones that this service promotes.
func (d Definition) Promoted() (all []Definition) {
	for _, use := range d.Uses("promote") {
		if other, err := Find(d.doc, nameOf(use)); err == nil && other.elem != d.elem {
			all = append(all, other)
		}
	}
	return all
}

// checkUnused returns an error if this service cannot be removed, because another one refers to it. The services in
// leaving are removed along with it, so their references do not count.
func (d Definition) checkUnused(leaving []Definition) error {
	set := resource.Outline(d.doc.Root)
	for _, other := range Definitions(d.doc) {
		if slices.Contains(leaving, other) {
			continue
		}
		if slices.Contains(other.Promoted(), d) {
			return fmt.Errorf(`%s promotes %s; "haobox service remove %s" removes both`,
				other.Name(), d.Name(), shell.Word(other.Name()))
		}
		switch attr := set.Relations(set.At(other.elem)).Naming(d.ID()); {
		case attr == "depend":
			return fmt.Errorf(`%s depends on %s; remove it first, or run "haobox service set %s --depend ''"`,
				other.Name(), d.Name(), shell.Word(other.Name()))
		case attr != "":
			return fmt.Errorf(`%s refers to %s in %s; remove it first, or run "haobox service set %s %[3]s="`,
				other.Name(), d.Name(), attr, shell.Word(other.Name()))
		}
	}
	return nil
}
