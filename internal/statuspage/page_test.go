package statuspage

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// now is when the pages of the tests are looked at.
var now = time.Unix(1797900000, 0).UTC()

// well is a cluster that needs nobody.
func well() Facts {
	proof := &api.Proof{Answers: []api.DeviceAnswer{{Outcome: api.OutcomeWorks}}}
	return Facts{
		Now: now,
		Proofs: []api.ProofStatus{
			{Name: "CNODE1", HasMethods: true, Member: true, Proof: proof},
			{Name: "CNODE2", HasMethods: true, Member: true, Proof: proof},
		},
		Status: &api.Status{Cluster: "ZHACLUSTER", Quorate: true, GroupMember: true, Local: 1,
			ConfigVersion: 1, Quorum: 1,
			Nodes: []api.Node{
				{ID: 1, Name: "CNODE1", Online: true, Local: true, RGManager: true, Votes: 1},
				{ID: 2, Name: "CNODE2", Online: true, RGManager: true, Votes: 1},
			},
			Services: []api.Service{
				{Name: "service:web", State: api.ServiceStarted, Owner: 1, Transition: now.Add(-3 * time.Hour),
					Reason: "CNODE2: [apache] old"},
				{Name: "service:db", State: api.ServiceStarted, Owner: 2, Transition: now.Add(-50 * time.Hour)},
			}},
		Domain: api.FenceDomain{Joined: true},
		Nodes: []api.FenceNode{{ID: 1, Name: "CNODE1", State: api.NodeMember},
			{ID: 2, Name: "CNODE2", State: api.NodeMember}},
	}
}

// TestJudge: each fault is on the page, with what helps; nothing unknown looks good.
func TestJudge(t *testing.T) {
	t.Parallel()
	victim := func(f *Facts) {
		f.Status.Nodes[1].Online, f.Status.Nodes[1].RGManager = false, false
		f.Nodes[1].State = api.NodeVictim
		db := &f.Status.Services[1]
		db.State = api.ServiceRecovering
		db.Wait = api.Wait{For: api.WaitForOwner, On: "CNODE2", Text: "waiting for confirmation that CNODE2 is off"}
	}
	var got strings.Builder
	for _, tc := range []struct {
		name   string
		change func(f *Facts)
		level  finding.Level
	}{
		{"all is well", func(*Facts) {}, finding.Good},
		{"a node is being fenced", victim, finding.Bad},
		{"it has no fence method, and fenced has not tried yet", func(f *Facts) {
			victim(f)
			f.Proofs[1] = api.ProofStatus{Name: "CNODE2"}
		}, finding.Bad},
		{"it cannot be fenced", func(f *Facts) {
			victim(f)
			f.History = []api.FenceOp{{Node: 2, OK: true, End: now.Add(-time.Hour)},
				{Node: 2, Agent: "fence_zvmip", Attempts: 4, End: now, Detail: "SMAPI refused the password"}}
		}, finding.Bad},
		{"no quorum, and a release that still says started", func(f *Facts) {
			f.Status.Nodes[1].Online, f.Nodes[1].State = false, api.NodeVictim
			f.Status.Quorate, f.Status.Nodes[0].RGManager = false, false
		}, finding.Bad},
		{"a service failed", func(f *Facts) {
			g := &f.Status.Services[1]
			g.State, g.Owner, g.LastOwner, g.Reason = api.ServiceFailed, 0, 2, "CNODE2: [fs] /dev/dasdc1 is in use"
		}, finding.Bad},
		{"a service runs nowhere",
			func(f *Facts) { f.Status.Services[0].State, f.Status.Services[0].Owner = api.ServiceStopped, 0 },
			finding.Bad},
		{"disabled and frozen", func(f *Facts) {
			f.Status.Services[0].State, f.Status.Services[0].Owner = api.ServiceDisabled, 0
			f.Status.Services[1].Flags = api.FlagFrozen
		}, finding.Warning},
		{"without a resource", func(f *Facts) { f.Status.Services[0].Flags = api.FlagPartial }, finding.Bad},
		{"locked", func(f *Facts) { f.Status.Locked = true }, finding.Warning},
		{"on standby", func(f *Facts) { f.Status.Nodes[1].Standby = true }, finding.Warning},
		{"maintenance mode", func(f *Facts) {
			f.Status.MaintenanceUntil, f.Status.MaintenanceBy = now, "fred as root: new switch"
			f.Domain.MaintenanceUntil, f.Domain.MaintenanceBy = now, "fred as root: new switch"
		}, finding.Bad},
		{"rgmanager does not answer", func(f *Facts) {
			f.RGManager, f.Status.Services = errors.New("rgmanager is not running on this node"), nil
		}, finding.Bad},
		{"rgmanager does not run elsewhere", func(f *Facts) { f.Status.Nodes[1].RGManager = false }, finding.Bad},
		{"fenced does not answer", func(f *Facts) { f.Fenced = errors.New("fenced is not running on this node") },
			finding.Bad},
		{"not in the fence domain", func(f *Facts) { f.Domain.Joined = false }, finding.Bad},
		{"frozen too long", func(f *Facts) { f.Domain.Stale = true }, finding.Bad},
		{"the quorum disk is lost", func(f *Facts) {
			f.Status.Nodes = append(f.Status.Nodes, api.Node{Name: "/dev/dasdq1", QDisk: true})
		}, finding.Bad},
		{"a member that nobody configured", func(f *Facts) {
			f.Status.Nodes = append(f.Status.Nodes,
				api.Node{ID: 3, Name: "CNODE3", Online: true, RGManager: true, Estranged: true})
		}, finding.Bad},
		{"nothing answers", func(f *Facts) {
			*f = Facts{
				RGManager: errors.New("no"), Engine: errors.New("the cluster engine is not running on this node"),
				Fenced: errors.New("fenced is not running on this node"),
			}
		}, finding.Bad},
	} {
		f := well()
		tc.change(&f)
		f.Signs.Searched = f.Awaited()
		p := Judge(f)
		if p.Level != tc.level {
			t.Errorf("%s: level %d, want %d", tc.name, p.Level, tc.level)
		}
		if (p.Level == finding.Good) != (len(p.Problems) == 0) {
			t.Errorf("%s: level %d with %d problems", tc.name, p.Level, len(p.Problems))
		}
		for _, x := range p.Problems {
			if x.Kind == "" || x.Level == finding.Bad && x.Remedy == "" {
				t.Errorf("%s: a problem has no kind or no remedy: %+v", tc.name, x)
			}
		}
		fmt.Fprintf(&got, "== %s\n%s\n", tc.name, p.Text(View{Now: now}))
	}
	f := well()
	victim(&f)
	p := Judge(f)
	b, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		t.Fatal(err)
	}
	fmt.Fprintf(&got, "== JSON\n%s\n== colours\n%q\n", b, p.Text(View{Now: now, Colour: true}))
	goldentest.Compare(t, "testdata/pages.golden", got.String())
}

func TestReached(t *testing.T) {
	t.Parallel()
	p := Judge(well())
	for want, is := range map[string][2]bool{
		"good": {true, true}, "quorate": {true, true}, "cnode2=online": {true, true}, "CNODE2=offline": {false, true},
		"CNODE2=up":   {false, false},
		"web=started": {true, true}, "service:web=started": {true, true}, "web=stopped": {false, true},
		"none=started": {false, false}, "web": {false, false}, "web=startd": {false, false},
	} {
		if reached, known := p.Reached(want); reached != is[0] || known != is[1] {
			t.Errorf("%s: reached %v, known %v", want, reached, known)
		}
	}
}

// A rgmanager that has just begun has no services yet: none of them is unknown.
func TestJudge_JustBegun(t *testing.T) {
	t.Parallel()
	f := well()
	if !Judge(f).Complete {
		t.Error("all is known, and counts as unknown")
	}
	f.Status.ConfigVersion, f.Status.Services = 0, nil
	if Judge(f).Complete {
		t.Error("what is not known yet counts as known")
	}
}
