package setup

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestEntry_RefusesForeignAltName(t *testing.T) {
	t.Parallel()
	m := Machine{Node: &configapply.Node{Env: platformtest.NewEnv(t).Env}}
	_, err := m.Entry(t.Context(), Options{NodeName: "n3", AltNames: []string{"198.51.100.213"}}, netip.Addr{})
	if err == nil || !strings.Contains(err.Error(), "198.51.100.213 is not an address of this machine") {
		t.Errorf("got %v, want a refusal of the address", err)
	}
}
