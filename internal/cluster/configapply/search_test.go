//go:build linux

package configapply

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// A backup from when n1 was alone does not know n2, whose corosync calls n1.
func TestSearch_LaterNode(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, key, fault string
		patience         time.Duration
	}{
		{name: "the same key", key: "saved", patience: platformtest.Patience},
		{name: "another key", key: "later", fault: "corosync on 127.0.0.1 is contacting this node",
			patience: askEvery},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			file := `<cluster name="c" config_version="7"/>`
			state := PeerState{
				Keys: NewKeys([]byte(tc.key), true, nil), Own: Packet{Node: "n2", Version: 7, State: Quorate},
				File: []byte(file),
			}
			n2, err := OpenPeers(0, func() PeerState { return state }, nil)
			if err != nil {
				t.Fatal(err)
			}
			defer n2.Close()
			heard, err := listenForCallers([]netip.Addr{netip.MustParseAddr("127.0.0.1")}, []int{0})
			if err != nil {
				t.Fatal(err)
			}
			defer heard.close()
			platformtest.Eventually(t, "the call of n2", func() error {
				_, err := n2.conn.WriteTo([]byte("ping"), heard.conns[0].LocalAddr())
				if heard.all() == nil {
					return fmt.Errorf("nobody was heard; sending: %v", err)
				}
				return nil
			})
			doc, err := config.Parse("", fmt.Appendf(nil, `<cluster name="c"><cman port="%d"/></cluster>`,
				n2.conn.LocalAddr().(*net.UDPAddr).Port+1))
			if err != nil {
				t.Fatal(err)
			}
			env := platformtest.NewEnv(t).Env
			env.Clock = platform.SystemClock{}
			found, err := (&Node{Env: env}).begin(Options{}).search(t.Context(),
				[]KnownConfig{{config.Decode(doc), []byte("saved")}}, heard, tc.patience)
			if tc.fault != "" && !strings.Contains(fmt.Sprint(err), tc.fault) ||
				tc.fault == "" && (err != nil || !found.Quorate || found.Conf.Version != 7) {
				t.Errorf("found %+v, %v; want the fault %q", found, err, tc.fault)
			}
		})
	}
}
