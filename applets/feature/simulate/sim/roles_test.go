package sim

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
)

// The services of the clusters with clones. PORT is what a new version of the configuration changes.
const (
	synchronousServices = `<service name="pg" copies="all"><postgres name="main" data="/srv/pg" PORT/></service>
<service name="db" recovery="relocate"><promote service="pg"><ip address="10.0.0.1"/></promote></service>`
	restartingServices = `<service name="pg" copies="all"><postgres name="main" data="/srv/pg" PORT/></service>
<service name="db" recovery="restart"><promote service="pg"/></service>
<service name="test" require="!service:db"><script name="t" file="/t"/></service>`
	numberedServices = `<service name="data" copies="2"><ocf name="r" agent="ocf:pacemaker:Stateful"/></service>
<service name="db" prefer="site=east"><promote service="data"><ip address="10.0.0.1"/></promote></service>
<service name="many" copies="all"><ocf name="g" agent="ocf:heartbeat:galera"/></service>
<service name="writers" copies="all"><promote service="many"/></service>`
	ocfServices = `<service name="data" copies="all"><ocf name="r" agent="ocf:pacemaker:Stateful"/></service>
<service name="db"><promote service="data"><ip address="10.0.0.1"/></promote></service>
<service name="app" require="service:db"><script name="a" file="/a"/></service>`
	orderedServices = `<service name="data" copies="all"><ocf name="r" agent="ocf:pacemaker:Stateful"/></service>
<service name="db" depend_mode="ordered"><promote service="data"><ip address="10.0.0.1"/></promote></service>
<service name="fs" copies="all"><script name="f" file="/f"/></service>
<service name="web" copies="all" depend="fs" depend_mode="ordered"><script name="w" file="/w"/></service>
<service name="app" require="service:web" depend="db" depend_mode="ordered" on_standby="stop">
<script name="a" file="/a"/></service>`
	relatedServices = `<service name="web" copies="2" uses="memory=1"><script name="w" file="/w"/></service>
<service name="db" uses="memory=2" prefer="site=east"><script name="d" file="/d"/></service>
<service name="app" require="service:db"><script name="a" file="/a"/></service>
<service name="test" require="!service:db" uses="memory=2"><script name="t" file="/t"/></service>
<service name="front" depend="web" after="db" require="site" uses="memory=1"><ip address="10.0.0.1"/></service>`
)

// roleScene returns a cluster of two or three guests, in two versions.
func roleScene(t testing.TB, nodes int, services string) scene {
	cman := map[int]string{2: `<cman two_node="1" expected_votes="1"/>`}[nodes]
	var all string
	for i := range nodes {
		all += fmt.Sprintf(`<clusternode name="%c" nodeid="%d"/>`, 'a'+i, i+1)
	}
	text := withFences(`<cluster name="roles" config_version="1">`+cman+`<clusternodes>`+all+
		`</clusternodes><totem token="3000"/><rm>`+services+`</rm></cluster>`, 0)
	text = strings.NewReplacer(`nodeid="1">`, `nodeid="1" capacity="memory=3"><attribute name="site" value="west"/>`,
		`nodeid="2">`, `nodeid="2" capacity="memory=4"><attribute name="site" value="east"/>`,
		`nodeid="3">`, `nodeid="3" capacity="memory=3">`).Replace(text)
	s := scene{conf: decode(t, strings.Replace(text, " PORT", "", 1))}
	s.updates = append(s.updates, decode(t,
		strings.NewReplacer(`config_version="1"`, `config_version="2"`, "PORT", `port="5433"`).Replace(text)))
	return s
}

// roleSeeds returns the function that runs a seed, on clusters of two and three nodes with each set of services in
// turn. Two of three seeds have successors.
func roleSeeds(t testing.TB, sets ...string) func(seed uint64, trace bool) *Result {
	var all []scene
	for _, services := range sets {
		all = append(all, roleScene(t, 2, services), roleScene(t, 3, services))
	}
	rules := resource.Builtin()
	return func(seed uint64, trace bool) *Result {
		s := all[seed%uint64(len(all))]
		cfg := Config{
			Conf: s.conf, Updates: s.updates, Rules: rules, Seed: seed, Fencing: true, Hasty: true, Trace: trace,
			Faults: 40 * time.Second, Every: 8 * time.Second, Together: together(seed), Shortages: 4,
			HandOvers: 3, Blackouts: 3,
		}
		if seed%7 == 0 {
			cfg.Every = 3 * time.Second
		}
		if seed/uint64(len(all))%3 != 0 {
			cfg.Events = 25
		}
		return Run(cfg)
	}
}

// TestRoles_Relations runs random faults against clusters with clones, OCF roles, conditions and capacity.
func TestRoles_Relations(t *testing.T) {
	t.Parallel()
	play(t, 4000, 40, roleSeeds(t, ocfServices, relatedServices, numberedServices))
}

// TestRoles_Ordered does the same for services that wait for the restart of what they need.
func TestRoles_Ordered(t *testing.T) {
	t.Parallel()
	play(t, 2000, 12, roleSeeds(t, orderedServices))
}

// TestRoles_StartBesideTakeover has seeds in which a start was due on a node that had just taken over, as a successor,
// a service that must not run beside it.
func TestRoles_StartBesideTakeover(t *testing.T) {
	t.Parallel()
	run := roleSeeds(t, ocfServices, relatedServices, numberedServices)
	for _, seed := range []uint64{2175, 3375} {
		if wrong := run(seed, false).wrong(); len(wrong) > 0 {
			t.Errorf("seed %d of TestRoles_Relations:\n%s", seed, strings.Join(wrong, "\n"))
		}
	}
}

// TestRoles_EnableBesideReservation has seeds in which a service was refused the room that a successor had reserved.
func TestRoles_EnableBesideReservation(t *testing.T) {
	t.Parallel()
	run := roleSeeds(t, ocfServices, relatedServices, numberedServices)
	for _, seed := range []uint64{758, 1316} {
		if wrong := run(seed, false).wrong(); len(wrong) > 0 {
			t.Errorf("seed %d of TestRoles_Relations:\n%s", seed, strings.Join(wrong, "\n"))
		}
	}
}

// TestRoles_PairRules has a seed for each rule of state/pair.go that loses a commit without it. tools/pair-rules
// shows that. The exception is save-first: none of 5,000 seeds needs it at present, so only the executor's tests do.
func TestRoles_PairRules(t *testing.T) {
	t.Parallel()
	pin := func(test string, run func(uint64, bool) *Result, seeds map[string]uint64) {
		for rule, seed := range seeds {
			t.Run(rule, func(t *testing.T) {
				if wrong := run(seed, false).wrong(); len(wrong) > 0 {
					t.Errorf("seed %d of %s:\n%s", seed, test, strings.Join(wrong, "\n"))
				}
			})
		}
	}
	pin("TestRoles_Data", roleSeeds(t, synchronousServices, restartingServices), map[string]uint64{
		"catch-up-first": 134, "resign-first": 74, "right-ends": 31, "both-answer": 752, "save-first": 122,
	})
	pin("TestRoles_Blackout", blackoutSeeds(t), map[string]uint64{
		"tell-witnesses": 12, "receipt-on-disk": 184, "first-hand": 65, "promise-exists": 31, "standby-confirms": 65,
		"witnesses-confirm": 198, "fallback-counts": 24, "same-process": 24,
	})
}

// TestRoles_Data runs random faults against clusters with synchronous data.
func TestRoles_Data(t *testing.T) {
	t.Parallel()
	_, counts := play(t, 6000, 80, roleSeeds(t, synchronousServices, restartingServices))
	want := []string{"promotions", "rewinds", "takeovers", "rebuilds", "promotions by an administrator"}
	for _, f := range roleFaults {
		want = append(want, f.name)
	}
	for _, name := range want {
		if counts[name] == 0 {
			t.Errorf("%q never happened: the seeds do not test it", name)
		}
	}
}
