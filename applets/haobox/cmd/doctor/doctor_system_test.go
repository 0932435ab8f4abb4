//go:build linux && system

package doctor_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/monitor/doctor"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/platformtest"
)

const doctorConf = `<cluster name="corotest" config_version="%d">
  <cman two_node="1" expected_votes="1"/>
  <clusternodes>
    <clusternode name="n1" nodeid="1"><fence><method name="1"><device name="zvm" port="GUEST1"/></method>
    </fence></clusternode>
    <clusternode name="n2" nodeid="2"><fence><method name="1"><device name="zvm" port="GUEST2"/></method>
    </fence></clusternode>
  </clusternodes>
  <fencedevices>
  <fencedevice name="zvm" agent="fence_zvmip" ipaddr="unix:%s/smapi" login="CMANAGER" passwd="%s"/></fencedevices>
</cluster>
`

// TestDoctor plants faults on two nodes with real corosync daemons and a simulated
// z/VM. fenced of the second one says which cluster.conf is used there.
func TestDoctor(t *testing.T) {
	corotest.Need(t)
	bin, zvm := cmdtest.Build(t), platformtest.ShortDir(t)
	l := corotest.Start(t, corotest.Options{Nodes: 2, Quorum: []string{"two_node: 1"}})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	write := func(n *corotest.Node, version int, password string) {
		t.Helper()
		if err := os.WriteFile(n.Dir+"/root/etc/cluster/cluster.conf",
			fmt.Appendf(nil, doctorConf, version, zvm, password), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	must := func(cmd *exec.Cmd) {
		t.Helper()
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v: %s", cmd, err, out)
		}
	}
	for _, n := range l.Nodes {
		// The agent of this program comes before one that is installed.
		must(n.Command("sh", "-ec",
			`mkdir -p "$1/root/etc/cluster" "$1/run" "$1/bin"; ln -s /proc "$1/root/proc"
ln -s "$2" "$1/bin/fence_zvmip"
			printf '10.77.0.1 n1\n10.77.0.2 n2\n' >"$1/hosts"; mount --bind "$1/hosts" /etc/hosts`, "sh", n.Dir, bin))
		write(n, 1, "SECRET")
	}
	environ := func(n *corotest.Node) string {
		return fmt.Sprintf("HAOBOX_ROOT=%[1]s/root HAOBOX_RUN=%[1]s/run PATH=%[1]s/bin:/usr/sbin:/usr/bin:/bin", n.Dir)
	}
	n1.Daemon(
		fmt.Sprintf("exec %[1]s smapid --listen unix:%[2]s/smapi --control %[2]s/ctl --guests GUEST1,GUEST2 "+
			"--authorize CMANAGER:SECRET --instant --quiet", bin, zvm))
	n2.Daemon(environ(n2) + " exec " + bin + " fenced -D --join")

	examine := func() (all []doctor.Line, status int) {
		t.Helper()
		cmd := n1.Command("sh", "-c", environ(n1)+" exec "+bin+" haobox doctor --json")
		out, err := cmd.Output()
		var exit *exec.ExitError
		if errors.As(err, &exit) {
			status = exit.ExitCode()
		}
		if err := json.Unmarshal(out, &all); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return all, status
	}
	// has returns nil if there is such a finding.
	has := func(all []doctor.Line, want string) error {
		for _, f := range all {
			if regexp.MustCompile(want).MatchString(f.Verdict + " " + f.Check + " " + f.Text) {
				return nil
			}
		}
		return fmt.Errorf("no finding %s in\n%+v", want, all)
	}
	l.Eventually("both nodes are well", func() error {
		all, status := examine()
		if status == 1 {
			return fmt.Errorf("problems:\n%+v", all)
		}
		return errors.Join(has(all, "^ok cluster quorate, 2 members"), has(all, "^ok members the same on n2"),
			has(all, "^ok names this node is n1"),
			has(all, "^ok ports "), has(all, "^ok fencing 2 methods answered"), has(all, "^ok directory "),
			has(all, "^warning corosync there is no secret key"))
	})
	for _, step := range []struct {
		name  string
		plant func()
		want  []string
		exit  int
	}{
		{"a wrong password in a file with the old version", func() { write(n1, 1, "WRONG") },
			[]string{"^problem fencing n1 and n2 cannot be fenced by method 1: .*BAD_USER_PW",
				"^problem members cluster.conf on n2 differs", "^ok cluster "}, 1},
		{"a newer file", func() { write(n1, 2, "SECRET") },
			[]string{"^problem members .* this node has version 2, n2 has version 1|^problem members .*newer",
				"^ok fencing "}, 1},
		{"corosync hangs", func() { write(n1, 1, "SECRET"); n1.Freeze() },
			[]string{"^unknown cluster ", "^ok fencing ", "^ok members "}, 0},
		{"a node is being fenced", func() {
			n1.Thaw()
			n1.WaitMembers(2)
			n1.Daemon(environ(n1) + " exec " + bin + " fenced -D --join")
			l.Eventually("both are in the fence domain", func() error {
				out, err := n1.Command("sh", "-c", environ(n1)+" exec "+bin+" fence_tool ls").CombinedOutput()
				if !strings.Contains(string(out), "members       1 2") {
					return fmt.Errorf("%v: %s", err, out)
				}
				return nil
			})
			must(exec.Command(bin, "smapid", "ctl", "--control", zvm+"/ctl", "member", "ZVM1", "hung"))
			n2.Kill()
			l.Eventually("node 1 fences node 2", func() error {
				out, _ := n1.Command("sh", "-c", environ(n1)+" exec "+bin+" fence_tool ls").CombinedOutput()
				if !strings.Contains(string(out), "victim count  1") {
					return errors.New(string(out))
				}
				return nil
			})
		}, []string{"^unknown fencing skipped, so as not to delay a fencing",
			"^problem cluster n2 is offline"}, 1},
		{"corosync is gone, and another program has its port", func() {
			must(exec.Command(bin, "smapid", "ctl", "--control", zvm+"/ctl", "member", "ZVM1", "up"))
			n1.Kill()
			err := n1.In(func() error {
				c, err := net.ListenPacket("udp4", "10.77.0.1:5405")
				if err == nil {
					t.Cleanup(func() { c.Close() })
				}
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
		}, []string{"^ok cluster corosync is not running",
			"^problem ports the cluster needs UDP port 5405, but " + filepath.Base(os.Args[0])[:8]}, 1},
	} {
		step.plant()
		all, status := examine()
		for _, want := range step.want {
			if err := has(all, want); err != nil {
				t.Errorf("%s: %v", step.name, err)
			}
		}
		if status != step.exit {
			t.Errorf("%s: exit status %d, want %d", step.name, status, step.exit)
		}
	}
}
