package statuspage

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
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
	member := status{Member: true}
	for _, tc := range []struct {
		name          string
		status        status
		alone, victim bool
		proven        bool
		// want is the level, the kind, and then a part of the text and the remedy.
		want, part string
	}{
		{name: "proven", status: with(member, works), proven: true},
		{name: "behind fence_kdump", status: with(member, untold, works), proven: true},
		{name: "no method", want: "2 fencing-missing"},
		{name: "the only node needs none", alone: true},
		{name: "away", status: with(status{})},
		{name: "first proof", status: with(member), want: "1 fencing-unproven", part: "in progress|."},
		{name: "switched off", status: with(status{Member: true, WaitReason: "why"}), want: "1 fencing-unproven",
			part: `why|run "haobox fence check"`},
		{name: "by itself", status: with(status{Member: true, SelfChecked: true}, works),
			want: "1 fencing-unproven"},
		{name: "cannot tell", status: with(member, untold), want: "1 fencing-unproven",
			part: "it has no status|use"},
		{name: "changed", status: with(status{Member: true, ConfigChanged: true}, fails),
			want: "1 fencing-changed"},
		{name: "old", status: with(status{Member: true, Expired: true}, works), want: "1 fencing-proof-old"},
		{name: "failed", status: with(member, fails), want: "2 fencing-broken",
			part: "a cannot be fenced: device d, checked by b: no guest"},
		{name: "a victim", status: with(status{}, fails), victim: true},
		{name: "one method", status: with(member, works, fails), proven: true, want: "2 fencing-broken",
			part: "by method 2"},
		{name: "password", status: with(member, answer("1", api.OutcomeFailed, "BAD_USER_PW")),
			want: "2 fencing-broken",
			part: "|correct the password"},
		{name: "authority", status: with(member, answer("1", api.OutcomeDenied, "no")), want: "2 fencing-broken",
			part: "--retry-password"},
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
		got, text := "", ""
		for _, x := range p.Problems {
			got, text = got+fmt.Sprint(int(x.Level), " ", x.Kind), x.Text+"|"+x.Remedy+"."
		}
		if got != tc.want || !strings.Contains(text, tc.part) || f.proven("a") != tc.proven {
			t.Errorf("%s: %q, %q, proven: %v", tc.name, got, text, f.proven("a"))
		}
	}
}
