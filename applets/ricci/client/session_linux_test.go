//go:build linux

package client

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
)

// TestSession_NamesThePerson: the node's log must say who is behind sudo.
func TestSession_NamesThePerson(t *testing.T) {
	t.Parallel()
	env, r := desk(t), ricci.Run("cluster", "get_cluster.conf")
	env.Vars["SUDO_USER"] = "ann"
	users := make(chan string, 1)
	node := scripted(t, func(got *ricci.Request) ricci.Module { users <- got.User; return ricci.Module{} }, nil)
	d := &Dialer{Env: env.Env, Port: int(netip.MustParseAddrPort(node.Address).Port())}
	s, err := d.connect(t.Context(), "n1", "127.0.0.1")
	check(t, err)
	defer s.Close()
	_, err = s.do(callLimit, r)
	check(t, err)
	if user := <-users; !strings.HasPrefix(user, "ann as ") {
		t.Errorf("the node is told %q", user)
	}
}
