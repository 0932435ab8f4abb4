// This file refuses a change that alters a service which the cluster cannot stop and start now, such as a frozen one.
// Such a service is "held". The change would take effect later, when nobody verifies it or rolls it back.
//
// The file also keeps two services from using one disk. A "donor" is a service from which the change takes a disk, and
// a "recipient" is one that gets a disk. The donor must have stopped before the recipient starts.

package confchange

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Service is a service, or an instance of a clone, that may be active on some node.
type Service struct {
	// ID is its full name in cluster.conf.
	ID string
	// Running says that it is started, so that a change of it has to be verified.
	Running bool
	// Hold says why the cluster cannot stop and start it now, and what to do about that. It is "" if the cluster can.
	Hold string
	// StaleDisk says that it still uses a disk which an earlier change has taken from it.
	StaleDisk bool
	// KeepsName says why it cannot be renamed now, and what to do about that. It is "" if it can.
	KeepsName string
}

// ServiceChange is the resources before and after a change.
type ServiceChange struct {
	old, next *resource.Set
	// lasting are the names of the nodes that both files have.
	lasting []string
	// renames are those of the change. next has the old names.
	renames resource.Renames
}

// CompareServices returns what a change does to the services.
func CompareServices(old, next *config.Config, rules resource.Rules) ServiceChange {
	c := ServiceChange{old: old.Set(rules.Clone()), next: UnderOldNames(old, next).Set(rules.Clone())}
	c.renames = Renames(old, next)
	for _, n := range old.Nodes {
		if next.Node(n.Name) != nil {
			c.lasting = append(c.lasting, n.Name)
		}
	}
	resource.Delta(c.old, c.next) // It sets NeedStop in the old trees and NeedStart in the new ones, for alters.
	return c
}

// SameElement reports whether two files say the same in a child of <cluster>.
func SameElement(old, next *config.Config, name string) bool {
	a, b := old.Doc.Root.Child(name), next.Doc.Root.Child(name)
	if a == nil || b == nil {
		return a == b
	}
	return Same(xmldoc.New("", a.Clone()), xmldoc.New("", b.Clone()))
}

// Donors returns the full names of the services that lose a disk while another service gets one. They have to stop
// before the change: each node switches to the new file at its own time, so a recipient could mount the disk while the
// donor still has it. The disks are not compared, because two different names may mean the same disk.
func Donors(old, next *resource.Set) []string {
	recipients := losers(next, old)
	return slices.DeleteFunc(losers(old, next), func(id string) bool { return !hasOther(recipients, id) })
}

// losers returns the services that have a disk in the set from, and lack it in the set to. With the new set as from,
// these are the recipients.
func losers(from, to *resource.Set) (ids []string) {
	trees := treesByID(to)
	for _, top := range from.Tree {
		if config.LosesDisk(top, trees[top.ID()]) {
			ids = append(ids, top.ID())
		}
	}
	return ids
}

func treesByID(set *resource.Set) map[string]*resource.Node {
	trees := make(map[string]*resource.Node, len(set.Tree))
	for _, top := range set.Tree {
		trees[top.ID()] = top
	}
	return trees
}

// hasOther reports whether ids has an element other than id.
func hasOther(ids []string, id string) bool {
	return slices.ContainsFunc(ids, func(other string) bool { return other != id })
}

// Check returns why the change must not be made now, or nil. A forced change need not be verified, so it may take
// effect later for a held service. But no change may take a disk from a service that cannot stop. Errors about disks
// are returned first, because force does not overcome them.
func (c ServiceChange) Check(active []Service, forced bool) error {
	if err := c.checkRenames(active); err != nil {
		return err
	}
	recipients, before, after := losers(c.next, c.old), treesByID(c.old), treesByID(c.next)
	adds := slices.ContainsFunc(c.next.Tree, func(top *resource.Node) bool { return before[top.ID()] == nil })
	var unverifiable error
	for _, s := range active {
		was, now, name := before[s.ID], after[s.ID], strings.TrimPrefix(s.ID, "service:")
		// A service that goes while another one comes may be replaced by it, and would then start again.
		mayBeReplaced := now == nil && adds
		switch {
		case s.StaleDisk && hasOther(recipients, s.ID):
			return fmt.Errorf("%s still uses a disk of an earlier configuration, so no other service can get one: %s",
				name, cmp.Or(s.Hold, "try again when it has applied the last change"))
		case s.Hold == "" || was == nil:
			continue
		case config.LosesDisk(was, now):
			return fmt.Errorf("%s may still be using a disk that the change takes from it: %s", name, s.Hold)
		case forced:
			continue
		case mayBeReplaced, s.Running && c.alters(was, now):
			unverifiable = fmt.Errorf("the change to %s cannot take effect and be verified now: %s, "+
				"or force the change", name, s.Hold)
		}
	}
	return unverifiable
}

// CheckAlone is Check for a daemon that takes the file by itself, and so cannot stop the Donors first.
func (c ServiceChange) CheckAlone(active []Service) error {
	for _, id := range Donors(c.old, c.next) {
		if slices.ContainsFunc(active, func(s Service) bool { return s.ID == id }) {
			return fmt.Errorf(`%s has to stop before another service gets its disk: use "haobox config apply" or `+
				`"cman_tool version -r"`, strings.TrimPrefix(id, "service:"))
		}
	}
	return c.Check(active, false)
}

// alters reports whether a running service could fail or stop because of its new tree, which is nil if it is removed.
func (c ServiceChange) alters(was, now *resource.Node) (altered bool) {
	if now == nil {
		return true
	}
	was.All(func(x *resource.Node) { altered = altered || x.NeedStop })
	now.All(func(x *resource.Node) {
		// NeedStart of the service itself is left out. Unless the old tree has a NeedStop, it only means that the
		// service is reconfigured while it runs.
		if x.NeedStart && x != now {
			altered = true
		}
	})
	switch {
	case altered:
		return true
	case now.HealthCheck().Configured() && now.HealthCheck() != was.HealthCheck():
		return true
	case !reflect.DeepEqual(c.ranking(c.old.DomainOf(was)), c.ranking(c.next.DomainOf(now))):
		return true
	}
	placement := append(resource.ConstraintNames(), resource.AttrDepend, resource.AttrDependMode)
	return slices.ContainsFunc(placement, func(attr string) bool { return was.Get(attr) != now.Get(attr) })
}

// ranking reduces a failover domain to what it says about the nodes that both files have, and replaces the priorities
// with their ranks. Adding or removing a node therefore leaves the result as it is, and is allowed while a service is
// held. d may be nil.
func (c ServiceChange) ranking(d *resource.Domain) (out resource.Domain) {
	if d == nil {
		return out
	}
	out.Restricted, out.NoFailback = d.Restricted, d.NoFailback
	members := slices.DeleteFunc(d.Ranked(), func(n resource.DomainNode) bool {
		return !slices.Contains(c.lasting, n.Name)
	})
	for _, n := range members {
		// The members are sorted by priority, so the rank is the index of the first one with the same priority. In an
		// unordered domain, all have the rank 0.
		rank := slices.IndexFunc(members, func(x resource.DomainNode) bool {
			return !d.Ordered || x.Priority == n.Priority
		})
		out.Nodes = append(out.Nodes, resource.DomainNode{Name: n.Name, Priority: rank})
	}
	slices.SortFunc(out.Nodes, func(a, b resource.DomainNode) int { return cmp.Compare(a.Name, b.Name) })
	return out
}
