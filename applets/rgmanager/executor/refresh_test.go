package executor

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

// probeEnds has the results of a probe: running, stopped, not installed, failed, promoted, failed while promoted, and
// two that have found nothing out.
var probeEnds = map[rune]AgentEnded{
	'r': foundRunning, 's': foundStopped, 'n': {Exit: resource.ExitNotInstalled}, 'f': {Exit: 1},
	'P': foundPromoted, 'F': {Exit: resource.ExitFailedPromoted},
	'?': {Unknown: true}, '!': {Unknown: true, Exit: resource.ExitNotRunning},
}

func TestRefresh_Answer(t *testing.T) {
	t.Parallel()
	const (
		agent  = `<service name="web"><ocf name="a" agent="x:y"/></service>`
		role   = twoAgents + `<service name="web"><promote service="data"/><script name="c" file="/c"/></service>`
		clone  = `<service name="web" copies="all"><script name="a" file="/a"/></service>`
		shared = `<resources><script name="a" file="/a"/></resources><service name="web"><script ref="a"/></service>` +
			`<service name="x" autostart="0"><script ref="a"/></service>`
	)
	for i, tc := range []struct {
		services string
		found    string // for the resources a, b and c; "-" is one that was left stopped, and "x" has no check
		started  bool
		want     record.ProbeResult
	}{
		{web, "", true, record.SeenWhole}, {web, "", false, record.SeenNothing},
		{twoScripts, "rr", false, record.SeenWhole}, {twoScripts, "rs", true, record.SeenPart},
		{twoScripts, "sn", true, record.SeenNothing}, {twoScripts, "r", true, record.SeenUnknown},
		{twoScripts, "?r", true, record.SeenUnknown}, {twoScripts, "s!", true, record.SeenUnknown},
		{twoScripts, "fs", true, record.SeenFault}, {twoScripts, "fs", false, record.SeenNothing},
		{twoScripts, "rf", false, record.SeenPart}, {twoScripts, "rx", false, record.SeenWhole},
		{twoScripts, "r-", true, record.SeenWhole}, {twoScripts, "r-", false, record.SeenPart},
		{agent, "f", false, record.SeenFault}, {agent, "P", false, record.SeenWhole},
		{clone, "f", false, record.SeenFault},
		{shared, "r", true, record.SeenWhole}, {shared, "r", false, record.SeenNothing},
		{role, "PPr", false, record.SeenWhole}, {role, "PPs", false, record.SeenPromoted},
		{role, "rrs", false, record.SeenNothing}, {role, "rrr", false, record.SeenPart},
		{role, "Prs", false, record.SeenPart}, {role, "rFs", false, record.SeenPart},
		{role, "r?s", false, record.SeenUnknown},
		{`<service name="other" copies="all" domain="only2"><ocf name="o" agent="x:y"/></service>` + twoAgents +
			`<service name="web"><promote service="data"/><promote service="other"/></service>`,
			"PP", false, record.SeenPart},
	} {
		p, found := newRig(t, 2, tc.services).proc(1), probeResults{}
		l := p.services.get(p.st.RecordsOf("service:web")[0].Name)
		l.setPossiblyRunning(false)
		l.EndStart(tc.started)
		for _, x := range p.services.all() {
			for _, n := range resourcesOf(x) {
				noteProbe(found, n, tc.found)
			}
		}
		if got := p.prober.probeResult(l, found); got != tc.want {
			t.Errorf("row %d, %q: the answer is %v, want %v", i, tc.found, got, tc.want)
		}
	}
}

// noteProbe gives the resource a, b or c its result, if there is one.
func noteProbe(found probeResults, n *resource.Node, results string) {
	for i, result := range results {
		switch {
		case !strings.HasSuffix(n.ID(), ":"+"abc"[i:i+1]):
			continue
		case result == '-':
			n.State, found[n] = resource.Disabled, foundStopped
		case result == 'x':
			n.Actions = nil
		default:
			found[n] = probeEnds[result]
		}
	}
}

// askToProbe makes a record wait for the answer of node 1, which then takes its first step.
func askToProbe(c *Core, l *localService) *state.Record {
	w := c.st.Records[l.Name()]
	w.Epoch++
	w.Refresh.Phase, w.PendingProbes = record.RefreshProbing, []cluster.NodeID{1}
	c.prober.runRefresh(l, w)
	return w
}

// An instance counts as promoted until probes prove the opposite.
func TestRefresh_FindsTheRole(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		found         rune
		before, after bool
	}{
		{'P', false, true}, {'F', false, true}, {'f', false, false}, {'r', false, false},
		{'P', true, true}, {'f', true, true}, {'r', true, false},
	} {
		for _, ofRole := range []bool{false, true} {
			b := newBench(t, 1, 2)
			b.l.FoundRole(tc.before)
			b.results["status"] = []AgentEnded{probeEnds[tc.found]}
			askToProbe(b.Core, map[bool]*localService{false: b.l, true: b.role}[ofRole])
			calls := strings.Count(b.run(), "status")
			if calls != 1 || b.l.Promoted() != tc.after || b.l.waitKnown != (tc.before == tc.after) {
				t.Errorf("%c, promoted %t: after %d probes it is promoted: %t, and knows its standby: %t",
					tc.found, tc.before, calls, b.l.Promoted(), b.l.waitKnown)
			}
		}
	}
}

func TestRefresh_OnlyPromotablesHaveARole(t *testing.T) {
	t.Parallel()
	mixed := strings.Replace(twoAgents, `name="b"`, `name="b" promotable="0"`, 1)
	for services, before := range map[string]bool{
		twoAgents: false, mixed + promoter: false,
		strings.Replace(mixed, `name="a"`, `name="a" promotable="0"`, 1) + promoter: true,
	} {
		r, l := withInstances(t, services)
		b := &bench{Core: r.proc(1).Core, results: map[string][]AgentEnded{"status": {foundRunning, foundPromoted}}}
		l.FoundRole(before)
		b.out = nil
		askToProbe(b.Core, l)
		if did := b.run(); did != "status, status" || l.Promoted() != before {
			t.Errorf("after %q it is promoted: %t; %s", did, l.Promoted(), services)
		}
	}
}

func TestRefresh_OldRoundIsDropped(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*bench){
		"":          func(*bench) {},
		"removed":   func(b *bench) { delete(b.st.Records, b.own.Name) },
		"new epoch": func(b *bench) { b.own.Epoch++ },
		"not asked": func(b *bench) { b.own.PendingProbes = nil },
		"corrected": func(b *bench) { b.prober.takeRefreshed(b.own) },
	} {
		b := newBench(t, 1, 2)
		b.during["status"] = func() { change(b); b.prober.dropOldRounds() }
		askToProbe(b.Core, b.l)
		round := b.l.probeRound
		b.agenda.all = name == "removed"
		b.run()
		goesOn := name == ""
		if (len(round.found) > 0) != goesOn || (len(b.prober.refreshing) > 0) != goesOn || b.l.Promoted() == goesOn ||
			b.agenda.all != (name == "removed") {
			t.Errorf("%q: it has found %v, and probes for %d services", name, round.found, len(b.prober.refreshing))
		}
	}
}

func TestRefresh_OneAnswerForEachRound(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*localService){
		"":               func(*localService) {},
		"another report": func(l *localService) { l.QueueReport(state.ReportMsg{Kind: state.ReportDone}) },
		"no round":       func(l *localService) { l.probeRound = nil },
		"an old round":   func(l *localService) { l.probeRound.epoch-- },
	} {
		b := newBench(t, 1, 2)
		w := askToProbe(b.Core, b.l)
		b.run()
		change(b.l)
		b.prober.runRefresh(b.l, w)
		answers := b.l.Report().Kind == state.ReportProbed
		if answers != (name == "") || answers && len(b.prober.refreshing) > 0 {
			t.Errorf("%q: the report is %+v", name, b.l.Report())
		}
	}
}

func TestRefresh_WaitsAsLongAsTheChecksMayTake(t *testing.T) {
	t.Parallel()
	for timeout, limit := range map[string]time.Duration{"1": RefreshLimit, "20": 40 * time.Second} {
		check := `><action name="status" depth="*" interval="1h" timeout="` + timeout + `"/></script>`
		r := newRig(t, 1, `<service name="web"><script name="a" file="/a"`+check+
			`<script name="b" file="/b"`+check+`</service>`)
		r.wait(TickEvery)
		r.slow["1: status a"] = true
		r.request(1, state.Refresh{Service: "service:web"})
		r.wait(limit - time.Millisecond)
		r.want("1: status a")
		r.wait(time.Millisecond)
		r.want("1: kill status a", "1: status a") // Its owner goes on checking it.
		r.wantLog(1, "Cannot tell whether script:a")
	}
}

func TestRefresh_RepeatsWhatFoundNothingOut(t *testing.T) {
	t.Parallel()
	b := newBench(t, 1, 2)
	b.results["status"] = []AgentEnded{{Unknown: true}, foundPromoted}
	w := askToProbe(b.Core, b.l)
	for range 2 {
		if did := b.run(); strings.Count(did, "status") != 1 {
			t.Errorf("between two pauses it does %q", did)
		}
		b.now = b.now.Add(repeatPause)
	}
	b.prober.runRefresh(b.l, w)
	if got := b.l.probeRound.seen; got != record.SeenWhole {
		t.Errorf("the answer is %v", got)
	}
}

func TestRefresh_Window(t *testing.T) {
	t.Parallel()
	var services strings.Builder
	for i := range refreshWindow + 2 {
		fmt.Fprintf(&services, `<service name="s%d"><script name="a%[1]d" file="/a%[1]d"/></service>`, i)
	}
	r := newRig(t, 1, services.String())
	for i := range refreshWindow + 2 {
		r.slow[fmt.Sprint("1: status a", i)] = true
		r.request(1, state.Refresh{Service: fmt.Sprint("service:s", i)})
	}
	before := len(r.running)
	r.still = true
	r.end("1: status a0")
	r.sendAll(Tick{})
	if before != refreshWindow || len(r.running) != refreshWindow {
		t.Errorf("%d probes run, and %d after one has ended", before, len(r.running))
	}
}

// The failed stop of leftovers counts, unless a failed check was the only sign of them.
func TestRefresh_FailedStopOfLeftovers(t *testing.T) {
	t.Parallel()
	for i, tc := range []struct {
		round   *probeRound
		running bool
		want    record.ProbeResult
	}{
		{&probeRound{seen: record.SeenFault}, false, record.SeenStopped},
		{&probeRound{seen: record.SeenFault}, true, record.SeenUnstoppable},
		{&probeRound{seen: record.SeenPart}, false, record.SeenUnstoppable},
		{nil, false, record.SeenUnstoppable},
	} {
		_, p, l, w := owner(t, web)
		l.setPossiblyRunning(tc.running)
		l.EndStop(false, false)
		l.probeRound = tc.round
		p.prober.strayStopped(&job{service: l}, false)
		if got := record.ProbeResult(l.Report().Code); got != tc.want || l.StopFailed() {
			t.Errorf("row %d: the answer is %v, want %v; the failure stays: %t", i, got, tc.want, l.StopFailed())
		}
		l.DropReport()
		l.BeginProbe(w.Epoch)
		w.Refresh.Phase = record.RefreshClearing
		p.prober.runRefresh(l, w)
		if l.job != nil {
			t.Errorf("row %d: it stops them twice in one round", i)
		}
	}
}

func TestRefresh_TakesTheCorrectedRecord(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		facts string
		seen  record.ProbeResult
		want  string
	}{
		{"degraded", record.SeenWhole, "started, running, check, adopted, repair"},
		{"", record.SeenWhole, "started, running, check"},
		{"degraded", record.SeenPart, "running, check"},
		{"degraded starting", record.SeenWhole, "running, check"},
		{"degraded stopped", record.SeenWhole, "running, repair"},
		{"stopped", record.SeenNothing, "repair"},
	} {
		_, p, l, w := owner(t, webWithPart(""))
		suppose(p.Core, w, tc.facts)
		a, b := l.Tree().Children[0], l.Tree().Children[1]
		a.State, a.NeedStart, b.NeedStart = resource.Failed, true, true
		l.probeRound = &probeRound{seen: tc.seen}
		p.prober.takeRefreshed(w)
		got := words(l.Started(), "started", l.PossiblyRunning(), "running", l.CheckRequested(), "check",
			a.State == resource.Started, "adopted", a.NeedStart, "repair")
		if got != tc.want || !b.NeedStart || l.probeRound != nil || !p.services.unsaved {
			t.Errorf("%+v: got %q; saved: %t", tc, got, p.services.unsaved)
		}
	}
}

func TestRefresh_OfAServiceThatIsNotKnownHere(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*Core, *localService){
		"no entry": func(c *Core, _ *localService) { clear(c.services.locals) },
		"no round": func(*Core, *localService) {},
		"no tree":  func(c *Core, l *localService) { l.setTree(nil); askToProbe(c, l) },
	} {
		_, p, l, w := owner(t, web)
		change(p.Core, l)
		p.prober.takeRefreshed(w)
		if l.CheckRequested() {
			t.Errorf("%s: it is checked", name)
		}
		p.Close()
	}
}

func TestRefresh_OwnerChecksAfterwards(t *testing.T) {
	t.Parallel()
	r, _ := withInstances(t, twoAgents)
	r.send(1, Check{Service: "service:data@n1"})
	r.slow["1: status a"] = true
	r.request(1, state.Refresh{Service: "service:data@n1"})
	probe := r.calls["1: status a"].Call
	r.end("1: status a")
	if check := r.calls["1: status a"].Call; !probe.Probe || !probe.Instance.Probe || check.Probe {
		t.Errorf("the probe is %+v, and the last check %+v", probe, check)
	}
}

func TestRefresh_RoleWithoutAnInstanceHere(t *testing.T) {
	t.Parallel()
	b := newBench(t, 2, 3)
	b.services.instances = nil
	w := askToProbe(b.Core, b.role)
	b.run()
	b.prober.runRefresh(b.role, w)
	if got := b.role.probeRound.seen; got != record.SeenNothing {
		t.Errorf("the answer is %v", got)
	}
}
