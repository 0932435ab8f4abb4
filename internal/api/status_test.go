package api_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
)

func TestClosest(t *testing.T) {
	t.Parallel()
	s := &api.Status{Nodes: []api.Node{{Name: "lnxa"}, {Name: "lnxb"}, {Name: "other"}}}
	for _, tc := range []struct {
		in   string
		want []string
	}{
		{"zzz", nil}, {"lnx", []string{"lnxa", "lnxb"}}, {"lnxa.example.org", []string{"lnxa"}},
		{"o", []string{"other"}},
	} {
		if diff := cmp.Diff(tc.want, s.Closest(tc.in)); diff != "" {
			t.Errorf("%s: (-want +got)\n%s", tc.in, diff)
		}
	}
}
