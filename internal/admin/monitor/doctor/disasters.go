package doctor

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/config/whatif"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/internal/util/severity"
)

// checkDisasters says whether the cluster survives the loss of each site, host and link: as it is now, or as
// cluster.conf describes it while it is stopped. If all nodes are at one place, that is only a note. What the file
// alone shows to be missing is a warning of the check "config".
func checkDisasters(f *Facts, r *report) string {
	if f.Conf == nil {
		return ""
	}
	answers := slices.DeleteFunc(slices.Clone(f.Promises), func(a whatif.Answer) bool {
		return a.Event.Kind == whatif.NodeLoss
	})
	if f.Promises == nil {
		schedule := state.Imagine(f.Conf, f.Conf.Outline())
		answers = whatif.Cluster{Layout: f.Conf.Layout(), Schedule: schedule}.AskDisasters()
	}
	var notes []string
	inFile := f.Conf.Disasters()
	for _, a := range whatif.Merge(slices.DeleteFunc(answers, func(a whatif.Answer) bool {
		return slices.ContainsFunc(inFile, func(o whatif.Answer) bool {
			return o.Subject == a.Subject && !o.Survives && f.Conf.Spread(o)
		})
	})) {
		if a.Survives || !f.Conf.Spread(a) {
			notes = append(notes, "the cluster "+a.Clause())
		} else {
			r.add(severity.Warning, "the cluster "+a.Clause(), "")
		}
	}
	return strings.Join(notes, "; ")
}
