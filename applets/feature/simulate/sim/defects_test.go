package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// draw makes random configurations.
type draw struct{ *rand.Rand }

func (d draw) oneOf(all ...string) string { return all[d.IntN(len(all))] }

// policy returns the attributes of a service that say what happens after a failure.
func (d draw) policy() string {
	return d.oneOf("", "", ` recovery="relocate"`, ` recovery="relocate"`,
		` max_restarts="2" restart_expire_time="600"`,
		` recovery="restart-disable" max_restarts="2" restart_expire_time="600"`, ` recovery="disable"`) +
		d.oneOf("", "", ` hardrecovery="1"`)
}

// subtree returns the attributes of a member.
func (d draw) subtree() string {
	return d.oneOf("", ` __independent_subtree="1"`, ` __independent_subtree="1"`, ` __independent_subtree="2"`,
		` __independent_subtree="1" __max_restarts="2" __restart_expire_time="600"`,
		` __independent_subtree="1" __recovery="relocate"`, ` __independent_subtree="1"`,
		` __independent_subtree="2" __max_restarts="2" __restart_expire_time="600"`)
}

// group returns a service whose members are siblings, or each below the one before as the import writes them.
func (d draw) group(name, attrs string) string {
	var members, ends string
	nested := d.IntN(2) == 0
	for i := range 1 + d.IntN(3) {
		subtree := ""
		if i > 0 || d.IntN(2) == 0 {
			subtree = strings.Replace(d.subtree(), `subtree="2"`, `subtree="`+fmt.Sprint(min(i+1, 2))+`"`, 1)
		}
		members += fmt.Sprintf(`<script name="%s%d" file="/%[1]s%[2]d"%s>`, name, i, subtree)
		if nested {
			ends += "</script>"
		} else {
			members += "</script>"
		}
	}
	return fmt.Sprintf(`<service name="%s"%s%s>%s%s</service>`, name, attrs, d.policy(), members, ends)
}

// role returns a clone, and the service that promotes one of its instances.
func (d draw) role() string {
	server := `<ocf name="r" agent="ocf:pacemaker:Stateful"`
	if d.IntN(8) == 0 { // it costs ten times as much
		server = `<postgres name="r" data="/srv/pg"`
	}
	return fmt.Sprintf(`<service name="data" copies="all"%s>%s%s/></service>`+
		`<service name="db"%s><promote service="data">%s</promote></service>`,
		d.oneOf("", "", ` hardrecovery="1"`), server, d.oneOf("", "", ` __independent_subtree="1"`), d.policy(),
		d.oneOf("", `<ip address="10.0.0.1"/>`, `<ip address="10.0.0.1" __independent_subtree="1"/>`))
}

// services returns one to three services. The one called db may be needed, or avoided, by the others.
func (d draw) services() string {
	all := `<failoverdomains><failoverdomain name="one" restricted="1"><failoverdomainnode name="a"/></failoverdomain>
<failoverdomain name="ordered" ordered="1"><failoverdomainnode name="a" priority="1"/>
<failoverdomainnode name="b" priority="2"/></failoverdomain></failoverdomains>`
	if d.IntN(2) == 0 {
		all += d.role()
	} else {
		all += d.group("db", d.oneOf("", "", ` domain="ordered"`, ` domain="one"`))
	}
	for _, name := range []string{"web", "app"}[:d.IntN(3)] {
		all += d.group(name, d.oneOf("", ` domain="ordered"`, ` domain="one"`, ` copies="all"`, ` depend="db"`,
			` require="service:db"`, ` require="!service:db"`, ` require="!service:db" domain="one"`,
			` depend="db" depend_mode="ordered" domain="one"`))
	}
	return all
}

// randomCluster returns a run on a random configuration of two or three nodes. With trace it logs the services.
func randomCluster(t testing.TB, rules resource.Rules, seed uint64, trace bool) Config {
	d := draw{rand.New(rand.NewPCG(seed, 0))}
	services := d.services()
	if trace {
		t.Log(strings.ReplaceAll(services, "<service", "\n<service"))
	}
	cfg := Config{Conf: roleScene(t, 2+d.IntN(2), services).conf, Rules: rules, Seed: seed, Trace: trace, Hasty: true}
	if seed%5 == 0 {
		cfg.Fencing, cfg.Events = true, 25
	}
	return cfg
}

// defectSeeds returns the function that runs a seed with defects. Half of the seeds have no other faults.
func defectSeeds(t testing.TB) func(seed uint64, trace bool) *Result {
	rules := resource.Builtin()
	return func(seed uint64, trace bool) *Result {
		cfg := randomCluster(t, rules, seed, trace)
		cfg.Faults, cfg.Every, cfg.RandomDefects = time.Minute, 10*time.Second, 35
		if seed%2 == 0 {
			cfg.Every, cfg.RandomDefects = 30*time.Second, 100
		}
		return Run(cfg)
	}
}

// handSeeds returns the function that runs a seed with moves by hand.
func handSeeds(t testing.TB) func(seed uint64, trace bool) *Result {
	rules := resource.Builtin()
	return func(seed uint64, trace bool) *Result {
		cfg := randomCluster(t, rules, seed, trace)
		cfg.Faults, cfg.Every, cfg.ByHand = 4*time.Minute, 15*time.Second, 90
		return Run(cfg)
	}
}

// TestDefects lets the actions of random configurations fail for good, and lie.
func TestDefects(t *testing.T) {
	t.Parallel()
	_, counts := play(t, 4000, 40, defectSeeds(t))
	for _, name := range []string{"green ends", "statuses in an outage", "statuses in a loop"} {
		if counts[name] == 0 {
			t.Errorf("%q never happened: the seeds do not test it", name)
		}
	}
}

// TestByHand lets an administrator move services and roles while they are frozen, or in maintenance mode.
func TestByHand(t *testing.T) {
	t.Parallel()
	_, counts := play(t, 2000, 20, handSeeds(t))
	for _, name := range []string{"moves while frozen", "moves in maintenance mode", "accepted moves"} {
		if counts[name] == 0 {
			t.Errorf("%q never happened: the seeds do not test it", name)
		}
	}
}
