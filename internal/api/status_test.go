package api

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestClosest(t *testing.T) {
	t.Parallel()
	s := &Status{Nodes: []Node{{Name: "lnxa"}, {Name: "lnxb"}, {Name: "other"}}}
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
