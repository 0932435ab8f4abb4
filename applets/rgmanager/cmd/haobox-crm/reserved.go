//go:build linux

// This file has the attributes that Pacemaker treats as instructions, such as "terminate" and "standby". rgmanager
// does not act on them. If we simply stored one, the agent would see a success although nothing happens. So
// "terminate" really fences the node, and a change of any other is refused.

package haoboxcrm

import (
	"context"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

const (
	// terminate is the node attribute that has a node fenced.
	terminate = "terminate"
	// standby is a node attribute, and maintenanceMode a property, that we can answer from the status.
	standby, maintenanceMode = "standby", "maintenance-mode"
)

// isOrder reports whether an attribute is such an instruction. An attribute without a node belongs to the cluster, and
// is one if it has the name of a cluster property.
func isOrder(a api.Attribute) bool {
	if a.Node == "" {
		return cib.IsProperty(a.Name)
	}
	return slices.Contains([]string{terminate, standby, "maintenance", "shutdown"}, a.Name) ||
		strings.HasPrefix(a.Name, "fail-count-") || strings.HasPrefix(a.Name, "last-failure-")
}

// obey carries out the change of an attribute for which isOrder is true, or refuses it.
func (t command) obey(ctx context.Context, s api.SetAttribute) error {
	asksToFence := cib.IsTrue(s.Value) || cib.Score(s.Value) > 0
	switch {
	case s.Name != terminate:
		return t.refuse(ctx, "%s is an instruction to Pacemaker, which an agent cannot give here", s.Name)
	case s.Delete || !asksToFence:
		return nil // The agent withdraws a request. We fence at once and store nothing, so there is none.
	}
	return t.fence(ctx, s.Node)
}

// fence fences a node, and returns when that is off. Like Pacemaker, it fences nobody without quorum.
func (t command) fence(ctx context.Context, node string) error {
	s, err := t.status(ctx)
	switch {
	case err != nil:
		return err
	case !s.Quorate:
		return t.fail(ctx, "%s is not fenced, because this node has no quorum", node)
	case !s.MaintenanceUntil.IsZero():
		return t.fail(ctx,
			`%s is not fenced, because the cluster is in maintenance mode; "fence_node %[1]s" does it anyway`,
			node)
	}
	t.log(ctx, t.name+": the attribute terminate asks to fence "+node)
	ctx = api.WithRequester(ctx, api.UserOf(t.name, localnode.Person(t.env)))
	r, err := ondemand.RunNode(ctx, t.env, ondemand.NodeRequest{Node: node, Drivers: hypervisor.Drivers()})
	switch {
	case err != nil:
		return t.fail(ctx, "fence %s: %v", node, err)
	case !r.Result.OK:
		return t.fail(ctx, `%s; "fence_node -vv %s" shows why`, r.Summary(), node)
	}
	return nil
}

// fail returns the error for something that was not done, and also writes it to rgmanager's log, because agents
// often discard what a command prints.
func (t command) fail(ctx context.Context, format string, args ...any) error {
	err := cmdline.Fail(t.name+": "+format, args...)
	t.log(ctx, err.Error())
	return err
}

// ofStatus returns maintenance mode and the nodes on standby as attributes, which is how an agent asks for them.
func ofStatus(s *api.Status) (all []api.Attribute) {
	if !s.MaintenanceUntil.IsZero() {
		all = append(all, api.Attribute{Name: maintenanceMode, Value: "true", Lifetime: api.Forever})
	}
	for _, n := range s.Nodes {
		if n.Standby {
			all = append(all, api.Attribute{Node: n.Name, Name: standby, Value: "on", Lifetime: api.Forever})
		}
	}
	return all
}
