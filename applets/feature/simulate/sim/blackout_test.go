package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
)

// comebackLimit is how long the nodes that return have to fence the others, and to commit again, besides two
// token timeouts.
const comebackLimit = 30 * time.Second

// blackout is a story in which something happens to a database, all nodes lose their power, and only some return.
type blackout struct {
	*world
	d                *database
	primary, standby *replica
	others           []*host
	// witnessed says that the primary has no quorum by itself.
	witnessed bool
}

// preludes happen just before the power fails. Each reports whether the standby has stayed synchronous.
var preludes = []struct {
	name string
	play func(*blackout) bool
}{
	{"nothing", func(*blackout) bool { return true }},
	{"the standby is behind", func(b *blackout) bool {
		b.cutOff(b.standby)
		b.pass(300 * time.Millisecond)
		return true
	}},
	{"the standby is given up", func(b *blackout) bool {
		for _, r := range b.d.replicas {
			b.cutOff(r)
			if r != b.primary && b.chance(60) {
				r.h.failDisk()
			}
		}
		b.pass(b.upTo(4 * time.Second))
		return false
	}},
	{"the standby is logged off", func(b *blackout) bool {
		b.standby.h.unplugged = true
		b.standby.h.logOff()
		b.pass(b.upTo(4 * time.Second))
		return false
	}},
	{"the standby is fenced", func(b *blackout) bool {
		b.standby.h.unplug()
		for _, r := range b.d.replicas {
			b.cutOff(r)
		}
		b.pass(b.upTo(40 * time.Second))
		return false
	}},
	{"the primary is the last", func(b *blackout) bool {
		for _, h := range b.others {
			h.unplug()
		}
		b.standby.h.unplugged = true
		b.standby.h.logOff()
		b.pass(b.upTo(10 * time.Second))
		return false
	}},
	{"a switchover", func(b *blackout) bool {
		b.sendRequest(b.primary.h, state.Relocate{Service: "service:db", Node: b.anyHost().id})
		b.pass(b.upTo(4 * time.Second))
		return false
	}},
}

func (h *host) unplug() {
	h.unplugged = true
	h.off("it has lost its power")
}

func (h *host) plugIn() {
	h.unplugged = false
	h.boot()
}

func (b *blackout) pass(d time.Duration) {
	b.run(b.elapsed() + d)
	b.replicateData()
}

func (b *blackout) cutOff(r *replica) {
	b.replicateData()
	r.stalledUntil = b.sim.Now() + time.Minute
}

// begin starts the cluster, and reports whether it has got a primary with a synchronous standby.
func (b *blackout) begin() bool {
	b.build()
	b.d = b.databases[0]
	for _, h := range b.hosts {
		h.boot()
	}
	b.nameFirstPrimaries()
	paired := func(r *replica) bool { return r.promoted && r.waitsFor != nil }
	if !b.until(5*time.Minute, func() bool { return slices.ContainsFunc(b.d.replicas, paired) }) {
		return false
	}
	b.pass(b.between(8*time.Second, 13*time.Second))
	b.primary = b.d.replicas[slices.IndexFunc(b.d.replicas, paired)]
	b.standby = b.primary.waitsFor
	b.others = slices.DeleteFunc(slices.Clone(b.hosts), func(h *host) bool {
		return h == b.primary.h || h == b.standby.h
	})
	return true
}

// cutPower switches the nodes off, a moment apart. They lose the settings that they are saving, and a standby some of
// the log that it has not confirmed.
func (b *blackout) cutPower() {
	for _, i := range b.rng.Perm(len(b.hosts)) {
		b.hosts[i].unplug()
		b.pass(b.upTo(30 * time.Millisecond))
	}
	for _, r := range b.d.replicas {
		r.stalledUntil, r.h.diskFailsUntil = 0, 0
		if r.source != nil && r.log.line != nil && b.chance(50) {
			r.log.commits = min(r.log.commits, max(r.log.commits-b.rng.IntN(5), r.flushed, r.log.line.fork.commits+1))
		}
	}
	for _, h := range b.hosts {
		h.logOff()
	}
	b.pass(5 * time.Second)
}

// damage takes the record of one node, or the data of the standby. It reports whether it has.
func (b *blackout) damage() bool {
	h, kind := b.anyHost(), b.rng.IntN(8)
	knows := func(h *host) bool { return state.Settings(h.savedSettings).Pair(b.d.clone).SyncStandby == "" }
	if knows(b.standby.h) && len(b.others) > 0 && !slices.ContainsFunc(b.others, knows) {
		h, kind = b.standby.h, 0 // no other record would be missed as much
	}
	switch kind {
	case 0, 1:
		h.savedSettings = slices.DeleteFunc(slices.Clone(h.savedSettings), isOfData)
	case 2:
		b.standby.hidden = new(b.standby.log)
		b.standby.log = position{}
	default:
		return false
	}
	b.d.misled = true
	return true
}

// comesBack boots all nodes but some, and reports whether the database then acknowledges a commit.
func (b *blackout) comesBack(away ...*host) bool {
	for _, h := range b.hosts {
		if !slices.Contains(away, h) {
			h.plugIn()
			b.pass(b.upTo(time.Second))
		}
	}
	before := b.d.acked
	return b.until(comebackLimit+2*b.cfg.Conf.Totem.Token, func() bool { return b.d.acked != before })
}

func (b *blackout) play(prelude int) {
	if !b.begin() {
		b.violation("standby again", "the database has never had a standby")
		return
	}
	b.note("before the blackout: %s", preludes[prelude].name)
	synchronous := preludes[prelude].play(b)
	b.cutPower()
	damaged := b.damage()
	away := []*host{b.primary.h}
	if len(b.hosts) == 5 {
		away = append(away, b.others[b.rng.IntN(len(b.others))])
	}
	switch {
	case b.comesBack(away...):
		b.count("comebacks")
		if !b.standby.promoted {
			b.count("comebacks on another node")
		}
	case synchronous && !damaged && b.witnessed:
		b.violation("back again", "a majority with the synchronous standby has no primary")
	default:
		b.count("waits")
	}
	if b.chance(60) { // Another majority must not go on from before the first blackout.
		b.pass(b.upTo(300 * time.Millisecond))
		b.cutPower()
		if !damaged {
			b.damage()
		}
		b.comesBack(b.anyHost())
	}
	for _, h := range b.hosts {
		h.plugIn()
	}
	b.repair()
	b.settle()
	b.check.checkRecovered()
}

// blackoutSeeds returns the function that runs a seed, with each prelude on each kind of cluster in turn.
func blackoutSeeds(t testing.TB) func(seed uint64, trace bool) *Result {
	const token = `<totem token="3000"/>`
	twoCopies := `<failoverdomains><failoverdomain name="ab" restricted="1"><failoverdomainnode name="a"/>` +
		`<failoverdomainnode name="b"/></failoverdomain></failoverdomains>` +
		strings.Replace(synchronousServices, `copies=`, `domain="ab" copies=`, 1)
	kinds := []struct {
		nodes            int
		quorum, services string
		witnessed        bool
	}{
		{3, token, synchronousServices, true}, {3, token, twoCopies, true}, {5, token, synchronousServices, true},
		{3, token, restartingServices, true}, {4, token, synchronousServices, true},
		{2, token + `<cman two_node="1" expected_votes="1"/>`, synchronousServices, false},
		{3, token, synchronousServices, true},
		{3, `<cman expected_votes="5"/><quorumd label="q" votes="2"/>`, synchronousServices, false},
	}
	var all []Config
	for _, k := range kinds {
		var nodes string
		for i := range k.nodes {
			nodes += fmt.Sprintf(`<clusternode name="%c" nodeid="%d"/>`, 'a'+i, i+1)
		}
		text := `<cluster name="roles" config_version="1"><clusternodes>` + nodes + `</clusternodes>` + k.quorum +
			`<rm>` + strings.Replace(k.services, " PORT", "", 1) + `</rm></cluster>`
		all = append(all, Config{Conf: decode(t, withFences(text, 0)), Rules: resource.Builtin(), Fencing: true,
			Hasty: true, Events: 25, Settle: DefaultSettle})
	}
	return func(seed uint64, trace bool) *Result {
		kind := seed % uint64(len(all))
		cfg := all[kind]
		cfg.Seed, cfg.Trace = seed, trace
		return newWorld(cfg, 0x6461726b).runProtected(func(w *world) {
			(&blackout{world: w, witnessed: kinds[kind].witnessed}).play(int(seed % uint64(len(preludes))))
			if w.violated() {
				w.dump()
			}
			w.finish()
		})
	}
}

// TestRoles_Blackout shows that a majority with the synchronous standby comes back, and that none loses a commit.
func TestRoles_Blackout(t *testing.T) {
	t.Parallel()
	_, counts := play(t, 3000, 28, blackoutSeeds(t))
	for _, name := range []string{"comebacks", "comebacks on another node", "waits"} {
		if counts[name] == 0 {
			t.Errorf("%q never happened: the seeds do not test it", name)
		}
	}
}
