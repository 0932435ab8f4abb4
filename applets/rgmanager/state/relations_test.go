package state

import (
	"testing"

	"github.com/haobox/haobox/conf/resource"
)

func TestRelations_FromTheFile(t *testing.T) {
	t.Parallel()
	const (
		clone = `<service name="c" copies="all"/>`
		ping  = `<ping name="p" hosts="192.0.2.1"/></service>`
	)
	sensor := func(p ServicePolicy) any { return p.Sensor }
	name := func(p ServicePolicy) any { return p.Name }
	type needs struct{ together, apart, prerequisites names }
	for _, tc := range []struct {
		services string
		ofLast   func(ServicePolicy) any
		want     any
	}{
		{`<service name="a" copies="all">` + ping, sensor, true},
		{`<service name="a">` + ping, sensor, false},
		{`<service name="a" copies="all" exclusive="1"/>`, func(p ServicePolicy) any { return int(p.Exclusive) }, 0},
		{`<service name="a" depend="service:b" depend_mode="ordered"/><service name="b"/>`, name, "service:a"},
		{`<service name="a"/><service name="b" priority="1"/>`, name, "service:b"},
		{`<service name="a" depend="service:x"><promote service="y"/></service>`, name, "service:a"},
		{clone + `<service name="a" depend="service:c" depend_mode="soft" require="#uname=n1"/>`,
			func(p ServicePolicy) any {
				together, apart := p.Required()
				return needs{together: together, apart: apart, prerequisites: p.prerequisites()}
			}, needs{prerequisites: names{"service:c"}}},
		{`<service name="a" require="#uname=n1"/>`,
			func(p ServicePolicy) any { together, _ := p.Required(); return len(together) }, 0},
		{`<service name="c" copies="all"><postgres name="p" data="/p" min_copies="2">
<ocf name="o" agent="heartbeat:pgsqlms"/></postgres></service><service name="a"><promote service="c"/></service>`,
			func(p ServicePolicy) any { return p.Roles },
			[]Role{{Of: "service:c", Synchronous: true, Scores: []string{"master-o"}, NeedsStandby: true}}},
		{`<service name="a"><ip address="192.0.2.1"/><healthcheck url="tcp://:80" peer="0"/></service>`,
			func(p ServicePolicy) any { return p.Health.Peer }, false},
	} {
		all := NewPolicy(configOf(t, 2, tc.services)).Services
		if diff := diffFields(tc.want, tc.ofLast(all[len(all)-1])); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.services, diff)
		}
	}
}

func TestRelations_DependentCountsOnce(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	constrained(resource.Constraints{After: []string{dns, "service:db"}, Require: beside("dns")})(w)
	if got := w.st.dependents(dns); len(got) != 1 {
		t.Errorf("the dependents are %v", namesOf(got))
	}
}
