package doctor

import (
	"strings"

	"github.com/haobox/haobox/internal/util/severity"
)

// Volume is what the agent says of an lvm resource on this machine.
type Volume struct {
	Resource string
	// Guard is what keeps other nodes from the group. Fault is what is wrong, with the
	// remedy after a semicolon, or "" if nothing is.
	Guard, Fault string
}

// checkVolumes checks the volume groups that move with services.
func checkVolumes(f *Facts, r *report) string {
	var fine []string
	for _, v := range f.Volumes {
		if v.Fault != "" {
			text, fix, _ := strings.Cut(strings.TrimPrefix(v.Fault, "HA LVM:  "), "; ")
			r.add(severity.Problem, v.Resource+": "+text, fix)
		}
		fine = append(fine, v.Resource+" is protected by "+v.Guard)
	}
	return strings.Join(fine, "; ")
}
