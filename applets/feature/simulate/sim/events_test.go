package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
)

// TestEvents runs seeds in which z/VM reports failures and successors take services over.
// Every kind of fault has to occur.
func TestEvents(t *testing.T) {
	t.Parallel()
	var all []*config.Config
	for _, text := range confs() {
		all = append(all, decode(t, withFences(strings.Replace(text, " CENTRAL", "", 1), 0)))
	}
	withQuorumDisk := decode(t, withDisk(withFences(confs()[1], 0), 0))
	rules := resource.Builtin()
	run := func(seed uint64, trace bool) *Result {
		conf := all[seed%uint64(len(all))]
		if seed%100 == 99 {
			conf = withQuorumDisk
		}
		return Run(Config{
			Conf: conf, Rules: rules, Seed: seed, Fencing: true, Events: 60, Faults: 20 * time.Second,
			Every: 5 * time.Second, Trace: trace, Together: together(seed),
		})
	}
	_, counts := play(t, 1000, 60, run)
	want := []string{"early attempts", "takeovers", "dismissals", "probes of silent members"}
	for _, f := range eventFaults {
		want = append(want, f.name)
	}
	for _, name := range want {
		if counts[name] == 0 && *oneSeed < 0 {
			t.Errorf("%q never happened: the seeds do not test it", name)
		}
	}
}

// TestEvents_DiskMaster: two nodes with a quorum disk need not wait for the token, whichever is logged off.
func TestEvents_DiskMaster(t *testing.T) {
	t.Parallel()
	cfg := Config{
		Conf: guests(t, 2, `<cman expected_votes="3"/><quorumd label="q"/>`), Rules: resource.Builtin(),
		Fencing: true, Events: 1,
	}
	for i := range 2 {
		w, _ := playPlot(cfg, []act{
			{do: func(w *world) { w.hosts[0].boot(); w.hosts[1].boot() }},
			{do: func(w *world) { w.hosts[i].losesPower() }},
		})
		lost, kept := w.res.Services[i], w.res.Services[1-i]
		if len(w.res.wrong()) > 0 || w.res.Counts["takeovers"] != 1 || lost.Longest >= cfg.Conf.Totem.Token/2 ||
			kept.Outages > 0 {
			t.Errorf("node %d is logged off: %v, %v, %+v", i+1, w.res.wrong(), w.res.Counts, w.res.Services)
		}
	}
}

// TestSilence: without events, successors take over because the devices are asked at the first silence. All rules
// hold.
func TestSilence(t *testing.T) {
	t.Parallel()
	var all []*config.Config
	for _, text := range confs() {
		all = append(all, decode(t, withFences(strings.Replace(text, " CENTRAL", "", 1), 0)))
	}
	rules := resource.Builtin()
	_, counts := play(t, 1000, 40, func(seed uint64, trace bool) *Result {
		return Run(Config{
			Conf: all[seed%uint64(len(all))], Rules: rules, Seed: seed, Fencing: true, Events: 60, Unsubscribed: true,
			Faults: 30 * time.Second, Every: 5 * time.Second, Trace: trace, Together: together(seed),
		})
	})
	for _, name := range []string{"probes of silent members", "probes in a fence race", "takeovers"} {
		if counts[name] == 0 && *oneSeed < 0 {
			t.Errorf("%q never happened: the seeds do not test it", name)
		}
	}
	if n := counts["early attempts"]; n > 0 {
		t.Errorf("silence alone has switched a node off %d times", n)
	}
}

// TestHandOvers: all rules hold while fenced and rgmanager hear each other late or not at all.
func TestHandOvers(t *testing.T) {
	t.Parallel()
	playFenced(t, Config{HandOvers: 25}, "muted daemons", "hand-overs", "takeovers")
}

// TestReleases: all rules hold while the nodes have different releases.
func TestReleases(t *testing.T) {
	t.Parallel()
	playFenced(t, Config{Releases: true},
		"older rgmanager", "newer rgmanager", "older fenced", "newer fenced", "takeovers")
}

// playFenced plays clusters with z/VM and its events, and expects some things to happen.
func playFenced(t *testing.T, base Config, want ...string) {
	var all []*config.Config
	for _, text := range confs() {
		all = append(all, decode(t, withFences(strings.Replace(text, " CENTRAL", "", 1), 0)))
	}
	base.Rules = resource.Builtin()
	base.Fencing = true
	base.Events = 25
	base.Faults = time.Minute
	base.Every = 6 * time.Second
	_, counts := play(t, 300, 30, func(seed uint64, trace bool) *Result {
		cfg := base
		cfg.Conf, cfg.Seed, cfg.Trace, cfg.Together = all[seed%uint64(len(all))], seed, trace, together(seed)
		return Run(cfg)
	})
	for _, name := range want {
		if counts[name] == 0 {
			t.Errorf("%q never happened: the seeds do not test it", name)
		}
	}
}
