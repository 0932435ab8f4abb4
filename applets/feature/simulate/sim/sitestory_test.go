package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/statuspage"
)

// TestPromises runs the stories of two sites. No outcome is worse than status has promised, and promises of each kind
// are put to the test.
func TestPromises(t *testing.T) {
	t.Parallel()
	rules := resource.Builtin()
	story := func(seed uint64, trace bool) *Result { return SiteStory(rules, seed, trace) }
	replay(t, story, 1273, 1455, 4927, 5142, 7252, 7965, 15864, 20120, 31403, 42157, 56270)
	_, counts := play(t, 5000, 200, story)
	wanted := []string{"boots behind the cut", "node: kept in part", "site: warned", "link: warned"}
	for _, f := range siteFaults {
		wanted = append(wanted, "fault: "+f.name, string(f.kind)+": "+verdictKept)
	}
	for _, what := range wanted {
		if counts[what] == 0 && *allSeeds == 0 {
			t.Errorf("no story had %q", what)
		}
	}
}

// TestPromises_Capacity runs stories in which services and their successors compete for room.
func TestPromises_Capacity(t *testing.T) {
	t.Parallel()
	rules := resource.Builtin()
	story := func(seed uint64, trace bool) *Result {
		s := newSiteStory(rules, seed, trace)
		s.layout.services, s.cfg.Events = largeServices, int(min(seed%4, 1))
		return s.runProtected(func(*world) { s.play() })
	}
	replay(t, story, 2167, 2376, 2388)
	play(t, 2000, 60, story)
}

// replay runs the seeds that have once found a bug, unless the command line chooses the seeds.
func replay(t *testing.T, story func(seed uint64, trace bool) *Result, seeds ...uint64) {
	t.Helper()
	if *oneSeed >= 0 || *allSeeds > 0 {
		return
	}
	for _, seed := range seeds {
		if wrong := story(seed, false).wrong(); len(wrong) > 0 {
			t.Errorf("seed %d: %q", seed, wrong)
		}
	}
}

// suffer strikes a host with the fault of a name.
func (s *siteStory) suffer(name string, h *host) {
	s.strike(siteFaults[slices.IndexFunc(siteFaults, func(f siteFault) bool { return f.name == name })], h, nil)
}

// place moves a service to the host with an index, and returns that host.
func (s *siteStory) place(service string, i int) *host {
	s.wait(noticeTime)
	s.sendRequest(s.hosts[i], state.Relocate{Service: "service:" + service, Node: s.hosts[i].id})
	s.wait(noticeTime)
	return s.hosts[i]
}

// TestPromises_Oracle plays stories in which status once promised too much. Each passes, and breaks a promise as soon
// as status overlooks the gap that it has to name.
func TestPromises_Oracle(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, sites, arbiter, second, services, gap string
		story                                       func(*siteStory)
	}{
		{"the standby is beside the primary", "AABB", deviceOutside, "hmc", oneDatabase, "both its primary",
			func(s *siteStory) {
				stallSite(s, s.place("db", 0))
				s.wait(noticeTime)
				s.suffer("site deactivated", s.hosts[0])
			}},
		{"the link is cut with a quorum device", "AB", deviceOutside, "hmc", oneService, "across the split",
			func(s *siteStory) { s.suffer("link cut", s.place("s1", 1)) }},
		{"the service has crashed on the other node", "AB", noArbiter, "", oneService, "has failed on n1",
			func(s *siteStory) {
				owner := s.place("s1", 1)
				crashService(s, s.hosts[0])
				s.wait(noticeTime)
				s.suffer("node logged off", owner)
			}},
		{"a drain pushes another service out", "AB", noArbiter, "", rivalServices, "s2 would have to stop",
			func(s *siteStory) { s.suffer("node drained", s.place("s1", 0)) }},
		{"a watchdog has gone since the last proof", "AB", diskOutside, "disk", oneService, "not proven",
			func(s *siteStory) {
				loseWatchdog(s, s.place("s1", 0))
				s.wait(time.Minute)
				s.suffer("site lost", s.hosts[0])
			}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			for _, planted := range []bool{false, true} {
				s := newSiteStory(resource.Builtin(), 1, true)
				s.layout = siteLayout{tc.sites, make([]int, len(tc.sites)), false, tc.arbiter, tc.second, tc.services}
				if planted {
					s.ask = overlooking(tc.gap)
				}
				r := s.runProtected(func(*world) { s.begin(); tc.story(s); s.end() })
				wrong := strings.Join(r.wrong(), "\n")
				if planted && !strings.Contains(wrong, "broken promise") || !planted && wrong != "" {
					_ = r.Timeline(t.Output())
					t.Errorf("with a planted defect: %v; got %q", planted, wrong)
				}
			}
		})
	}
}

// overlooking returns a promiseOf that leaves out the gaps with a text.
func overlooking(text string) func(statuspage.Facts, whatif.Event) whatif.Answer {
	return func(f statuspage.Facts, e whatif.Event) whatif.Answer {
		a := promiseOf(f, e)
		a.Gaps = slices.DeleteFunc(a.Gaps, func(g whatif.Gap) bool { return strings.Contains(g.Text, text) })
		a.Survives = len(a.Gaps) == 0
		return a
	}
}

// TestLoseSites checks what "haobox config simulate" says about sites.
func TestLoseSites(t *testing.T) {
	t.Parallel()
	type fault struct {
		site string
		link bool
	}
	lossOfA, cutOfA := fault{site: "A"}, fault{site: "A", link: true}
	lossOfB, cutOfB := fault{site: "B"}, fault{site: "B", link: true}
	// Each arbiter has the faults after which the database comes back.
	for arbiter, want := range map[string][]fault{
		diskOutside:   {lossOfA, cutOfA, lossOfB, cutOfB},
		diskInA:       {cutOfA, lossOfB, cutOfB},
		deviceOutside: nil,
	} {
		l := siteLayout{sites: "AB", memory: []int{1, 1}, arbiter: arbiter, second: "disk", services: oneDatabase}
		if arbiter == deviceOutside {
			l.second = "hmc"
		}
		var r Report
		r.addLosses(Config{Conf: decode(t, l.clusterConf()), Rules: resource.Builtin()})
		var played, survived []fault
		for _, x := range r.Sites {
			played = append(played, fault{x.Site, x.Link})
			if len(x.Down) == 0 && x.Seconds > 0 {
				survived = append(survived, fault{x.Site, x.Link})
			}
		}
		if !slices.Equal(played, []fault{lossOfA, cutOfA, lossOfB, cutOfB}) {
			t.Errorf("%s: the faults are %+v", arbiter, played)
		}
		if !slices.Equal(survived, want) {
			t.Errorf("%s: the database comes back after %+v, want %+v", arbiter, survived, want)
		}
		if len(r.Violations) > 0 || len(r.Failures) > 0 {
			t.Errorf("%s: got %+v", arbiter, r)
		}
	}
}
