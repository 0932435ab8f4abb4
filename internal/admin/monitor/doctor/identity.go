package doctor

import (
	"fmt"

	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/util/severity"
)

// otherCluster reports where corosync and cluster.conf disagree. It returns true if corosync's
// members and quorum are not those of this cluster.
func otherCluster(f *Facts, r *report) bool {
	switch m := f.Match; {
	case f.StaysOut != nil:
		r.add(severity.Problem, f.StaysOut.Problem(), f.StaysOut.Remedy)
		return true
	case m.Sample:
		r.add(severity.Warning, "this node is not in a cluster yet: corosync is running its package's sample cluster",
			corosyncconf.ReplaceSample)
	case len(m.Differences) == 0:
		return false
	case m.Connect() == nil:
		r.add(severity.Problem,
			fmt.Sprintf("corosync and cluster.conf differ, which is expected only during a change: %v", m),
			`finish the change: correct cluster.conf, raise its config_version, and run "cman_tool version -r"`)
	case f.Status == nil:
		r.add(severity.Problem,
			fmt.Sprintf("%s does not match cluster.conf, so no daemon will start: %v", corosyncconf.Path, m),
			corosyncconf.ReplaceOther)
	default:
		r.add(severity.Problem, fmt.Sprintf("%v, so no daemon starts: %v", corosyncconf.ErrOtherCluster, m),
			corosyncconf.ReplaceOther)
	}
	return f.Match.Connect() != nil
}
