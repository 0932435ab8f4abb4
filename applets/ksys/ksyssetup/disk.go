// This file finds the repository disks. AIX numbers disks on each node, so hdisk5
// may be another disk on the next one. Only the physical volume id (PVID) is
// the same everywhere, and only that is given to clmgr.

package ksyssetup

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/ksys"
)

// repositoryGroup is the volume group of a disk that is the repository of a cluster.
const repositoryGroup = "caavg_private"

// isPVID reports whether a disk is named by its PVID: 16 hexadecimal digits.
func isPVID(disk string) bool { return len(disk) == 16 && strings.Trim(disk, "0123456789abcdef") == "" }

// diskOf returns the option that names the repository disk of a node. A linked cluster (type "dr") has one for each
// site, and any other cluster only one. Nodes that share a disk get the same pointer.
func (o *Options) diskOf(node string) *string {
	switch {
	case o.Type != "dr":
		return &o.Disk
	case slices.ContainsFunc(o.Site2.Nodes, func(n string) bool { return ksys.SameHost(n, node) }):
		return &o.Site2.Disk
	}
	return &o.Site1.Disk
}

// resolveDisk looks for a node's repository disk with the given lspv command, and returns what is wrong with it, or
// "". It replaces the disk's name in the options by its PVID, so the first node that is asked gives a name its
// meaning. If the disk is a repository already, it notes that in r.diskTaken for checkRepositories.
func (r *creator) resolveDisk(node string, argv ...string) string {
	disk := r.o.diskOf(node)
	ran := r.exec(queryLimit, argv...)
	if !ran.OK() {
		return fmt.Sprintf("disks of %s cannot be listed", node)
	}
	for _, v := range ksys.ParseVolumes(ran.Stdout) {
		switch {
		case v.Name != *disk && v.PVID != *disk:
			continue
		case !isPVID(v.PVID):
			return fmt.Sprintf("disk %s of %s has no physical volume id; chdev -l %[1]s -a pv=yes gives it one",
				v.Name, node)
		case v.Group == repositoryGroup:
			r.diskTaken = fmt.Sprintf("disk %s of %s is the repository of another cluster; choose a free one",
				v.Name, node)
		case v.Group != "None": // That is how lspv shows a disk that is in no volume group.
			return fmt.Sprintf("disk %s of %s is not free: it is in volume group %s", v.Name, node, v.Group)
		}
		*disk = v.PVID
		return ""
	}
	return fmt.Sprintf("%s has no disk %s", node, *disk)
}

// checkRepositories is the last look at the disks before PowerHA's clmgr gets them, and returns an exit status. A
// disk may be a repository already only if the cluster exists. A disk that still has a name instead of a PVID could
// not be resolved. That is an error, except in a dry run, which prints the missing step once for each disk.
func (r *creator) checkRepositories() int {
	if r.diskTaken != "" && !r.exists {
		r.printStderr(r.diskTaken)
		return ExitExisting
	}
	var seen []*string
	for _, node := range r.o.allNodes() {
		disk := r.o.diskOf(node)
		if isPVID(*disk) || slices.Contains(seen, disk) {
			continue
		}
		seen = append(seen, disk)
		if disk == r.o.diskOf(r.o.LocalNode) {
			node = "this node"
		}
		if !r.o.DryRun {
			r.printStderr(fmt.Sprintf("cannot find out which disk %s is on %s; "+
				"give its PVID instead, which lspv prints there", *disk, node))
			return ExitInvalid
		}
		r.print("+ look up the PVID of " + *disk + " on " + node + ", and use it in place of the name\n")
	}
	return ExitOK
}
