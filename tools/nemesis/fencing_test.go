package main

import "testing"

func TestFencing_FaultsOftenLastLongEnough(t *testing.T) {
	t.Parallel()
	for _, cluster := range []shape{{count: 2}, {count: 3}, {count: 2, qdisk: true}, {count: 3, database: true}} {
		plans := drawn(t, cluster, options{oracle: true})
		lasting, delayed, late := 0, 0, 0
		for _, p := range plans {
			if !p.has(needsFencing) || p.steps[len(p.steps)-1].pause < ringTime(cluster.token())+shortestFencing {
				continue
			}
			lasting++
			if p.has(delaysFencing) {
				delayed++
			}
			if p.has(outlives) {
				late++
			}
		}
		if lasting < len(plans)/5 || delayed < len(plans)/6 || late < len(plans)/14 {
			t.Errorf("%s: a failure lasts for a fencing in only %d of %d rounds; z/VM delays that in %d, and "+
				"executes orders late in %d", cluster, lasting, len(plans), delayed, late)
		}
	}
}

func TestFencing_OneWinner(t *testing.T) {
	t.Parallel()
	const first, second = "10:00:01.000 N1 logoff\n", "10:00:02.000 N2 logoff\n"
	for _, c := range []struct{ name, round, power, want string }{
		{"one side wins", "2: isolate n1 +20", first + "10:00:02.000 N1 logon\n" + first, ""},
		{"both are shot", "2: isolate n1 +20", first + second, "no winner"},
		{"both are shot late", "2: smapi-away +1 hang n1 +20", first + second, "no winner"},
		{"the other has a fault too", "2: isolate n1 +1 logoff n2 +20", first + second, ""},
		{"an order takes longer than a turn", "2: smapi-late 13s +1 isolate n1 +20", first + second, "no winner"},
		{"a disk decides without turns", "2q: smapi-late 13s +1 isolate n1 +20", first + second, "no winner"},
		{"a third node is left", "3: isolate n1 +20", first + second, ""},
	} {
		wantError(t, c.name, mustParse(t, c.round).oneWinner(c.power), c.want)
	}
}

func TestFencing_NextBoot(t *testing.T) {
	t.Parallel()
	const round, reboot = "3: smapi-late 18s +1 hang n1 +20", "23:59:50.000 N1 logoff\n23:59:51.000 N1 logon\n"
	for _, c := range []struct {
		name, round, power, want string
		mustReturn               bool
	}{
		{"one reboot", round, reboot, "", true},
		{"the leftover hits", round, reboot + "00:00:05.000 N1 logoff\n", "earlier boot", true},
		{"a new fencing", round, reboot + "00:00:10.000 N1 logoff\n", "", true},
		{"the node that fences is lost too", round, reboot + "23:59:55.000 N2 logoff\n", "", false},
		{"nobody was fenced", round, "", "", false},
		{"z/VM is quick", "3: hang n1 +20", reboot + "23:59:55.000 N1 logoff\n", "", false},
		{"the nemesis logs it off", "3: smapi-late 18s +1 bounce n1 +5", reboot + "23:59:55.000 N1 logoff\n", "",
			false},
	} {
		p := mustParse(t, c.round)
		wantError(t, c.name, p.nextBoot(c.power), c.want)
		if got := p.mustReturn("n1", c.power); got != c.mustReturn {
			t.Errorf("%s: mustReturn() = %v", c.name, got)
		}
	}
}

func TestRound_OwesPromise(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name     string
		options  options
		cluster  shape
		verdicts []verdict
		want     bool
	}{
		{name: "no loss", options: options{oracle: true}, want: true},
		{name: "only a warning", options: options{oracle: true}, verdicts: []verdict{predicted, better}, want: true},
		{name: "a promise was kept", options: options{oracle: true}, verdicts: []verdict{noPromise, kept}},
		{name: "without the oracle"},
		{name: "identity", options: options{oracle: true, identity: true}},
		{name: "a pair that needs both copies", options: options{oracle: true},
			cluster: shape{count: 2, twoCopies: true}},
		{name: "sites", options: options{oracle: true}, cluster: shape{count: 2, inA: 1}},
	} {
		r := (&cluster{options: c.options}).newRound(plan{shape: c.cluster})
		for _, v := range c.verdicts {
			r.promises = append(r.promises, &promise{verdict: v})
		}
		if got := r.owesPromise(); got != c.want {
			t.Errorf("%s: owesPromise() = %v, want %v", c.name, got, c.want)
		}
	}
}

func TestTally_TooFewPromises(t *testing.T) {
	t.Parallel()
	for unpromised, want := range map[int]bool{0: false, 5: false, 6: true} {
		if got := (tally{rounds: 10, unpromised: unpromised}).tooFewPromises(); got != want {
			t.Errorf("%d of 10 rounds without a promise: %v, want %v", unpromised, got, want)
		}
	}
}
