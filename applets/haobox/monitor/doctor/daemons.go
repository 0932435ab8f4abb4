package doctor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/severity"
)

// here is the name of this node in the texts of package selfcheck.
const here = "this node"

// problems adds problems in the form that "haobox status" uses, all with the verdict v.
func (r *report) problems(v severity.Level, all []api.Problem) {
	for _, x := range all {
		r.add(v, x.Text, x.Remedy)
	}
}

// checkDaemons warns of daemons on this machine whose program was replaced after their start, and of members whose
// node API does not answer. It returns the text of its "ok" line, which is "" because it has none.
func checkDaemons(f *Facts, r *report) string {
	// If "haobox status" reports replaced programs, withProblems adds that, and it must not appear twice.
	if !slices.ContainsFunc(f.Problems, func(x api.Problem) bool { return x.Kind == statuspage.KindProgramReplaced }) {
		r.problems(severity.Warning, selfcheck.Replaced(here, f.Replaced))
	}
	for _, fault := range f.Unreachable {
		r.add(severity.Warning, fault,
			"fix that before you change the cluster; fencing and failover do not need it")
	}
	return ""
}

// ownChecks names, for a kind of problem of "haobox status", the doctor's check that finds it too, in more detail.
var ownChecks = map[api.ProblemKind]string{
	statuspage.KindConfigNotInForce: "config",
	statuspage.KindConfigsDiffer:    "members",
	statuspage.KindNoSecretKey:      "corosync",
	statuspage.KindFencingBroken:    "fencing",
	statuspage.KindUnguarded:        "sbd",
	statuspage.KindRival:            "resources",
	statuspage.KindQdeviceNotVoting: "qdevice",
	statuspage.KindSSIMemberAway:    "ssi",
}

// withProblems adds the problems of "haobox status" to the findings of the checks, so that both commands agree. A
// problem that a check has found too keeps that check's line, at the worse of the two verdicts.
func withProblems(all []Finding, f *Facts) []Finding {
	r := report{check: "status"}
	for _, x := range f.Problems {
		verdict := severity.Warning
		if statuspage.Fails(x) {
			verdict = severity.Problem
		}
		// A check may have found the problem in the same words (same), or in its own words (told).
		same := slices.IndexFunc(all, func(o Finding) bool { return o.Text == x.Text })
		told := slices.ContainsFunc(all, func(o Finding) bool {
			return o.Check == ownChecks[x.Kind] && o.Verdict == verdict && strings.Contains(o.Text, x.Object)
		})
		reported := same >= 0 || told
		switch {
		// A warning from the check is raised to a problem. Otherwise a line that is there already stays as it is.
		case same >= 0 && verdict == severity.Problem:
			all[same].Verdict, all[same].Fix = verdict, cmp.Or(all[same].Fix, x.Remedy)
		case !reported && x.Level != api.LevelGood:
			r.add(verdict, x.Text, x.Remedy)
		}
	}
	// Without any report from a node, the lack of problems proves nothing.
	if len(f.Problems) == 0 && len(f.Reports) > 0 {
		r.add(severity.OK, `"haobox status" shows no problems`, "")
	}
	return append(r.all, all...)
}
