//go:build linux && (integration || system)

package commandtest

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// testScript notes each start. Its name says what goes wrong: "late" fails once the file /go exists.
// Each call waits while the file /hold exists.
const testScript = `#!/bin/sh
on=$HAOBOX_ROOT/${0##*/}.on
while [ -e $HAOBOX_ROOT/hold ]; do : >$HAOBOX_ROOT/held; sleep 0.05; done
case ${0##*/}.$1 in
late.start) echo >>$HAOBOX_ROOT/tried; until [ -e $HAOBOX_ROOT/go ]; do sleep 0.05; done; echo out of order; exit 1 ;;
dies.start) ;;
fails.start) exit 1 ;;
slow.start) sleep 3; : >$on ;;
*.start) : >$on ;;
*.stop) rm -f $on ;;
*.status) test -e $on ;;
esac
`

const threeToChange = `<cluster name="c" config_version="1">
<fence_daemon clean_start="1" fence_race="none"/>
<clusternodes>%s</clusternodes>
<fencedevices><fencedevice name="d" agent="fence_test" passwd="secret:fence"/></fencedevices>
<rm><failoverdomains><failoverdomain name="n2" ordered="1">
<failoverdomainnode name="n2" priority="1"/><failoverdomainnode name="n3" priority="2"/>
</failoverdomain></failoverdomains>
<service name="web" domain="n2"><script name="web" file="/good"/></service>
<service name="off" autostart="0"/></rm>
</cluster>
`

// A start that leaves nothing to look at has its whole grace period, which the interval keeps short.
const (
	goodScript  = `"/good"/>`
	dyingScript = `"/dies"><action name="status" depth="*" interval="1"/></script>`
)

// fenceAgent knows one password.
const fenceAgent = `#!/bin/sh
grep -qx 'passw[or]*d=right' || { echo wrong password; exit 1; }
`

// threeNodes is a cluster whose service runs on n2. n3 has the hub of the engine.
type threeNodes struct {
	conf       string
	n1, n2, n3 changeable
	// fenced and rgmanager have the daemons by the name of their node.
	fenced, rgmanager map[string]*cmdtest.Daemon
}

// startThree starts the cluster. edits are pairs of a text in its file and what replaces that.
func startThree(t *testing.T, edits ...string) (c threeNodes) {
	t.Helper()
	var entries string
	for i := 1; i <= 3; i++ {
		entries += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"><fence><method name="m">`+
			`<device name="d" port="n%[1]d"/></method></fence></clusternode>`, i)
	}
	c.conf = strings.NewReplacer(edits...).Replace(fmt.Sprintf(threeToChange, entries))
	nodes := cmdtest.Nodes(t, c.conf, "n3", "n2", "n1")
	c.fenced, c.rgmanager = map[string]*cmdtest.Daemon{}, map[string]*cmdtest.Daemon{}
	for _, n := range nodes {
		giveKey(t, n)
		n.Write("/etc/cluster/secrets/fence", "right")
		n.Write("/usr/sbin/fence_test", fenceAgent)
		for _, name := range []string{"/good", "/late", "/dies", "/fails", "/slow"} {
			n.Write(name, strings.ReplaceAll(testScript, "$HAOBOX_ROOT", n.Root))
		}
		c.fenced[n.Name] = n.Start("fenced", "-D", "--join")
	}
	nodes[0].Await("wait state none members 1 2 3", "fence_tool", "ls")
	for _, n := range []*cmdtest.Node{nodes[1], nodes[0], nodes[2]} {
		c.rgmanager[n.Name] = n.Start("rgmanager", "-f")
	}
	c.n3, c.n2, c.n1 = changeable{nodes[0], t}, changeable{nodes[1], t}, changeable{nodes[2], t}
	c.n1.Await("service:web n2 started", "clustat", "-s", "web")
	c.n3.Await("service:web n2 started", "clustat", "-s", "web")
	return c
}

// applyLate begins to give the service a script that fails, and returns when that has been called.
func (c threeNodes) applyLate(t *testing.T) (signal func(syscall.Signal), wait func() string) {
	t.Helper()
	signal, wait = c.beginApply(t, "/late")
	awaitFile(t, c.n2, "/tried")
	return signal, wait
}

func awaitFile(t *testing.T, n changeable, name string) {
	t.Helper()
	cmdtest.Eventually(t, func() error { _, err := os.Stat(n.Root + name); return err })
}

// beginApply begins to give the service another script.
func (c threeNodes) beginApply(t *testing.T, script string) (signal func(syscall.Signal), wait func() string) {
	t.Helper()
	return c.beginApplyOf(t, strings.Replace(c.conf, "/good", script, 1))
}

// beginApplyOf begins to apply a file on n1. wait returns the output of the command, which must fail.
func (c threeNodes) beginApplyOf(t *testing.T, conf string) (signal func(syscall.Signal), wait func() string) {
	t.Helper()
	var out strings.Builder
	cmd := c.n1.Command("haobox", "config", "apply", "-")
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(conf), &out, &out
	err := cmd.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill() }) // It has mostly ended.
	return func(s syscall.Signal) { _ = cmd.Process.Signal(s) }, func() string {
		if cmd.Wait() == nil {
			t.Errorf("apply has the status 0:\n%s", &out)
		}
		return out.String()
	}
}

// awaitRollback lets the start fail, and checks that the service runs as before.
func (c threeNodes) awaitRollback(t *testing.T) {
	t.Helper()
	for _, n := range []changeable{c.n1, c.n3, c.n2} {
		n.Write("/go", "")
	}
	c.n3.Await("rolled back: ", "haobox", "config", "history")
	c.n3.run(0, "", "config history", "web failed to start after the change", "out of order", "(rolled back)")
	c.n3.Await("started", "clustat", "-s", "web")
	if got := inForce(c.n2, c.n3); !strings.Contains(got, "/good") || !strings.Contains(got, `version="3"`) {
		t.Errorf("after the rollback:\n%s", got)
	}
}

func TestTransaction_RollsBack(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	_, wait := c.applyLate(t)
	c.awaitRollback(t)
	if out := wait(); !strings.Contains(out, "it is running on n2 again, with its old settings") {
		t.Errorf("apply says:\n%s", out)
	}
	if tried := c.n1.read("/tried") + c.n2.read("/tried") + c.n3.read("/tried"); tried != "\n" {
		t.Errorf("the clients have waited for %d failed starts, want one", len(tried))
	}
	// The file of version 1 is not outdated by that. A start that does not last is no start.
	c.n1.run(1, strings.Replace(c.conf, goodScript, dyingScript, 1), "config apply -", "its status check fails",
		"is running on n2 again")
	// A service that would wait for one that is stopped has not failed, but would be down all the same.
	c.n1.run(1, "", "service set web depend=service:off --yes", "it depends on off, which is disabled")
	c.n1.run(1, "", "config undo --yes", "no configuration from before version 1")
	added := strings.Replace(c.conf, "</rm>",
		`<service name="new"><script name="new" file="/late"/></service></rm>`, 1)
	c.n1.run(1, added, "config apply -", "the new service new does not start", "version 6 is active")
	c.n1.run(0, strings.Replace(c.conf, "/good", "/late", 1), "config apply - --overwrite --force",
		"because it was forced")
	c.n3.run(0, "", "config history", "(forced); web is not running")
}

func TestTransaction_RollsBackNoGoodChange(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.n1.run(0, strings.NewReplacer(`name="web" domain`, `name="web" depend="service:db" domain`,
		"</rm>", `<service name="db"><script name="db" file="/slow"/></service></rm>`).Replace(c.conf),
		"config apply -", "changed: version 2")
}

// An inherited file may have faults with which the cluster runs. They must not keep it from coming back.
func TestTransaction_RollsBackToAFileWithFaults(t *testing.T) {
	t.Parallel()
	c := startThree(t, `name="off"`, `name="off" colour="red"`)
	c.n1.run(1, strings.NewReplacer(` colour="red"`, "", goodScript, dyingScript).Replace(c.conf),
		"config apply -", "is running on n2 again")
}

func TestTransaction_RestoresWhatWas(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	more := strings.Replace(c.conf, "</rm>", `<service name="x"/></rm>`, 1)
	c.n1.run(0, more, "config apply -")
	c.n1.run(0, "", "service stop x")
	broken := strings.Replace(c.conf, goodScript, dyingScript, 1)
	c.n1.run(1, broken, "config apply - --overwrite", "is running on n2 again")
	c.n1.Await("disabled", "clustat", "-s", "x")
	// A node that cannot see the services does not lead their change.
	c.rgmanager["n1"].Signal(syscall.SIGTERM)
	c.n1.Await("is not running", "haobox", "service", "list")
	c.n1.run(1, broken, "config apply - --overwrite", "rgmanager is not running on n1")
}

// No rgmanager can say which services are running when the members agree to this change. It is verified all the same.
func TestTransaction_WhileRGManagersStart(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	all := []changeable{c.n1, c.n2, c.n3}
	c.killManagers(all...)
	// The leader waits for the fence domain, and the owner for the check of what it has left running.
	c.n1.Must("fence_tool", "leave", "-w", "60")
	c.n2.Write("/hold", "")
	for _, n := range all {
		n.Start("rgmanager", "-f")
	}
	awaitFile(t, c.n2, "/held")

	_, wait := c.beginApplyOf(t, strings.Replace(c.conf, goodScript, dyingScript, 1))
	for _, n := range all {
		awaitFile(t, n, "/run/haobox/change.json")
	}
	c.n1.Must("fence_tool", "join", "-w", "60")
	c.n1.Await("n1 1 Online, Local, rgmanager", "clustat")
	c.n2.release()
	// Only an owner that has been told of the service notices at once that this start does not last.
	if out := wait(); !strings.Contains(out, "its status check fails") || !strings.Contains(out,
		"is running on n2 again") {
		t.Errorf("apply says:\n%s", out)
	}
}

// A change waits for the owner's rgmanager if that is starting. Only one that is not running has it refused.
func TestTransaction_WhileTheOwnerStarts(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.killManagers(c.n2)
	c.n2.Write("/hold", "") // This makes the preflight wait.
	c.n2.Start("rgmanager", "-f")
	awaitFile(t, c.n2, "/held")

	_, wait := c.beginApplyOf(t, strings.Replace(c.conf, goodScript, dyingScript, 1))
	awaitFile(t, c.n2, "/run/haobox/change.json")
	c.n2.release()
	if out := wait(); !strings.Contains(out, "its status check fails") {
		t.Errorf("apply says:\n%s", out)
	}
}

// A change that could not be verified is refused.
func TestTransaction_WhileServicesAreUnknown(t *testing.T) {
	t.Parallel()
	c := startWithUnknownService(t)
	broken := strings.Replace(c.conf, goodScript, dyingScript, 1)
	c.n1.run(1, broken, "config apply -", "rgmanager is still starting on n2")
	// The members cannot name a service either, but a node without rgmanager must not conclude that none is running.
	c.killManagers(c.n1, c.n3)
	c.n1.run(1, broken, "config apply -", "rgmanager is not running on n1")
	c.n2.release()
	if got := inForce(c.n1, c.n2, c.n3); !strings.Contains(got, "/good") {
		t.Errorf("after the refusals:\n%s", got)
	}
}

func TestTransaction_ForcedWhileServicesAreUnknown(t *testing.T) {
	t.Parallel()
	c := startWithUnknownService(t)
	c.n1.run(0, strings.Replace(c.conf, "/good", "/slow", 1), "config apply - --force",
		"warning: find out which services are running: rgmanager is still starting on n2")
	c.n2.release()
	if got := inForce(c.n1, c.n2, c.n3); !strings.Contains(got, "/slow") {
		t.Errorf("after the forced change:\n%s", got)
	}
}

// startWithUnknownService starts a cluster in which no rgmanager knows what n2 has left running, until n2 is released.
func startWithUnknownService(t *testing.T) threeNodes {
	t.Helper()
	c := startThree(t)
	all := []changeable{c.n1, c.n2, c.n3}
	c.killManagers(all...)
	c.n2.Write("/hold", "")
	for _, n := range all {
		c.rgmanager[n.Name] = n.Start("rgmanager", "-f")
	}
	awaitFile(t, c.n2, "/held")
	c.n1.Await("n1 1 Online, Local, rgmanager n2 2 Online n3 3 Online, rgmanager", "clustat")
	return c
}

// killManagers kills rgmanager on some nodes, and waits until it is gone. The service keeps running.
func (c threeNodes) killManagers(nodes ...changeable) {
	for _, n := range nodes {
		c.rgmanager[n.Name].Signal(syscall.SIGKILL)
	}
	for _, n := range nodes {
		n.Await("is not running", "haobox", "service", "list")
	}
}

// release lets the scripts of a node go on.
func (n changeable) release() {
	n.t.Helper()
	err := os.Remove(n.Root + "/hold")
	if err != nil {
		n.t.Fatal(err)
	}
}

func TestTransaction_OutlivesItsClient(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGSTOP} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			c := startThree(t)
			signal, wait := c.applyLate(t)
			signal(sig)
			if sig == syscall.SIGINT {
				if out := wait(); !strings.Contains(out, "interrupted; the cluster will finish") {
					t.Errorf("apply says:\n%s", out)
				}
			}
			c.awaitRollback(t)
		})
	}
}

func TestTransaction_OutlivesItsLeader(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	_, wait := c.applyLate(t)
	c.n1.Worker().Signal(syscall.SIGKILL)
	c.fenced["n1"].Signal(syscall.SIGKILL)
	c.rgmanager["n1"].Signal(syscall.SIGKILL)
	if out := wait(); !strings.Contains(out, "haobox config history") {
		t.Errorf("apply says:\n%s", out)
	}
	// The new leader must wait for the start, although only the owner can see that it is still under way.
	cmdtest.Eventually(t, func() error {
		for _, daemon := range []string{"fenced", "rgmanager", "ricci"} {
			if strings.Contains(c.n2.Log(daemon)+c.n3.Log(daemon), "finishing the change") {
				return nil
			}
		}
		return errors.New("no member has taken the change over")
	})
	c.awaitRollback(t)
}

// The leader is killed during the preflight. The next change must not meet what the members have prepared for this
// one, such as a running qdiskd. They cannot discard that by themselves while the next change is in progress.
func TestTransaction_IsDiscardedOnAllMembers(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	all := []changeable{c.n1, c.n2, c.n3}
	for _, n := range all {
		n.Write("/hold", "")
		n.Write("/usr/sbin/fence_slow", "#!/bin/sh\nwhile [ -e "+n.Root+"/hold ]; do sleep 0.05; done\n")
	}
	_, wait := c.beginApplyOf(t, strings.Replace(c.conf, "fence_test", "fence_slow", 1))
	for _, n := range all {
		awaitFile(t, n, "/run/haobox/change.json")
	}
	c.n1.Worker().Signal(syscall.SIGKILL)
	wait()
	for _, n := range all {
		n.release()
	}

	c.n2.run(0, c.conf, "config apply -", "unchanged")
	for _, n := range all {
		for _, name := range []string{"/run/haobox/change.json", "/run/haobox/cluster.conf.next"} {
			if n.read(name) != "" {
				t.Errorf("%s still has %s", n.Name, name)
			}
		}
	}
}

func TestTransaction_TriesSecrets(t *testing.T) {
	t.Parallel()
	const ca = "/etc/cluster/fence-ca.pem"
	c := startThree(t, `"secret:fence"`, `"secret:fence" ssl_ca="`+ca+`"`)
	c.n1.run(1, "S3CRET\n", "security secret set fence", "was not changed", "cannot be fenced", "wrong password",
		"--force")
	if got := c.n1.read("/etc/cluster/secrets/fence") + c.n2.read("/etc/cluster/secrets/fence"); got != "rightright" {
		t.Errorf("the nodes have %q", got)
	}
	c.n1.run(0, "S3CRET\n", "security secret set other")
	c.n1.run(1, strings.Replace(c.conf, "secret:fence", "secret:other", 1), "config apply -", "cannot be fenced")
	c.n1.run(0, "S3CRET\n", "security secret set fence --force", "fence is set on")
	// A device that fails already stands in the way of nothing else.
	c.n1.run(0, strings.Replace(c.conf, `port="n1"`, `port="n1" delay="5"`, 1), "config apply -", "changed: version 2")
	c.n2.run(0, "right\n", "security secret set fence")
	c.n3.run(0, "", "config history", "fred  n2  haobox security secret set fence\n2 ",
		"haobox security secret set fence (forced)")

	c.n1.Write("/usr/sbin/fence_test", "#!/bin/sh\ngrep -q right "+c.n1.Root+"$(sed -n s/^ssl_ca=//p)\n")
	c.n1.run(1, "a\nwrong one\n", "security secret set "+ca, "was not changed")
	c.n1.run(0, "\ufeffthe\r\nright one", "security secret set "+ca)
	if got := c.n3.read(ca); got != "the\nright one\n" {
		t.Errorf("n3 has the file %q", got)
	}
}
