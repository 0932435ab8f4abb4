package doctor

import (
	"strings"

	"github.com/haobox/haobox/internal/util/finding"
)

// Volume is what the resource agent lvm reports about one of its resources on this machine.
type Volume struct {
	Resource string
	// Guard names the mechanism that keeps other nodes from activating the volume group. Fault is what is wrong, with
	// the remedy after a semicolon, or "" if nothing is.
	Guard, Fault string
}

// checkVolumes adds a problem to r for each faulty volume group that moves with a service. It returns the text for the
// case that all is well, which the caller shows only if r has stayed empty.
func checkVolumes(f *Facts, r *finding.List) string {
	var fine []string
	for _, v := range f.Volumes {
		if v.Fault != "" {
			// The prefix is that of the agent's error messages, and means nothing to the reader of this report.
			text, fix, _ := strings.Cut(strings.TrimPrefix(v.Fault, "HA LVM:  "), "; ")
			r.Add(finding.Bad, v.Resource+": "+text, fix)
		}
		fine = append(fine, v.Resource+" is protected by "+v.Guard)
	}
	return strings.Join(fine, "; ")
}
