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
		typ := sibling.Resource.Rule.Type
		level, later := startLevel(parent, typ), sibling.Elem.Offset() > n.Elem.Offset()
		mounts := sibling.Traits().SharedDisk || sibling.Traits().FileSystem
		switch {
		case level == 0 || typ == "promote" || typ == "ip": // these need nothing of a sibling
			continue
		case typ == "script" && (later || like != ""),
			mounts && later && (like == "lvm" || like == "fs" && typ != "lvm"),
			!mounts && like != "" && level > startLevel(parent, like):
			return sibling
		}
	}
	return nil
}
