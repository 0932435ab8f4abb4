// This file warns of an <ocf> resource that starts later than its place in cluster.conf suggests. rgmanager starts the
// children of a service by the "level" of their types: volumes before file systems, and so on. <ocf> has no level, so
// it starts after them, even if its agent provides the volume that they need.

package config

import "github.com/haobox/haobox/internal/config/resource"

// ocfLike has, for the OCF agents that others build on, the resource type whose place in a start they need.
var ocfLike = map[string]string{
	"LVM": "lvm", "LVM-activate": "lvm", "drbd": "lvm", "Raid1": "lvm", "mdraid": "lvm", "iscsi": "lvm",
	"crypt": "lvm", "ZFS": "lvm", "Filesystem": "fs", "IPaddr": "ip", "IPaddr2": "ip", "IPv6addr": "ip",
}

// startLevel returns the level at which a resource starts its children of a type, or 0.
func startLevel(parent *resource.Node, typ string) int {
	if c := parent.Resource.Rule.Child(typ); c != nil {
		return c.Start
	}
	return 0
}

// ocfStartsLast finds an <ocf> that starts after a sibling which probably needs it. It has no level, so it starts
// after all siblings that have one.
func (p *pitfallFinder) ocfStartsLast(warn warnFunc) {
	for _, top := range p.set.Tree {
		top.All(func(parent *resource.Node) {
			for _, n := range parent.Children {
				if early := overtaker(parent, n); early != nil {
					warn(n.Elem, "", "ocf %s starts after %s %s and stops before it, whatever their order in the "+
						"file; nest what needs it inside the <ocf> element", clip(n.Resource.Value("name")),
						early.Resource.Rule.Type, clip(early.Resource.Name()))
				}
			}
		})
	}
}

// overtaker returns a sibling that starts before n although it should not, if n is an <ocf>.
// For an agent that ocfLike lacks, that is a script further down in the file.
func overtaker(parent, n *resource.Node) *resource.Node {
	r := n.Resource
	if r.Rule.Type != "ocf" || startLevel(parent, "ocf") > 0 {
		return nil
	}
	agent, _ := resource.ParseOCFAgent(r.Value("agent")) // ocfParameters reports a bad one
	like := ocfLike[agent.Type]
	for _, sibling := range parent.Children {
		if overtakes(parent, n, sibling, like) {
			return sibling
		}
	}
	return nil
}

// overtakes reports whether a sibling starts before the <ocf> n although it probably needs n. like is the type that
// n's agent resembles, or "".
func overtakes(parent, n, sibling *resource.Node, like string) bool {
	typ := sibling.Resource.Rule.Type
	level := startLevel(parent, typ)
	laterInFile := sibling.Elem.Offset() > n.Elem.Offset()
	switch {
	case level == 0: // It starts in the order of the file, as n does.
		return false
	case typ == "promote" || typ == "ip": // These need nothing of a sibling.
		return false
	case typ == "script":
		return laterInFile || like != ""
	case sibling.Traits().SharedDisk || sibling.Traits().FileSystem:
		mayMountInside := like == "fs" && typ != "lvm"
		mayBuildOn := like == "lvm" || mayMountInside
		return laterInFile && mayBuildOn
	}
	return like != "" && level > startLevel(parent, like)
}
