//go:build linux

// This file compares two configurations, to find the applications that a change hands over to the cluster: new
// services with systemd units, and services that get a new mount, which may hide their present files.

package appdata

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
)

// Mount is a file system with its mount point.
type Mount struct {
	storage.FileSystem
	Dir string `json:"dir"`
	// Replaces is what the running configuration mounts there, or "".
	Replaces string `json:"replaces,omitempty"`
	// Managed says that the running configuration has the device, so that the cluster may mount it at any time.
	Managed bool `json:"managed,omitempty"`
	// Extends says that it is a further directory on a disk that its own service has in the running configuration.
	Extends bool `json:"extends,omitempty"`
	// First is the directory that gets the files at the root of that disk, if they are known to belong to one.
	First string `json:"first,omitempty"`
	// Live says that the node which is asked has the disk mounted.
	Live bool `json:"live,omitempty"`
}

// hasSubdir reports whether the configuration gives the mount a directory of its own on the disk.
func (m Mount) hasSubdir() bool { return m.Params[resource.AttrSubdir] != "" }

// subdir returns the directory that the mount has if its disk is split.
func (m Mount) subdir() string {
	return cmp.Or(m.Params[resource.AttrSubdir], resource.DefaultSubdir(m.Dir))
}

// service is a service of the new configuration.
type service struct {
	// SurveyRequest is what the nodes are asked about the service: its units, its new mounts and the shared folders.
	SurveyRequest
	// id is the full name, such as "service:web", and name is "web".
	id, name string
	isNew    bool
	// addresses are those that move with it.
	addresses []netip.Addr
	// nodes may run it.
	nodes []string
}

// mountsOf returns the file systems of some services.
func mountsOf(services ...*resource.Node) (all []Mount) {
	for _, top := range services {
		var groups []string
		top.All(func(x *resource.Node) {
			if x.Resource.Rule.Type == "lvm" {
				groups = append(groups, x.Get("vg_name"))
			}
		})
		top.All(func(x *resource.Node) {
			f := storage.FileSystem{Type: x.Resource.Rule.Type, Params: map[string]string{}}
			if !x.Traits().FileSystem {
				return
			}
			if x.Traits().SharedDisk {
				f.Groups = groups
			}
			for _, v := range x.Values() {
				f.Params[v.Name] = v.Value
			}
			all = append(all, Mount{FileSystem: f, Dir: path.Clean(x.Get("mountpoint"))})
		})
	}
	return all
}

// distinctDisks returns one mount for each name of a device in a service. Subvolumes may share a device, and are left
// out.
func distinctDisks(top *resource.Node) (disks []Mount) {
	for _, m := range mountsOf(top) {
		seen := slices.ContainsFunc(disks, func(k Mount) bool { return k.Source() == m.Source() })
		if m.Type == "fs" && !seen && !strings.Contains(m.Params["options"], "subvol") {
			disks = append(disks, m)
		}
	}
	return disks
}

// describeService returns a service without its Mounts. claims are those of the whole set: each names systemd
// units that only the cluster may start, and the services that they belong to.
func describeService(set *resource.Set, claims []rivals.Claim, top *resource.Node) service {
	s := service{id: top.ID(), name: top.Resource.Name(), addresses: top.Addresses()}
	for _, c := range claims {
		if slices.Contains(c.Services, s.id) {
			s.Units = append(s.Units, c.Units...)
		}
	}
	for _, m := range mountsOf(set.Tree...) {
		s.Shared = append(s.Shared, m.Dir)
	}
	// The survey reports state outside Shared, because it would not move with the service. Each instance of a clone is
	// meant to have state of its own, so for a clone no folder is reported.
	if top.Instances() != 0 {
		s.Shared = []string{"/"}
	}
	return s
}

// handedOver returns the services that get new mounts, and the new ones with units. The warnings name the mounts that
// a service loses.
func handedOver(old, next *config.Config) (all []service, warnings []string) {
	before, after := old.Set(resource.Builtin()), next.Set(resource.Builtin())
	known, remaining := mountsOf(before.Tree...), mountsOf(after.Tree...)
	const allNodes = ""
	claims := rivals.Claims(after, allNodes)
	for _, top := range after.Tree {
		was, mounts := before.ByID(top.ID()), newMounts(top, known)
		markExtensions(mounts, was)
		known = append(known, mounts...) // Services can share a mount.
		if was != nil {
			warnings = append(warnings, droppedMounts(was, remaining)...)
		}
		if was != nil && mounts == nil {
			continue
		}
		s := describeService(after, claims, top)
		s.isNew, s.Mounts = was == nil, mounts
		if mounts != nil {
			s.Disks = distinctDisks(top)
		}
		for _, n := range next.Nodes {
			if after.Allows(top, n.Name) {
				s.nodes = append(s.nodes, n.Name)
			}
		}
		// An existing application has to start on the node that has its data. A clone has no such node.
		needsPlace := s.Units != nil && top.Instances() == 0
		if mounts != nil || needsPlace {
			all = append(all, s)
		}
	}
	return all, warnings
}

// newMounts returns the mounts of a service that match no known mount in both source and mount point.
func newMounts(top *resource.Node, known []Mount) (added []Mount) {
	for _, m := range mountsOf(top) {
		sameSource := func(k Mount) bool { return k.Source() == m.Source() }
		same := func(k Mount) bool { return k.Dir == m.Dir && sameSource(k) && k.subdir() == m.subdir() }
		if slices.ContainsFunc(known, same) {
			continue
		}
		if i := slices.IndexFunc(known, func(k Mount) bool { return k.Dir == m.Dir }); i >= 0 {
			m.Replaces = known[i].Source()
		}
		m.Managed = resource.TraitsOf(m.Type).SharedDisk && slices.ContainsFunc(known, sameSource)
		added = append(added, m)
	}
	return added
}

// markExtensions sets Extends and First in the new mounts of a service. was is that service before, or nil.
func markExtensions(added []Mount, was *resource.Node) {
	if was == nil {
		return
	}
	for _, old := range mountsOf(was) {
		for i, m := range added {
			if !m.hasSubdir() || m.Source() != old.Source() {
				continue
			}
			added[i].Extends = true
			if !old.hasSubdir() {
				added[i].First = old.subdir()
			}
		}
	}
}

// ExtendsDisk reports whether a change gives a service a further directory on a disk that it has.
func ExtendsDisk(was, now *resource.Node) bool {
	added := newMounts(now, mountsOf(was))
	markExtensions(added, was)
	return slices.ContainsFunc(added, func(m Mount) bool { return m.Extends })
}

// droppedMounts warns of each mount point that a service had, and that is not among the remaining ones.
func droppedMounts(was *resource.Node, remaining []Mount) (warnings []string) {
	for _, m := range mountsOf(was) {
		if !slices.ContainsFunc(remaining, func(k Mount) bool { return k.Dir == m.Dir }) {
			warnings = append(warnings, fmt.Sprintf("the data stays on %s; in %s, %s now sees each node's own files",
				m.Source(), m.Dir, was.Resource.Name()))
		}
	}
	return warnings
}
