package main

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestVerdicts_Disagreement(t *testing.T) {
	t.Parallel()
	const began = `n1 7 {"kind":"problem-began","problem":{"kind":"node-not-ready","object":"n2"}}` + "\n"
	red := func(v *verdicts) {
		v.page.Level, v.statusFails, v.doctorFails, v.badge = finding.Bad, true, true, "bad"
		v.page.Problems = []finding.Finding{{Level: finding.Bad, Kind: statuspage.KindNotReady, Object: "n2"}}
		v.alerts = openAlerts(began)
	}
	for i, c := range []struct {
		change func(*verdicts)
		want   string
	}{
		{func(*verdicts) {}, ""},
		{red, ""},
		{func(v *verdicts) { v.alerts = openAlerts(began + strings.Replace(began, "began", "ended", 1)) }, ""},
		{func(v *verdicts) { red(v); v.statusFails = false }, "its level is bad"},
		{func(v *verdicts) { red(v); v.doctorFails = false }, "doctor fails: false"},
		{func(v *verdicts) { red(v); v.badge = "busy" }, "badge is busy"},
		{func(v *verdicts) { red(v); v.alerts = nil }, "no alert is open"},
		{func(v *verdicts) { v.alerts = openAlerts(began) }, "an alert is open"},
		{func(v *verdicts) { v.served["s1"] = false }, "s1 serves its clients: false"},
	} {
		v := verdicts{badge: "good", served: map[string]bool{"s1": true}}
		v.page.Quorate, v.page.Services = true, []statuspage.ServiceRow{{Name: "s1", State: "started"}}
		c.change(&v)
		err := v.disagreement()
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("row %d: got %v, want %q", i, err, c.want)
		}
	}
}
