package fenced

import (
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

func TestRestriction(t *testing.T) {
	t.Parallel()
	r := restriction{api.FenceRestriction{Methods: map[string]string{"n1": "disk", "n2": "gone"}}, time.Unix(100, 0)}
	for _, tc := range []struct {
		node string
		age  time.Duration
		want int
	}{{"n1", 0, 2}, {"n1", api.RestrictionLease, 0}, {"n1", -time.Hour, 0}, {"n2", 0, 0}, {"n3", 0, 0}} {
		n := &config.Node{Name: tc.node, Methods: []config.Method{{Name: ""}, {Name: "disk"}}}
		if got := r.method(r.since.Add(tc.age), n); got != tc.want {
			t.Errorf("%s after %v: got method %d, want %d", tc.node, tc.age, got, tc.want)
		}
	}
}
