package doctor

import (
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/internal/hypervisor/driver"
)

// driverChecks returns the checks of all kinds of hypervisor.
func driverChecks() (all []driver.Check) {
	for _, d := range hypervisor.All() {
		all = append(all, d.Checks()...)
	}
	return all
}

// driverRows returns a row for each of them. The drivers have judged already.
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
