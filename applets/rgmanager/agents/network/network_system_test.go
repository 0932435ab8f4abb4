//go:build linux && system

package network

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// TestReal_NetworkManagers starts a virtual address while the real systemd-networkd
// and the real NetworkManager set up its interface again, which takes the
// interface's own address away for a moment.
func TestReal_NetworkManagers(t *testing.T) {
	systemdtest.Need(t)
	t.Parallel()
	bin := cmdtest.Build(t)
	for _, tc := range []struct{ name, prepare, anew string }{
		{"systemd-networkd", "rm -f /etc/systemd/system/systemd-networkd.service; systemctl daemon-reload; " +
			"systemctl start systemd-networkd", "networkctl reconfigure eth0"},
		{"NetworkManager", "systemctl start NetworkManager && nmcli device set eth0 managed yes && " +
			"nmcli connection add type ethernet ifname eth0 con-name own ipv4.method manual ipv4.addresses " +
			"10.77.0.1/24 ipv6.method disabled && " +
			"nmcli connection up own", "nmcli connection up own"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			m := systemdtest.Start(t, systemdtest.Options{
				Files: map[string]string{
					"/etc/systemd/network/eth0.network": "[Match]\nName=eth0\n[Network]\nAddress=10.77.0.1/24\n" +
						"LinkLocalAddressing=no\n",
					"/etc/NetworkManager/conf.d/test.conf": "[main]\nplugins=keyfile\n[device]\n" +
						"match-device=interface-name:eth0\nmanaged=1\n",
				},
				Binds: map[string]string{"/usr/sbin/ip.sh": bin},
				Setup: "ip link add eth0 type veth peer name eth1; ip link set eth0 up; ip link set eth1 up; " +
					"rm -f $ROOT/etc/network/interfaces; mkdir -p $ROOT/etc/NetworkManager/system-connections",
			})
			run := func(script string) (string, error) {
				out, err := m.Command("timeout", "300", "sh", "-c", script).CombinedOutput()
				return strings.TrimSpace(string(out)), err
			}
			must := func(script string) string {
				t.Helper()
				out, err := run(script)
				if err != nil {
					t.Fatalf("%s: %v\n%s", script, err, out)
				}
				return out
			}
			must(tc.prepare)
			own := func() error {
				out, err := run("ip -4 -o addr show dev eth0")
				if err == nil && !strings.Contains(out, " 10.77.0.1/24 ") {
					err = errors.New("no address: " + out)
				}
				return err
			}
			platformtest.Eventually(t, tc.name+" sets up the interface", own)
			// It may be taken away along with the rest; a start and a stop work anyway.
			agent := "OCF_RESKEY_address=10.77.0.100 OCF_RESKEY_check_duplicate=0 ip.sh "
			must("touch /run/loop; (while [ -e /run/loop ]; do " + tc.anew + "; done) >/dev/null 2>&1 & " +
				"r=0; for i in $(seq 10); do " + agent + "start && " + agent +
				"stop || { r=1; break; }; done; rm /run/loop; wait; exit $r")
			for end := time.Now().Add(systemdtest.Patience); own() != nil && time.Now().Before(end); {
				time.Sleep(50 * time.Millisecond)
			}
			must(agent + "start")
			if out := must("ip -4 route get 10.77.0.9"); !strings.Contains(out, " src 10.77.0.1 ") {
				t.Errorf("the node sends from another address: %s", out)
			}
		})
	}
}
