package statuspage

import (
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

func levelOf(p *Page, kind finding.Kind) string {
	if i := slices.IndexFunc(p.Problems, func(x finding.Finding) bool { return x.Kind == kind }); i >= 0 {
		text, _ := p.Problems[i].Level.MarshalText()
		return string(text)
	}
	return "none"
}

func TestNoRedundancy_OfAService(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		suspects []string
		gap      whatif.Gap
		want     string
	}{
		"it has failed on its standby": {[]string{"CNODE2"}, whatif.Gap{Suspect: "CNODE2", Text: "x"}, "bad"},
		"a further node takes it":      {[]string{"CNODE2"}, whatif.Gap{}, "good"},
		"it is frozen":                 {[]string{"CNODE2"}, whatif.Gap{Text: "x"}, "busy"},
		"its domain has one node":      {nil, whatif.Gap{Text: "x"}, "none"},
	} {
		f, forecast := well(), whatif.Forecast{}
		f.Status.Services[0].Suspects = c.suspects
		if c.gap.Topic, c.gap.Service = whatif.OfService, "service:web"; c.gap.Text != "" {
			forecast.Gaps = []whatif.Gap{c.gap}
		}
		f.Schedule = Recorded(map[string]whatif.Forecast{"node CNODE1": forecast, "node CNODE2": {}})
		if p := Judge(f); levelOf(p, KindNoRedundancy) != c.want || p.OK() == (c.want == "bad") {
			t.Errorf("%s: the problems are %v, want the level %s", name, p.Problems, c.want)
		}
	}
}

// alerted is an event about a problem, with the number of the change that it follows.
type alerted struct {
	Change  int
	Event   api.EventKind
	Problem finding.Kind
}

// play lets three minutes pass after each change, and returns the alerts.
func play(f Facts, changes ...func(*Facts)) (alerts []alerted, last *Page) {
	for i, change := range changes {
		change(&f)
		for range 12 {
			var events []api.Event
			f.Now, last = f.Now.Add(AlertDelay), Judge(f)
			f.Memory, events = f.Memory.Step(f, last)
			for _, e := range events {
				alerts = append(alerts, alerted{Change: i, Event: e.Kind, Problem: e.Problem.Kind})
			}
		}
	}
	return alerts, last
}

func TestNoRedundancy_OfANode(t *testing.T) {
	t.Parallel()
	for reason, want := range map[string]string{"": "bad", "fence_check is off": "none"} {
		_, p := play(well(), func(f *Facts) { f.Proofs[1].ConfigChanged, f.Proofs[1].WaitReason = true, reason })
		if got := levelOf(p, KindNoRedundancy); got != want {
			t.Errorf("without a proof, because of %q: the level is %s, want %s", reason, got, want)
		}
	}
	f := well()
	f.Proofs[1].ConfigChanged = true
	if p := Judge(f); levelOf(p, KindNoRedundancy) != "none" {
		t.Errorf("the first check has no time: %v", p.Problems)
	}
}

func TestNoRedundancy_EndsBesideAChosenReason(t *testing.T) {
	t.Parallel()
	got, _ := play(well(), func(f *Facts) {
		strands(f, "no other node may run service:web")
		f.Proofs[0].ConfigChanged = true
	}, func(f *Facts) { f.Proofs[0].ConfigChanged = false })
	want := []alerted{
		{Change: 0, Event: api.EventProblemBegan, Problem: KindNoRedundancy},
		{Change: 1, Event: api.EventProblemEnded, Problem: KindNoRedundancy},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the alerts (-want +got):\n%s", diff)
	}
}

func TestProblem_EndsOnlyWithItsCause(t *testing.T) {
	t.Parallel()
	heal := func(f *Facts) {
		now, memory := f.Now, f.Memory
		*f = well()
		f.Now, f.Memory = now, memory
	}
	lacks := func(f *Facts) { f.Status.Nodes[1].Lacks = []api.Shortfall{{Service: "service:web", Text: "no disk"}} }
	for kind, changes := range map[finding.Kind][][]func(*Facts){
		KindFencingBroken: {{
			func(f *Facts) {
				f.Proofs[1].Proof = &api.Proof{Node: 2, Answers: []api.DeviceAnswer{{Outcome: api.OutcomeFailed}}}
			},
			func(f *Facts) {
				f.Status.Nodes[1].Online, f.Nodes[1].State = false, api.NodeVictim
				f.Domain.Victims = append(f.Domain.Victims, 2)
			},
		}},
		KindNotReady: {
			{lacks, func(f *Facts) { f.Status.Nodes[1].Online, f.Status.Nodes[1].Lacks = false, nil }},
			{lacks, func(f *Facts) { f.Status.Nodes[1].Standby = true }},
		},
		KindUnhealthy: {{
			func(f *Facts) { f.Status.Services[0].Health.State = api.HealthFailing },
			func(f *Facts) { f.Status.Services[0].Health.State, f.Status.Services[0].Flags = "", api.FlagFrozen },
		}},
	} {
		for _, steps := range changes {
			if _, p := play(well(), steps...); levelOf(p, kind) == "none" || len(p.Incidents()) == 0 {
				t.Errorf("%s has left the list: %v", kind, p.Problems)
			}
			got, _ := play(well(), append(steps, heal)...)
			want := []alerted{
				{Change: 0, Event: api.EventProblemBegan, Problem: kind},
				{Change: 2, Event: api.EventProblemEnded, Problem: kind},
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("the alerts (-want +got):\n%s", diff)
			}
		}
	}
}

func TestOutage_IsTheProblemOfItsService(t *testing.T) {
	t.Parallel()
	f := well()
	f.Now = f.Now.Add(time.Minute)
	f.Status.Services[0].Health = api.ServiceHealth{
		Check: "tcp://:1", State: api.HealthFailing, Outage: true, Text: "eth1 has no link",
	}
	if got := Judge(f).Incidents()[0].Headline; got != "web is not serving: eth1 has no link" {
		t.Errorf("the headline is %q", got)
	}
}
