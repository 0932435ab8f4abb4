package service

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
)

func TestConsequences(t *testing.T) {
	t.Parallel()
	const others = `<service name="db"/><service name="web" depend="shop"/><service name="off" depend="shop"/>`
	const shop = `<service name="shop" depend="db"><fs name="f" device="/dev/a" mountpoint="/a"/>` +
		`<healthcheck url="tcp://:1"/></service>`
	st := &api.Status{Services: []api.Service{
		{Name: "service:shop", State: api.ServiceStarted, StopSeconds: 30, StartSeconds: 1,
			Health: api.ServiceHealth{StartSeconds: 9}},
		{Name: "service:web", State: api.ServiceStarted, StopSeconds: 1, StartSeconds: 2},
		{Name: "service:db", State: api.ServiceStarted, StartSeconds: 2},
		{Name: "service:off", State: api.ServiceDisabled},
	}}
	const timed = "shop last took 30 s to stop and 9 s to start"
	for name, c := range map[string]struct {
		after             string
		interrupted, want []string
	}{
		"a dependent service runs on": {shop, []string{"service:shop"}, []string{
			"web keeps running, but depends on shop, which is interrupted",
			"expect an outage of up to about 39 s: " + timed}},
		"it stops too": {shop, []string{"service:shop", "service:web"}, []string{
			"expect an outage of up to about 42 s: " + timed + "; web last took 1 s to stop and 2 s to start"}},
		"one has never stopped": {shop, []string{"service:db", "service:web", "service:shop"}, []string{
			"how long that takes is not known, because no stop and start of db has been timed yet; " +
				"web last took 1 s to stop and 2 s to start; " + timed}},
		"settings and a disk go": {`<service name="shop"><fs name="f" device="/dev/b" mountpoint="/a"/></service>`,
			nil, []string{"this removes the health check of shop", "this ends the dependency of shop on db",
				"the present files of /a stay on /dev/a, but are no longer mounted"}},
	} {
		before, _ := Find(documentWith(t, others+shop), "shop")
		after, _ := Find(documentWith(t, others+c.after), "shop")
		if diff := cmp.Diff(c.want, consequences(st, before, after, c.interrupted)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
