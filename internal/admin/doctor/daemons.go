package doctor

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/hypervisor/driver"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/severity"
)

// here is the name of this node in the texts of package selfcheck.
const here = "this node"

// problems adds what the checks of "haobox status" have found.
func (r *report) problems(v severity.Level, all []api.Problem) {
	for _, x := range all {
		r.add(v, x.Text, x.Remedy)
	}
}

// checkDaemons checks what the nodes report on themselves (docs/adr/0064), and adds all else for which
// "haobox status" is red. It leaves out what other checks find for themselves: those also work before the cluster
// runs.
func checkDaemons(f *Facts, r *report) string {
	r.problems(severity.Warning, selfcheck.Replaced(here, f.Replaced))
	for _, fault := range f.Unreachable {
		r.add(severity.Warning, fault,
			"fix that before you change the cluster; fencing and failover do not need it")
	}
	self := ""
	if i := slices.IndexFunc(f.Reports,
		func(x api.NodeReport) bool { return f.Status != nil && x.ID == f.Status.Local }); i >= 0 {
		self = f.Reports[i].Node
	}
	r.problems(severity.Warning, slices.DeleteFunc(health.Reported(f.Reports), func(x api.Problem) bool {
		switch x.Kind {
		case health.KindConfigNotInForce, health.KindAlertMissing, health.KindSecretMissing,
			health.KindProgramReplaced:
			return x.Object == self
		case health.KindRival, health.KindUnguarded:
			return true
		case health.KindNoSecretKey:
			return !f.Options.HaveKey
		case health.KindCertificateExpires, health.KindCertificateInvalid:
			return slices.ContainsFunc(f.FromDrivers["tls"],
				func(o driver.Finding) bool { return o.Text == x.Text })
		case health.KindSSIMemberAway:
			return slices.ContainsFunc(f.FromDrivers["ssi"],
				func(x driver.Finding) bool { return x.Verdict != severity.OK })
		}
		return false
	}))
	for _, x := range f.Problems {
		verdict := severity.Warning
		if x.Kind == health.KindNotReady && x.Object == self {
			verdict = severity.Problem
		}
		if (x.Level == api.LevelBad || health.WarnsOfLoss(x.Kind)) && !f.foundElsewhere(x) {
			r.add(verdict, x.Text, x.Remedy)
		}
	}
	if len(f.Reports) == 0 {
		return ""
	}
	return "the reports of " + phrase.Count(len(f.Reports), "node") + " show no other problems"
}

// foundElsewhere reports whether a problem of "haobox status" comes from a report, or is a finding of another check.
func (f *Facts) foundElsewhere(x api.Problem) bool {
	found := health.Reported(f.Reports)
	if f.Status != nil {
		found = append(found, health.Sketch(api.FromCluster(*f.Status, nil)).Problems...)
	}
	for _, m := range f.Fencing {
		if m.Failed {
			found = append(found, api.Problem{Kind: health.KindFencingBroken, Object: m.Node})
		}
	}
	return slices.ContainsFunc(found, func(o api.Problem) bool { return o.Kind == x.Kind && o.Object == x.Object })
}
