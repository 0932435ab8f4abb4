package doctor

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/util/finding"
)

// checkDisasters says whether the cluster survives the loss of each site, host and link. For a running cluster it
// takes the answers of "haobox status" (Facts.Promises). For a stopped one it computes them from cluster.conf.
//
// A loss that the cluster does not survive is a warning only if the nodes are spread over several places
// (Conf.Spread). If all nodes are at one place, nobody expects the cluster to survive its loss, so that is only a note
// in the returned text.
func checkDisasters(f *Facts, r *finding.List) string {
	if f.Conf == nil {
		return ""
	}
	// The loss of a single node is not a disaster.
	answers := slices.DeleteFunc(slices.Clone(f.Promises), func(a whatif.Answer) bool {
		return a.Event.Kind == whatif.NodeLoss
	})
	if f.Promises == nil {
		schedule := state.Imagine(f.Conf, f.Conf.Outline()) // It simulates where rgmanager would put the services.
		answers = whatif.Cluster{Layout: f.Conf.Layout(), Schedule: schedule}.AskDisasters()
	}
	// Leave out the losses that cluster.conf alone shows to be fatal: the check "config" already warns of those.
	inFile := f.Conf.Disasters()
	alreadyWarned := func(a whatif.Answer) bool {
		for _, known := range inFile {
			if known.Subject == a.Subject && !known.Survives && f.Conf.Spread(known) {
				return true
			}
		}
		return false
	}
	var notes []string
	for _, a := range whatif.Merge(slices.DeleteFunc(answers, alreadyWarned)) {
		if a.Survives || !f.Conf.Spread(a) {
			notes = append(notes, "the cluster "+a.Clause())
		} else {
			r.Add(finding.Warning, "the cluster "+a.Clause(), "")
		}
	}
	return strings.Join(notes, "; ")
}
