package drill

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
)

func TestTakeoverNode(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, owner string
		now         *api.Service
		want        string
	}{
		{"a takeover", "n2", &api.Service{LastOwnerName: "n1"}, "n2"},
		{"a takeover at the second try", "n3", &api.Service{LastOwnerName: "n2"}, "n3"},
		{"a failback has followed", "n1", &api.Service{LastOwnerName: "n2"}, "n2, from where it has returned to n1"},
		{"it has waited for the victim", "n1", &api.Service{LastOwnerName: "n1"}, "n1"},
		{"no last owner is known", "n1", &api.Service{}, "n1"},
		{"no status", "n1", nil, "n1"},
	} {
		if got := takeoverNode("n1", tc.owner, tc.now); got != tc.want {
			t.Errorf("%s: got %q, want %q", tc.name, got, tc.want)
		}
	}
}
