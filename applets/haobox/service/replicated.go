// This file reads the status of a replicated database, and waits for its instances. Such a database is two services.
// The clone runs a server on each node, and the role promotes one of them to the primary.

package service

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// firstCheckWait is how long a started instance may go without a report of its server, before it counts as one whose
// server does not run. Our choice: more than the interval of its checks.
const firstCheckWait = 15 * time.Second

// primaryService returns the service that promotes the synchronous instances of a clone, or nil.
func primaryService(st *api.Status, id string) *api.Service {
	for i, s := range st.Services {
		synchronous := s.Replication != nil && s.Replication.Synchronous
		if synchronous && slices.Contains(s.Replication.Instances, id) {
			return &st.Services[i]
		}
	}
	return nil
}

// Streams reports whether the standby on a node receives the data of the primary. role must have a Replication.
func Streams(role *api.Service, node string) bool {
	return slices.ContainsFunc(role.Replication.Followers, func(f resource.Follower) bool { return f.Node == node })
}

// CheckOf returns what the last check of a started instance has seen.
func CheckOf(st *api.Status, c *api.Service) resource.Health {
	if role := primaryService(st, c.InstanceOf); role != nil && c.Up() {
		return role.Replication.On(c.InstanceOn).Health
	}
	return resource.Health{}
}

// ProblemOf returns the first problem of a kind, or the zero value.
func ProblemOf(h resource.Health, kind string) resource.Problem {
	if i := slices.IndexFunc(h.Problems, func(p resource.Problem) bool { return p.Kind == kind }); i >= 0 {
		return h.Problems[i]
	}
	return resource.Problem{}
}

// AwaitChecks waits until the last check of each instance with a running server is good. what completes the error of a
// timeout, as in "has not applied the change on all nodes".
func (o Operator) AwaitChecks(
	ctx context.Context, id, what string, good func(resource.Health) bool,
) (*api.Status, error) {
	began := o.Clock.Now()
	isPending := func(st *api.Status, instance *api.Service) bool {
		health := CheckOf(st, instance)
		if health.Digests != nil { // Only the check of a running server reports digests.
			return !good(health)
		}
		// Give a server time for its first check, but not so long that a short --wait would run out.
		return instance.State.Running() && o.Clock.Now().Sub(began) < min(firstCheckWait, o.Wait/2)
	}
	return o.awaitStatus(ctx, id, what, func(st *api.Status) bool {
		for _, instance := range st.Instances(id) {
			if isPending(st, &instance) {
				return false
			}
		}
		return true
	})
}

// awaitStatus waits until done accepts the state of the cluster. If the time runs out, the error names the service id,
// followed by what.
func (o Operator) awaitStatus(ctx context.Context, id, what string, done func(*api.Status) bool) (*api.Status, error) {
	for range o.Poll(ctx) {
		st, err := o.Status(ctx)
		if err != nil || done(st) {
			return st, err
		}
	}
	return nil, o.GaveUp(ctx, id, what)
}

// AddReplicated adds a clone that runs server on each node, and the role name, which promotes it and has the resources
// of the Spec. If another resource has the name of server, that gets a number.
func (s *Spec) AddReplicated(doc *xmldoc.Document, name, cloneName string, server *xmldoc.Element) error {
	// Only the role needs hardrecovery. An instance that is not promoted holds up no failover if it cannot stop.
	rm := doc.Root.Ensure("rm")
	clone := Definition{doc, rm.Append(xmldoc.NewElement("service", "name", cloneName, "copies", "all"))}
	server.SetAttr("name", clone.freeName(server.Name, server.Get("name")))
	clone.elem.Append(server)

	role := s.create(doc, name)
	role.elem.SetAttr(resource.AttrRecovery, string(resource.RecoverRelocate))
	if err := s.edit(role); err != nil {
		return err
	}
	// The resources of the role move into <promote>, so that they start only after the promotion.
	promote := xmldoc.NewElement("promote", "service", clone.Name())
	below := role.elem.Elements()
	role.elem.Append(promote)
	for _, e := range below {
		if resource.IsSetting(e.Name) {
			continue
		}
		role.elem.Remove(e)
		e.SetAttr("__independent_subtree", "1") // Its restart needs no new promotion.
		promote.Append(e)
	}
	if domain := role.domain(); domain != nil && domain.Restricted {
		clone.elem.SetAttr(resource.AttrDomain, domain.Name)
	}
	return nil
}
