package executor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// This file gives access to what the nodes report about the disks that they have mounted. Only the report of the node
// that runs a service counts.

// OwnedDisk is the size that the owner of a service sees for the disk at one of its mount points.
type OwnedDisk struct {
	Service, Dir, Node string
	// DeviceSize is in bytes.
	DeviceSize uint64
}

// DiskView is what a node needs to know of the cluster to check its disks.
type DiskView struct {
	// Here names the services that are started on this node.
	Here []string
	// Elsewhere has the disks of those that are started on other nodes.
	Elsewhere []OwnedDisk
}

// Equal reports whether two views lead to the same check.
func (v DiskView) Equal(w DiskView) bool {
	return slices.Equal(v.Here, w.Here) && slices.Equal(v.Elsewhere, w.Elsewhere)
}

// DiskView returns the view for some services.
func (rr *reporter) DiskView(services []string) (v DiskView) {
	for _, name := range services {
		r := rr.st.Records[name]
		if rr.readiness.runsHere(r) {
			v.Here = append(v.Here, name)
			continue
		}
		if r == nil || r.State != api.ServiceStarted || !rr.st.Node(r.Owner).Alive() {
			continue
		}
		owner := rr.st.Node(r.Owner)
		for _, d := range owner.Readiness.DisksOf(name) {
			v.Elsewhere = append(v.Elsewhere,
				OwnedDisk{Service: name, Dir: d.Dir, Node: owner.Name, DeviceSize: d.DeviceSize})
		}
	}
	return v
}

// disksOf returns api.Service.Disks.
func (rr *reporter) disksOf(shown *api.Service) []api.ServiceDisk {
	owner := rr.st.Node(shown.Owner)
	if !owner.Alive() || !shown.State.Running() {
		return nil
	}
	return slices.Clone(owner.Readiness.DisksOf(shown.ConfiguredName()))
}
