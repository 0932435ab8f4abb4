//go:build linux && system

package prober

import (
	"fmt"
	"os"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/systemd"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// TestReal_UnitListeners runs itself again beside a real systemd.
func TestReal_UnitListeners(t *testing.T) {
	const inside, units = "/usr/sbin/prober.test", "/etc/systemd/system/"
	if os.Args[0] == inside {
		p := New(host.Env(), agents.Machine{Units: systemd.Manager{}})
		p.sockets = diagSockets
		services := map[string][]Resource{}
		for _, unit := range []string{"plain", "all.target", "lazy.socket", "missing"} {
			services[unit] = []Resource{{Type: "systemd", Name: unit, Unit: unit}}
		}
		const want = "map[all.target:[{0.0.0.0:82 false}] lazy.socket:[{[::]:83 false}] plain:[{0.0.0.0:81 false}]]"
		if got := fmt.Sprint(must(p.Listeners(t.Context(), services))); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		return
	}
	systemdtest.Need(t)
	const server = "[Service]\nType=forking\nExecStart=/usr/bin/perl /server "
	m := systemdtest.Start(t, systemdtest.Options{
		Binds: map[string]string{inside: must(os.Executable())},
		Files: map[string]string{
			"/server": "use IO::Socket; $s = IO::Socket::INET->new(LocalPort => shift, Listen => 5); fork or sleep",

			units + "plain.service": server + "81\n",
			units + "all.target":    "[Unit]\nWants=part@82.service\n",
			units + "part@.service": server + "%i\n",
			units + "lazy.socket":   "[Socket]\nListenStream=83\n",
			units + "lazy.service":  "[Service]\nExecStart=/bin/sleep 600\n",
		},
	})
	script := "systemctl start plain all.target part@82 part@84 lazy.socket; " + inside + " -test.run " + t.Name()
	if out, err := m.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
