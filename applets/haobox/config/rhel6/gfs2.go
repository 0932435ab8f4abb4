package rhel6

import (
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const gfs2Page = "/usr/share/doc/haobox/guides/storage.md"

// gfs2 adds a row to the migration's report for each GFS2 file system, because RHEL 10 has no GFS2. With
// --without-gfs2, it replaces the file system with XFS on a volume group that moves with its service.
func (g *migration) gfs2(c *config.Config) {
	set := c.Set(g.machine.Rules.Clone())
	for _, r := range set.Resources {
		if r.Rule.Type != "clusterfs" || !slices.Contains([]string{"", "gfs2"}, r.Value("fstype")) {
			continue
		}
		if g.machine.WithoutGFS2 {
			g.toXFS(set, r)
		} else {
			g.addRow(Changed, r.Elem, id(r), "GFS2 needs dlm_controld, and RHEL 10 has neither", "",
				"systemctl enable haobox-gfs2; or move to XFS with --without-gfs2, see "+gfs2Page)
		}
	}
}

// mapperName matches /dev/mapper/GROUP-VOLUME, and captures GROUP. A hyphen within either name is doubled there.
var mapperName = regexp.MustCompile(`^/dev/mapper/((?:[^-/]|--)+)-[^-]`)

// volumeGroup returns the volume group that a resource uses, or "".
func volumeGroup(r *resource.Resource) string {
	device := r.Value("device")
	isPartition := strings.Contains(device, "-part") // /dev/mapper/mpatha-part1 only looks like a logical volume.
	m := mapperName.FindStringSubmatch(device)
	if m != nil && !isPartition {
		return strings.ReplaceAll(m[1], "--", "-")
	}
	// The other name of a logical volume is /dev/GROUP/VOLUME.
	parts := strings.Split(device, "/")
	inDevFolder := len(parts) == 4 && parts[1] == "dev"
	otherFolders := []string{"mapper", "md", "mpath", "block", "cciss"}
	if inDevFolder && !slices.Contains(otherFolders, parts[2]) {
		return parts[2]
	}
	return r.Value("vg_name")
}

// toXFS changes a GFS2 resource into an XFS one, and gives its service the volume group. XFS must be mounted on only
// one node, so that is refused if several services use the volume group.
func (g *migration) toXFS(set *resource.Set, r *resource.Resource) {
	group := volumeGroup(r)
	// uses are the elements that define r in a service, or refer to it. services has an entry for each resource on the
	// volume group, including r, so the same service may be there several times in a row.
	var services, uses []*xmldoc.Element
	hadLVM := false
	for _, top := range set.Tree {
		top.All(func(n *resource.Node) {
			if n.Resource == r {
				uses = append(uses, n.Elem)
			}
			if volumeGroup(n.Resource) == group {
				services = append(services, top.Elem)
				hadLVM = hadLVM || n.Resource.Rule.Type == "lvm"
			}
		})
	}
	refuse := func(why, fix string) {
		g.missing[id(r)] = true // This marks the resource as one that does not work.
		g.addRow(Wrong, r.Elem, id(r), "cannot be converted to XFS: "+why, "", fix)
	}
	switch {
	case len(uses) == 0:
		g.addRow(Changed, r.Elem, id(r), "no service uses it", "", "remove it")
		return
	case group == "":
		refuse("its device is not the path of a logical volume", `write device="/dev/GROUP/VOLUME"`)
		return
	case len(uses) > 1 || len(slices.Compact(services)) > 1:
		refuse("several services use the volume group "+group+", which only one node can have at a time",
			"merge the services, give each its own volume group, or share the files with NFS")
		return
	}
	// Exactly one service is left. It may have got its <lvm> from an earlier call, which set.Tree does not show.
	gotLVM := slices.ContainsFunc(services[0].ChildrenNamed("lvm"), func(e *xmldoc.Element) bool {
		return e.Get("vg_name") == group
	})
	if !hadLVM && !gotLVM {
		services[0].Prepend(xmldoc.NewElement("lvm", "name", group, "vg_name", group))
	}
	uses[0].Rename("fs")
	r.Elem.Rename("fs")
	r.Elem.SetAttr("fstype", "xfs")
	r.Elem.SetAttr("force_unmount", "1")
	corrected := `fs fstype="xfs", with lvm vg_name="` + group + `"`
	if options := r.Elem.Get("options"); r.Elem.RemoveAttr("options") {
		corrected += "; without the mount options " + options
	}
	g.addRow(Changed, r.Elem, id(r), "only the node that runs the service will mount it", corrected,
		"copy the data to XFS before you use the new file, see "+gfs2Page)
}
