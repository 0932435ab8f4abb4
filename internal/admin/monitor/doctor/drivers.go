package doctor

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/internal/hypervisor/driver"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/severity"
	"github.com/haobox/haobox/platform"
)

// driverChecks returns the checks of all kinds of hypervisor.
func driverChecks() (all []driver.Check) {
	all = []driver.Check{{Name: "machine", Run: examineMachine}}
	for _, d := range hypervisor.All() {
		all = append(all, d.Checks()...)
	}
	return append(all, driver.Check{Name: "tls", Run: examineCertificates})
}

// examineMachine checks that this machine is the one that the other nodes would switch off.
func examineMachine(ctx context.Context, env platform.Env, n driver.Node) (f driver.Findings, _ error) {
	if n.Conf == nil || n.Conf.Node(n.Name).Devices() == nil {
		return nil, nil
	}
	// The check "fencing" reports a hypervisor that does not answer.
	v, _ := hypervisor.Drivers().CheckMachine(ctx, env, n.Conf, n.Name)
	text := "this machine does not report which guest or partition it is"
	if name := cmp.Or(v.Machine.Guest, v.Machine.Name()); name != "" {
		text = "this machine is " + name
	}
	if v.Unchecked != nil {
		text += "; unchecked: " + strings.Join(v.Unchecked, ", and ")
	}
	switch {
	case v.Err() != nil:
		f.Add(severity.Problem, v.Fault, v.Remedy)
	case v.Pending:
		f.Add(severity.Warning, text, "make the SMAPI server of this guest's z/VM system reachable")
	default:
		f.Add(severity.OK, text, "")
	}
	return f, nil
}

// examineCertificates checks the certificates that the fence devices need.
func examineCertificates(ctx context.Context, env platform.Env, n driver.Node) (f driver.Findings, _ error) {
	if n.Conf == nil {
		return nil, nil
	}
	var ends []time.Time
	all := hypervisor.Drivers().Inspect(ctx, env, n.Conf, "")
	for _, c := range all {
		if !c.Expires.IsZero() { // The check "fencing" reports a server that was not reached.
			ends = append(ends, c.Expires)
		}
	}
	for _, x := range selfcheck.Certificates(env.Clock.Now(), all) {
		verdict := severity.Problem
		if x.Kind == statuspage.KindCertificateExpires {
			verdict = severity.Warning
		}
		f.Add(verdict, x.Text, x.Remedy)
	}
	if f == nil && ends != nil {
		first := slices.MinFunc(ends, time.Time.Compare)
		f.Add(severity.OK,
			"the certificates that fencing needs are valid until "+first.UTC().Format(time.DateOnly), "")
	}
	return f, nil
}

// driverRows returns a check for each of driverChecks. Those have judged their findings while the facts were gathered,
// so the check only copies them into the report.
func driverRows() (rows []check) {
	for _, c := range driverChecks() {
		rows = append(rows, check{c.Name, func(f *Facts, r *report) string {
			for _, x := range f.FromDrivers[c.Name] {
				r.all = append(r.all,
					Finding{Verdict: x.Verdict, Check: c.Name, Text: x.Text, Fix: x.Fix, Safe: x.Safe})
			}
			return ""
		}})
	}
	return rows
}
