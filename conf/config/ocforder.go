// This file warns of an <ocf> resource that starts later than its place in cluster.conf suggests. rgmanager starts the
// children of a service by the "level" of their types: volumes before file systems, and so on. <ocf> has no level, so
// it starts after them, even if its agent provides the volume that they need.

package config

import "github.com/haobox/haobox/conf/resource"

// ocfLike maps the OCF agents that provide a volume, a file system or an address to the built-in type that does the
// same. They would have to start at the level of that type.
var ocfLike = map[string]string{
	"LVM": "lvm", "LVM-activate": "lvm", "drbd": "lvm", "Raid1": "lvm", "mdraid": "lvm", "iscsi": "lvm",
	"crypt": "lvm", "ZFS": "lvm", "Filesystem": "fs", "IPaddr": "ip", "IPaddr2": "ip", "IPv6addr": "ip",
}

// startLevel returns the level at which a resource starts its children of a type, or 0 if the type has none. Lower
// levels start first.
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

// overtaker returns a sibling that starts before n although it probably needs n. It returns nil if there is none, or
// if n is not an <ocf> without a level.
func overtaker(parent, n *resource.Node) *resource.Node {
	r := n.Resource
	if r.Rule.Type != "ocf" || startLevel(parent, "ocf") > 0 {
		return nil
	}
	agent, _ := resource.ParseOCFAgent(r.Value("agent")) // Another check reports a bad name.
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
	case typ == "script": // A script may need anything, so it counts even if the agent is unknown.
		return laterInFile || like != ""
	case sibling.Traits().SharedDisk || sibling.Traits().FileSystem:
		// Storage can lie on a volume, and a file system can be mounted inside another. Only the order in the file
		// shows whether that is meant.
		mayMountInside := like == "fs" && typ != "lvm"
		mayBuildOn := like == "lvm" || mayMountInside
		return laterInFile && mayBuildOn
	}
	// Any other sibling would have started after n if n had been of the built-in type.
	return like != "" && level > startLevel(parent, like)
}
