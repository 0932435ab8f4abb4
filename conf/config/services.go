// This file decides what a fault in cluster.conf costs. A fault that affects membership, quorum or fencing keeps the
// daemons from starting. A fault in a service leaves out only that service.

package config

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// nonFatalSections are the elements below <cluster> whose faults leave membership, quorum
// and fencing alone.
var nonFatalSections = []string{"rm", "logging", "dlm", "gfs_controld", "group", "clvmd", "uidgid", "fence_xvmd"}

// FirstFatal returns the first finding that must keep daemons from starting, or nil.
// Such findings affect membership, quorum or fencing. An error in a service affects
// only that service; see Config.Services.
func (r *Report) FirstFatal() *Issue { return r.firstFatal }

// firstFatal finds the issue that Report.FirstFatal returns.
func (v *validator) firstFatal() *Issue {
	at := slices.IndexFunc(v.issues, Issue.isFatal)
	if at < 0 {
		return nil
	}
	i := v.issues[at]
	i.place(xmldoc.Paths{}) // This fills in its XPath and its line.
	return &i
}

// isFatal reports whether the issue must keep daemons from starting. The capacity of a node and its <attribute>
// elements only influence where services are placed, so their faults are not fatal although they are below
// <clusternodes>.
func (i Issue) isFatal() bool {
	isCapacity := i.elem.Name == "clusternode" && i.attr == "capacity"
	onlyPlacement := i.elem.Name == "attribute" || isCapacity
	harmless := onlyPlacement || i.WrongMachine || slices.Contains(nonFatalSections, i.Section())
	return i.Level == finding.Bad && !harmless
}

// Joinable reports whether a node may join the cluster with this file.
func (r *Report) Joinable() bool { return r.FirstFatal() == nil }

// Section returns the name of the root's child that has the issue, such as "rm", or that of the root.
func (i Issue) Section() string {
	e := i.elem
	for e.Parent != nil && e.Parent.Parent != nil {
		e = e.Parent
	}
	return e.Name
}

// LeftOut is a service or a virtual machine that does not run because of a
// fault in the file.
type LeftOut struct {
	ID  string // "service:web"
	Why Issue
}

// Services loads the resources as Set does, but leaves out the services and virtual machines that have a fault, and
// lists those. A service without one of its parts is worse than none, and the others must not suffer. Unlike Set, it
// does not modify rules.
func (c *Config) Services(rules resource.Rules) (*resource.Set, []LeftOut) {
	if len(check(c.Doc, Options{Rules: rules}).faulty()) == 0 {
		return c.Set(rules.Clone()), nil
	}
	var out []LeftOut
	// Removing a shared resource makes the services that refer to it faulty, so the check is repeated. Each round
	// removes at least one element.
	doc := c.Doc.Clone()
	for {
		cut := check(doc, Options{Rules: rules}).faulty()
		if len(cut) == 0 {
			return resource.Load(rules.Clone(), doc.Root), out
		}
		// Faulty shared resources are removed first. A resource that cannot be loaded keeps the later ones of its type
		// from being loaded, and the services that use those have no fault of their own.
		shared := func(f fault) bool { return f.elem.Parent.Name == "resources" }
		if slices.ContainsFunc(cut, shared) {
			cut = slices.DeleteFunc(cut, func(f fault) bool { return !shared(f) })
		}
		paths := xmldoc.Paths{}
		for _, f := range cut {
			if !shared(f) {
				f.why.place(paths)
				out = append(out, LeftOut{f.elem.Name + ":" + f.elem.Get("name"), f.why})
			}
		}
		for _, f := range cut {
			f.elem.Parent.Remove(f.elem)
		}
	}
}

// fault is an element to leave out: a service, a virtual machine or a shared
// resource.
type fault struct {
	elem *xmldoc.Element
	why  Issue
}

// faulty returns the elements that must be left out for the faults below <rm>, each once. An issue that is marked as
// ignored, such as an unknown attribute, leaves its service running, as in the original rgmanager. A faulty health
// check must not stop its service either.
func (v *validator) faulty() (out []fault) {
	listed := map[*xmldoc.Element]bool{}
	for _, i := range v.issues {
		runsAnyway := i.Level == finding.Warning || i.ignored || i.elem.Name == resource.HealthCheckElement
		if runsAnyway {
			continue
		}
		// Climb to the service or shared resource that contains the fault.
		e := i.elem
		for e.Parent != nil && !slices.Contains([]string{"rm", "resources"}, e.Parent.Name) {
			e = e.Parent
		}
		if e.Parent == nil {
			continue // It is outside of <rm>.
		}
		// An element with a name counts as a service whose type is misspelt, so that somebody hears of it.
		if e.Parent.Name == "rm" && v.opt.Rules.Find(e.Name) == nil && !e.Has("name") {
			continue // e is not a resource type, so the fault is in a failover domain or an event.
		}
		if !listed[e] {
			listed[e] = true
			out = append(out, fault{e, i})
		}
	}
	return out
}

// FullName turns "web" into "service:web", or into "vm:web" if only a virtual machine has that name. has reports
// whether a full name exists. A name that is empty or already has a type is returned as it is. A colon ends a type,
// unless it is part of the name of a service.
func FullName(name string, has func(fullName string) bool) string {
	switch {
	case name == "", strings.HasPrefix(name, "service:"), strings.HasPrefix(name, "vm:"):
		return name
	case strings.Contains(name, ":") && (has(name) || !has("service:"+name) && !has("vm:"+name)):
		return name
	case !has("service:"+name) && has("vm:"+name):
		return "vm:" + name
	}
	return "service:" + name
}
