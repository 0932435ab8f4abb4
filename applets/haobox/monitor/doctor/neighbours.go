// This file checks two programs of other projects that a cluster may rely on: sbd and corosync's quorum device. With
// sbd, a node is fenced by a message ("poison pill") in its slot on a shared disk, which makes it reset itself.
//
// A check adds its findings to the report, and returns the text of its "ok" line. That text is shown only if the check
// has added no finding, and "" means that the check does not apply. Facts.Status is nil while corosync is not running.

package doctor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// SBD is what this node's sbd does, if a fence method of the node relies on it.
type SBD struct {
	// Fault says why a poison pill might not end this node, or is "".
	Fault string
	// Enabled says that the unit starts with corosync.
	Enabled bool
}

// checkSBD checks that a poison pill ends this node, and the others as far as they report it.
func checkSBD(f *Facts, r *finding.List) string {
	// A node is unguarded if a poison pill might not end it.
	unguarded := slices.DeleteFunc(statuspage.Reported(f.Reports), func(x finding.Finding) bool {
		return x.Kind != statuspage.KindUnguarded
	})
	r.AddAs(finding.Bad, unguarded...)
	switch s := f.SBD; {
	case s == nil: // No fence method of this node uses sbd.
		return ""
	case !s.Enabled:
		r.AddSafe(finding.Bad, "sbd does not start with corosync, so this node gets no services after a boot",
			"systemctl enable sbd")
	case s.Fault != "" && f.Status == nil:
		r.Add(finding.Warning, "sbd cannot be checked while corosync is not running", "")
	case s.Fault != "":
		r.AddAs(finding.Bad, statuspage.Unguarded(here, s.Fault))
	}
	return "sbd watches the slot of this node, and has a watchdog"
}

// checkQdevice checks that this node can use the quorum device on the network, and that all members have its votes.
func checkQdevice(f *Facts, r *finding.List) string {
	if f.Conf == nil || f.Conf.Qdevice == nil {
		return ""
	}
	if f.QnetdFault != "" {
		r.Add(finding.Bad, "this node cannot use the quorum device: "+f.QnetdFault, "")
	}
	if f.Status == nil {
		return "corosync-qnetd answers on " + f.Conf.Qdevice.Host
	}
	r.AddAs(finding.Bad, statuspage.Qdevice(api.FromCluster(*f.Status, f.Conf))...)
	return "all members have the votes of " + f.Conf.Qdevice.Host
}
