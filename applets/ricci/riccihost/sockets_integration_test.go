//go:build linux && (integration || system)

package riccihost

import (
	"bytes"
	"encoding/json"
	"net"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci/modclusterd"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/platformtest"
)

const loneConf = `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"/>` +
	`</clusternodes></cluster>`

// TestWorker_NodeInfo: modclusterd gets a secret that follows the key, and never the key.
func TestWorker_NodeInfo(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t).Add("n1", loneConf)
	ask := func() (b modclusterd.NodeInfo) {
		platformtest.Eventually(t, "a NodeInfo", func() error {
			conn, err := net.Dial("unix", n.Root+modclusterd.NodeInfoSocket)
			if err != nil {
				return err
			}
			defer conn.Close()
			return json.NewDecoder(conn).Decode(&b)
		})
		return b
	}
	if b := ask(); b.Seed != nil || b.Local != "n1" || b.View.Name != "c" {
		t.Errorf("without a key: %+v", b)
	}
	platformtest.Private(t, n.Root+modclusterd.NodeInfoSocket)
	platformtest.Private(t, n.Root+workerSocket)
	platformtest.Private(t, n.Root+api.NodeAPI.Socket())
	n.Write(corosyncconf.KeyPath, corosyncconf.PublicKey("c"))
	if ask().Seed != nil {
		t.Error("the public key counts as a secret")
	}
	n.Write(corosyncconf.KeyPath, strings.Repeat("a", 256))
	first := ask().Seed
	n.Write(corosyncconf.KeyPath, strings.Repeat("b", 256))
	if first == nil || bytes.Contains(first, []byte("aaaa")) || bytes.Equal(first, ask().Seed) {
		t.Errorf("the secret is %q", first)
	}
}
