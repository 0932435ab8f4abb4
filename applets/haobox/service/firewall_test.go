package service

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

func TestPortReports_Offered(t *testing.T) {
	t.Parallel()
	closed := api.FirewallPort{Access: api.PortClosed}
	all := portReports{
		1: {"n1": {Access: api.PortOpen}, "n2": closed},
		2: {"n1": {Access: api.PortLimited}, "n2": closed},
		3: {"n1": {Access: api.PortOpen}, "n2": {}},
		4: {"n1": {Access: api.PortClosed, Declared: true}},
		5: {"n1": closed},
	}
	if got := all.offered([]uint16{5}); !slices.Equal(got, []string{"1"}) {
		t.Errorf("the ports %v are offered", got)
	}
}

func TestSpec_OpenPort(t *testing.T) {
	t.Parallel()
	doc, _ := config.Parse("", []byte(`<cluster><rm><service name="a" open_ports="80 53/udp"/></rm></cluster>`))
	d, _ := Find(doc, "a")
	var s Spec
	s.OpenPort("80,443")
	if err := s.edit(d); err != nil || d.elem.Get("open_ports") != "80,53/udp,443" {
		t.Errorf("%v: %s", err, doc.Bytes())
	}
}

func TestPortReports_ShutsOut(t *testing.T) {
	t.Parallel()
	closed, limited := api.FirewallPort{Access: api.PortClosed}, api.FirewallPort{Access: api.PortLimited}
	for name, c := range map[string]struct {
		all  portReports
		peer api.HealthState
		want bool
	}{
		"closed":                {portReports{80: {"n1": closed}}, api.HealthFailing, true},
		"reached all the same":  {portReports{80: {"n1": closed}}, api.HealthPassing, false},
		"open for some clients": {portReports{80: {"n1": closed}, 443: {"n1": limited}}, api.HealthFailing, false},
		"closed on another":     {portReports{80: {"n2": closed}}, api.HealthFailing, false},
		"no firewalld":          {nil, api.HealthFailing, false},
	} {
		if c.all.shutsOut(&api.Service{OwnerName: "n1", Health: api.ServiceHealth{Peer: c.peer}}) != c.want {
			t.Errorf("%s: want %v", name, c.want)
		}
	}
}
