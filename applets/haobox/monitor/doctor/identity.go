package doctor

import (
	"fmt"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/util/finding"
)

// reportOtherCluster adds a finding if this node must stay out of its cluster, or if corosync and cluster.conf
// disagree. It returns true if the caller must not judge corosync's members and quorum, because they are not those of
// this cluster.
func reportOtherCluster(f *Facts, r *finding.List) bool {
	m := f.Match // It compares corosync with cluster.conf.
	// Connect connects to nothing. It returns why the daemons would refuse this corosync, or nil. They tolerate minor
	// differences once they have accepted it, and never accept the sample cluster.
	usable := m.Connect() == nil
	switch {
	case f.StaysOut != nil:
		r.Add(finding.Bad, f.StaysOut.Problem(), f.StaysOut.Remedy)
		return true
	case m.Sample:
		r.Add(finding.Warning, "this node is not in a cluster yet: corosync is running its package's sample cluster",
			corosyncconf.ReplaceSample)
	case len(m.Differences) == 0:
		return false
	case usable:
		r.Add(finding.Bad,
			fmt.Sprintf("corosync and cluster.conf differ, which is expected only during a change: %v", m),
			`finish the change: correct cluster.conf, raise its config_version, and run "cman_tool version -r"`)
	case f.Status == nil: // corosync is not running, so the differences are those of its file.
		r.Add(finding.Bad,
			fmt.Sprintf("%s does not match cluster.conf, so no daemon will start: %v", corosyncconf.Path, m),
			corosyncconf.ReplaceOther)
	default:
		r.Add(finding.Bad, fmt.Sprintf("%v, so no daemon starts: %v", corosyncconf.ErrOtherCluster, m),
			corosyncconf.ReplaceOther)
	}
	return !usable
}
