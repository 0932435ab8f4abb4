package statuspage

import (
	"regexp"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestProofs(t *testing.T) {
	t.Parallel()
	answer := func(method string, o api.Outcome, detail string) api.DeviceAnswer {
		return api.DeviceAnswer{Method: method, Device: "d", Outcome: o, Detail: detail}
	}
	works, fails := answer("1", api.OutcomeWorks, ""), answer("2", api.OutcomeFailed, "no guest")
	untold := answer("0", api.OutcomeUnknown, "it has no status")
	type status = api.ProofStatus
	with := func(s status, answers ...api.DeviceAnswer) status {
		s.HasMethods, s.By = true, "b"
		if answers != nil {
			s.Proof = &api.Proof{Node: 1, Time: now, Since: now, Answers: answers}
		}
		return s
	}
	type problem struct {
		Level finding.Level
		Kind  finding.Kind
	}
	member := status{Member: true}
	for _, tc := range []struct {
		name          string
		status        status
		alone, victim bool
		proven        bool
		want          []problem
		// text and remedy are regular expressions for those of the problem.
		text, remedy string
	}{
		{name: "proven", status: with(member, works), proven: true},
		{name: "behind fence_kdump", status: with(member, untold, works), proven: true},
		{name: "no method", want: []problem{{Level: finding.Bad, Kind: "fencing-missing"}}},
		{name: "the only node needs none", alone: true},
		{name: "away", status: with(status{})},
		{name: "first proof", status: with(member),
			want: []problem{{Level: finding.Warning, Kind: "fencing-unproven"}},
			text: "in progress$", remedy: "^$"},
		{name: "switched off", status: with(status{Member: true, WaitReason: "why"}),
			want: []problem{{Level: finding.Warning, Kind: "fencing-unproven"}},
			text: "why$", remedy: `^run "haobox fence check"`},
		{name: "by itself", status: with(status{Member: true, SelfChecked: true}, works),
			want: []problem{{Level: finding.Warning, Kind: "fencing-unproven"}}},
		{name: "cannot tell", status: with(member, untold),
			want: []problem{{Level: finding.Warning, Kind: "fencing-unproven"}},
			text: "it has no status$", remedy: "^use"},
		{name: "changed", status: with(status{Member: true, ConfigChanged: true}, fails),
			want: []problem{{Level: finding.Warning, Kind: "fencing-changed"}}},
		{name: "old, without TLS", status: with(status{Member: true, Expired: true, Unrenewed: true}, works),
			want: []problem{{Level: finding.Warning, Kind: "fencing-proof-old"}},
			text: "without TLS$", remedy: `^run "haobox fence check".*fence_zvm`},
		{name: "old", status: with(status{Member: true, Expired: true}, works),
			want: []problem{{Level: finding.Warning, Kind: "fencing-proof-old"}}},
		{name: "failed", status: with(member, fails), want: []problem{{Level: finding.Bad, Kind: "fencing-broken"}},
			text: "a cannot be fenced: device d, checked by b: no guest"},
		{name: "a victim", status: with(status{}, fails), victim: true},
		{name: "one method", status: with(member, works, fails), proven: true,
			want: []problem{{Level: finding.Bad, Kind: "fencing-broken"}},
			text: "by method 2"},
		{name: "password", status: with(member, answer("1", api.OutcomeFailed, "BAD_USER_PW")),
			want:   []problem{{Level: finding.Bad, Kind: "fencing-broken"}},
			remedy: "^correct the password"},
		{name: "authority", status: with(member, answer("1", api.OutcomeDenied, "no")),
			want:   []problem{{Level: finding.Bad, Kind: "fencing-broken"}},
			remedy: "--retry-password"},
	} {
		tc.status.Name = "a"
		f, p := Facts{Proofs: []status{tc.status}}, &Page{}
		if !tc.alone {
			f.Proofs = append(f.Proofs, with(status{Name: "b"}, works))
		}
		if tc.victim {
			f.Domain.Victims = []cluster.NodeID{1}
		}
		p.judgeProofs(f)
		var got []problem
		for _, x := range p.Problems {
			got = append(got, problem{Level: x.Level, Kind: x.Kind})
			if !regexp.MustCompile(tc.text).MatchString(x.Text) {
				t.Errorf("%s: the text is %q, want %q", tc.name, x.Text, tc.text)
			}
			if !regexp.MustCompile(tc.remedy).MatchString(x.Remedy) {
				t.Errorf("%s: the remedy is %q, want %q", tc.name, x.Remedy, tc.remedy)
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
		if f.proven("a") != tc.proven {
			t.Errorf("%s: proven is %t", tc.name, !tc.proven)
		}
	}
}

// TestProofs_Unrenewed: a proof that still counts, but is not renewed, is no problem. Its age is shown.
func TestProofs_Unrenewed(t *testing.T) {
	t.Parallel()
	proof := &api.Proof{Time: now, Answers: []api.DeviceAnswer{{Outcome: api.OutcomeWorks}}}
	var p Page
	p.judgeProofs(Facts{Proofs: []api.ProofStatus{
		{Name: "a", HasMethods: true, Member: true, Proof: proof},
		{Name: "b", HasMethods: true, Member: true, Proof: proof, Unrenewed: true},
	}})
	want := regexp.MustCompile(`^\nThe fencing of b was last proven at .* without TLS; .*\n$`)
	if text := p.remarksText(); p.Problems != nil || !want.MatchString(text) {
		t.Errorf("got %q, and the problems %v", text, p.Problems)
	}
}
