//go:build linux && (integration || system)

package luci

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
)

// TestAddCluster_Fingerprint: the password goes only to a node with the certificate that was given.
func TestAddCluster_Fingerprint(t *testing.T) {
	t.Parallel()
	node := nodetest.New(t).
		Add("n1", `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"/>
</clusternodes></cluster>`)
	add := func(options ...string) string {
		cmd := node.Command(t.Context(),
			append([]string{"luci", "--state", "/luci", "--add-cluster", "n1=" + node.Host}, options...)...)
		cmd.Stdin = strings.NewReader(nodetest.Password + "\n")
		out, _ := cmd.CombinedOutput() // the text says how it went
		return string(out)
	}
	for _, options := range [][]string{nil, {"--fingerprint", strings.Repeat("0", 64)}} {
		if out := add(options...); !strings.Contains(out, "nothing was sent") || node.Asked() != "" {
			t.Errorf("with %q: %s%s", options, out, node.Asked())
		}
	}
	if out := add("--fingerprint", "n1="+
		strings.TrimSpace(node.Run("ricci", "--fingerprint"))); !strings.Contains(out, "Added cluster c ") {
		t.Errorf("with its fingerprint: %s", out)
	}
}
