package service

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
)

func TestRivalOf(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, owner, promoted, want string }{
		{"still stopped", "", "n2", ""},
		{"promoted by an earlier leader", "n1", "n1", ""},
		{"the former primary is running again", "n2", "n2", "n2"},
		{"another node is being promoted", "n3", "n2", "n3"},
		{"another node has run it", "", "n3", "n3"},
	} {
		role := &api.Service{OwnerName: c.owner, Replication: &api.Replication{Primary: c.promoted}}
		if got := rivalOf(role, "n1", "n2"); got != c.want {
			t.Errorf("%s: the rival of n1 is %q, want %q", c.name, got, c.want)
		}
	}
}
