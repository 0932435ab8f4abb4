//go:build linux

package fencedhost

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
)

func TestHasOnlyOtherSuccessors(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		services []api.Service
		want     bool
	}{
		"no successor":               {[]api.Service{{Owner: 1}}, false},
		"one of two successors":      {[]api.Service{{Owner: 1, Successor: "n3"}, {Owner: 1, Successor: "n2"}}, false},
		"successor of another owner": {[]api.Service{{Owner: 1, Successor: "n3"}, {Owner: 3, Successor: "n2"}}, true},
	} {
		if got := hasOnlyOtherSuccessors(tc.services, 1, "n2"); got != tc.want {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
