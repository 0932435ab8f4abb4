package sim

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
)

// guests returns a cluster of z/VM guests with a service for each. Every service ranks all
// nodes, so that chance has no part in where it runs. more is the rest of the cluster.
func guests(t *testing.T, n int, more string) *config.Config {
	var nodes, domains, services string
	for k := range n {
		nodes += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"><fence><method name="1">
			<device name="zvm" port="N%[1]d"/></method></fence></clusternode>`, k+1)
		domains += fmt.Sprintf(`<failoverdomain name="d%d" ordered="1">`, k+1)
		for i := range n {
			domains += fmt.Sprintf(`<failoverdomainnode name="n%d" priority="%d"/>`, (k+i)%n+1, i+1)
		}
		domains += `</failoverdomain>`
		services += fmt.Sprintf(`<service name="s%d" domain="d%[1]d" recovery="relocate">
			<script name="s%[1]d" file="/s%[1]d"/></service>`, k+1)
	}
	return decode(t, fmt.Sprintf(`<cluster name="c" config_version="1">%s<clusternodes>%s</clusternodes>
		<fencedevices><fencedevice name="zvm" agent="fence_zvmip" ipaddr="ZVM1" login="U" passwd="P"/></fencedevices>
		<rm><failoverdomains>%s</failoverdomains>%s</rm></cluster>`, more, nodes, domains, services))
}

// TestTwins: events cost no availability, and every service runs that can.
func TestTwins(t *testing.T) {
	t.Parallel()
	const token = `<totem token="3000"/>`
	all := []*config.Config{guests(t, 2, token+`<cman two_node="1" expected_votes="1"/>`),
		guests(t, 3, token), guests(t, 4, token), guests(t, 5, "")}
	rules := resource.Builtin()
	sum, counts := play(t, 1000, 32, func(seed uint64, trace bool) *Result {
		return Twins(Config{Conf: all[seed%uint64(len(all))], Rules: rules, Seed: seed, Trace: trace})
	})
	if 10*counts["compared acts"] < 9*sum.Faults {
		t.Errorf("only %d of %d acts were compared: the twins differ too early", counts["compared acts"], sum.Faults)
	}
}
