package service

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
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
	d, _ := find(doc, "a")
	var s Spec
	s.OpenPort("80,443")
	if err := s.edit(d); err != nil || d.elem.Get("open_ports") != "80,53/udp,443" {
		t.Errorf("%v: %s", err, doc.Bytes())
	}
}
