package main

import (
	"slices"
	"strings"
	"testing"
)

func drawn(t *testing.T, cluster shape, o options) (plans []plan) {
	t.Helper()
	p, err := newPlanner(cluster, o)
	if err != nil {
		t.Fatal(err)
	}
	for number := range 1500 {
		plans = append(plans, p.plan(7, number))
	}
	return plans
}

func mustParse(t *testing.T, line string) plan {
	t.Helper()
	p, err := parsePlan(line, shape{count: 3})
	if err != nil {
		t.Fatalf("%q: %v", line, err)
	}
	return p
}

func TestPlan_LineIsTheRound(t *testing.T) {
	t.Parallel()
	o := options{oracle: true, with: []string{"change"}}
	again := drawn(t, shape{count: 5, qdisk: true}, o)
	for i, p := range drawn(t, shape{count: 5, qdisk: true}, o) {
		if p.String() != again[i].String() {
			t.Fatalf("round %d is %q, and then %q", i, p, again[i])
		}
		p.owners, p.hardened = []string{"n2", "n2", "n5", "n1", "n4"}, i%2 == 0
		read := mustParse(t, p.String())
		same := func(a, b step) bool {
			return a.action == b.action && a.pause == b.pause && slices.Equal(a.args, b.args)
		}
		if read.shape != p.shape || read.hardened != p.hardened || !slices.Equal(read.owners, p.owners) ||
			!slices.EqualFunc(read.steps, p.steps, same) {
			t.Fatalf("%q is read as %q", p, read)
		}
	}
}

func TestPlan_HalfIsHardened(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		options options
		// want is how many of 40 rounds are hardened, for the seeds 1 and 2.
		want [2]int
	}{
		{"each lab takes turns", options{}, [2]int{20, 20}},
		{"a kept node never boots again", options{keep: "n1"}, [2]int{0, 40}},
		{"identity keeps its snapshots", options{identity: true}, [2]int{0, 40}},
	} {
		var got [2]int
		for i := range got {
			for number := 1; number <= 40; number++ {
				if c.options.hardens(i+1, number) {
					got[i]++
				}
			}
		}
		if got != c.want {
			t.Errorf("%s: %v rounds are hardened, want %v", c.name, got, c.want)
		}
	}
}

func TestPlan_Actions(t *testing.T) {
	t.Parallel()
	optionals := []string{"change", "little-memory"}
	for _, c := range []struct {
		name    string
		cluster shape
		options options
		drawn   func(a *action) bool
	}{
		{"everything", shape{count: 3, qdisk: true}, options{oracle: true, with: optionals}, func(a *action) bool {
			return !a.is(needsDatabase | identity)
		}},
		{"no disk, no oracle", shape{count: 3}, options{}, func(a *action) bool {
			return !a.is(needsDisk|needsDatabase|optional) && a.name != "lose" && a.name != "advice"
		}},
		{"a database", shape{count: 3, qdisk: true, database: true}, options{oracle: true}, func(a *action) bool {
			return !a.is(spoils|solitary|gray|needsScripts|identity) &&
				!slices.Contains(serviceActions, a) && !slices.Contains(configActions, a)
		}},
		{"identity", shape{count: 2, qdisk: true}, options{only: expandGroups([]string{"identity"})},
			func(a *action) bool { return a.is(identity) }},
		{"only a database", shape{count: 2, database: true}, options{only: expandGroups([]string{"database"})},
			func(a *action) bool { return a.is(needsDatabase) && !a.is(calls|needsThree) }},
		{"only one", shape{count: 2}, options{only: []string{"hang"}}, func(a *action) bool {
			return a.name == "hang"
		}},
	} {
		count := newTally()
		for _, p := range drawn(t, c.cluster, c.options) {
			count.add(&round{plan: p}, 0, false)
		}
		for _, a := range actions {
			if got := count.actions[a.name] > 0; got != (c.drawn(a) && !a.is(needsSites)) {
				t.Errorf("%s: %s was drawn %d times", c.name, a.name, count.actions[a.name])
			}
		}
	}
	for _, only := range []string{"hung", "kill-qdiskd"} {
		if _, err := newPlanner(shape{count: 3}, options{only: []string{only}}); err == nil {
			t.Errorf("-only %s is accepted", only)
		}
	}
}

func TestPlan_IsFair(t *testing.T) {
	t.Parallel()
	for _, cluster := range []shape{{count: 2, qdisk: true}, {count: 3}, {count: 2, database: true}} {
		for _, p := range drawn(t, cluster, options{oracle: true, keep: "n1", with: []string{"change"}}) {
			for i, s := range p.steps {
				switch {
				case s.node() == "n1" || s.name == "link" && s.arg(aPeer) == "n1":
					t.Errorf("%q harms the node that is kept", p)
				case s.node() != "" && s.node() == s.arg(aPeer):
					t.Errorf("%q has a node as its own peer", p)
				case s.name == "lose" && (p.has(hidden) || i != len(p.steps)-1):
					t.Errorf("%q asks the judge about a fault that it cannot know", p)
				case slices.ContainsFunc(p.steps[:i], func(x step) bool { return senseless(s, x) || senseless(x, s) }):
					t.Errorf("%q cannot be judged", p)
				}
			}
		}
	}
}

func TestPlan_BadLines(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"":                       "not a step",
		"logoff n1":              "not a step",
		"logoff n1 +1 hang n2":   "not a step",
		"explode n1 +1":          "no action",
		"logoff +1":              "takes 1",
		"logoff n4 +1":           "one of n1, n2, n3",
		"logoff n1 +1.2.3":       "duration",
		"1: lock +1":             "not a cluster",
		"3 on n1,n2: lock +1":    "one node for each",
		"3 on n1,n2,n4: lock +1": "one node for each",
	} {
		_, err := parsePlan(line, shape{count: 3})
		wantError(t, line, err, want)
	}
}

func TestPlan_Bystanders(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ steps, doomed, want string }{
		{"lock +1", "", "s1 s2 s3"},
		{"restart n1 +1", "", "s3"},
		{"move s1 n3 +1", "", "s2 s3"},
		{"bad-stop s2 +1", "n1", "s3"},
		{"lock +1 disarm +1", "", ""},
	} {
		got := mustParse(t, "3 on n1,n1,n3: "+c.steps).bystanders(func(n string) bool { return n == c.doomed })
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: %v, want %s", c.steps, got, c.want)
		}
	}
}

func TestPlan_RolesBecomeNodes(t *testing.T) {
	t.Parallel()
	const line = "3r: link primary spare +1 move db standby +2"
	p := mustParse(t, line)
	cast := plan{shape: p.shape, steps: p.cast("n3", "n1")}
	if want := "3r: link n3 n2 +1 move db n1 +2"; cast.String() != want || p.String() != line {
		t.Errorf("%q is played as %q, want %q", p, cast, want)
	}
}

func TestTally_CountsOnlyFaultsThatWereMade(t *testing.T) {
	t.Parallel()
	count := newTally()
	p := mustParse(t, "2r: lock-table head +1 move db standby +1 blackout +1 lock-table pg_class +1")
	count.add(&round{plan: p, missed: []string{"lock-table"}}, 0, false)
	const want = "2 faults: blackout 1, lock-table 1\n2 faults by cluster: 2r 2\n"
	if !strings.Contains(count.String(), want) {
		t.Errorf("the tally is %q, and lacks %q", count, want)
	}
}
