package main

import (
	"math/rand/v2"
	"testing"

	"github.com/haobox/haobox/conf/whatif"
)

// Site A has n1 and n2, and is lost. s1 ran there, and s2 runs on n4.
func TestPromise_Verdict(t *testing.T) {
	t.Parallel()
	all := names("n", 4)
	siteAWins := func(p *promise, s *scene) {
		p.Event.Kind = whatif.LinkLoss
		s.owners = map[string]string{"s1": "n1", "s2": "n2"}
		s.members = map[string][]string{"n1": all[:2], "n2": all[:2]}
	}
	for _, c := range []struct {
		name   string
		change func(*promise, *scene)
		want   verdict
	}{
		{"taken over", func(*promise, *scene) {}, kept},
		{"a service is down", func(_ *promise, s *scene) { delete(s.owners, "s1") }, broken},
		{"a lost node serves", func(_ *promise, s *scene) { s.owners["s1"] = "n1" }, broken},
		{"an idle survivor was reset", func(_ *promise, s *scene) { s.boots["n3"] = "new" }, broken},
		{"an idle survivor has no quorum", func(_ *promise, s *scene) { delete(s.members, "n3") }, broken},
		{"not noticed yet", func(_ *promise, s *scene) { s.members["n4"] = all }, broken},
		{"a bystander was restarted", func(_ *promise, s *scene) { s.changes["s2"] = 2 }, broken},
		{"that restart was announced", func(p *promise, s *scene) {
			s.changes["s2"], p.Effects = 2, []whatif.Effect{{Service: "service:s2"}}
		}, kept},
		{"the other side wins", siteAWins, broken},
		{"either side may win", func(p *promise, s *scene) { siteAWins(p, s); p.EitherSide = true }, kept},
		{"too cautious", func(p *promise, _ *scene) { p.Survives = false }, better},
		{"rightly cautious", func(p *promise, s *scene) { p.Survives, s.owners = false, nil }, predicted},
		{"a second fault", func(p *promise, s *scene) { p.void, s.owners = true, nil }, noPromise},
	} {
		p := &promise{
			Answer: whatif.Answer{
				Event: whatif.Event{Kind: whatif.SiteLoss, Nodes: all[:2]}, Survives: true, Survivors: all[2:],
			},
			from: "n3", services: []string{"s1", "s2"},
			before: scene{owners: map[string]string{"s1": "n1", "s2": "n4"}, members: map[string][]string{"n3": all}},
		}
		now := scene{
			owners: map[string]string{"s1": "n4", "s2": "n4"}, changes: map[string]int{"s1": 2},
			boots: map[string]string{}, members: map[string][]string{"n3": all[2:], "n4": all[2:]},
		}
		c.change(p, &now)
		err := p.survived(now, all, nil)
		if got := p.verdictFor(err == nil); got != c.want {
			t.Errorf("%s: %s (%v), want %s", c.name, got, err, c.want)
		}
	}
}

func TestPromise_WatchdogNeedsAReason(t *testing.T) {
	t.Parallel()
	const watch = "18:00:00.000 the watchdog resets n2\n"
	wantError(t, "a survivor", blameless(watch, "", map[string]bool{"n1": true}, nil), "n2 was reset")
	wantError(t, "a victim", blameless(watch, "", map[string]bool{"n2": true}, nil), "")
}

// The planner leaves out a story that it cannot read, so a typing error would go unnoticed.
func TestStories_AllArePlayed(t *testing.T) {
	t.Parallel()
	told, count, random := map[story]bool{}, newTally(), rand.New(rand.NewPCG(1, 1))
	for _, name := range []string{"1+1", "2+1d", "2+2m"} {
		cluster, err := parseShape(name)
		if err != nil || cluster.String() != name {
			t.Fatalf("%s is read as %s, %v", name, cluster, err)
		}
		for _, s := range storiesFor(cluster, nil) {
			told[s] = true
			for range 20 {
				p, err := s.draw(cluster, random)
				if err != nil || mustParse(t, p.String()).String() != p.String() {
					t.Fatalf("%q gives %q, %v", s.pattern, p, err)
				}
				count.add(&round{plan: p}, 0, false)
			}
		}
	}
	for _, s := range stories {
		if !told[s] {
			t.Errorf("%q suits no cluster", s.pattern)
		}
	}
	for _, a := range siteActions {
		if count.actions[a.name] == 0 {
			t.Errorf("%s is in no story", a.name)
		}
	}
}
