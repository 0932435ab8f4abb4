package service

import (
	"slices"
	"testing"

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
