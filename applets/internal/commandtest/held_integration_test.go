//go:build linux && (integration || system)

package commandtest

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/cluster/keystore/keystoretest"
)

// diskAgent stands for a file system that all nodes share. It is slow to unmount, and notes a second mount.
const diskAgent = `#!/bin/sh
cd $HAOBOX_ROOT
case $1 in
meta-data) echo '<resource-agent name="Filesystem"><parameters><parameter name="device"><content type="string"/>
</parameter></parameters><actions/></resource-agent>' ;;
start) ls ../*/mounted >>../twice 2>/dev/null; : >mounted ;;
stop) [ ! -e mounted ] || { sleep 1; rm mounted; } ;;
monitor) [ -e mounted ] || exit 7 ;;
esac
`

func TestTransaction_MovesADisk(t *testing.T) {
	t.Parallel()
	const disk = `<ocf name="disk" agent="ocf:site:Filesystem" device="/dev/a">%s</ocf>`
	c := startThree(t)
	for _, n := range []changeable{c.n1, c.n2, c.n3} {
		n.Write("/usr/lib/ocf/resource.d/site/Filesystem", strings.ReplaceAll(diskAgent, "$HAOBOX_ROOT", n.Root))
	}
	with := func(a, b string) string {
		return strings.Replace(c.conf, "</rm>", `<service name="a" require="#uname=n1">`+a+`</service>`+
			`<service name="b" require="#uname=n3">`+b+`</service></rm>`, 1)
	}
	moved := with("", fmt.Sprintf(disk, ""))
	c.n1.run(0, with(fmt.Sprintf(disk, ""), ""), "config apply -")
	awaitFile(t, c.n1, "/mounted")

	c.n1.run(0, "", "service freeze a")
	c.n1.run(1, moved, "config apply - --overwrite --force", "a may still be using a disk", "haobox service thaw a")
	c.n1.run(0, "", "service thaw a")
	c.n1.run(1, with("", fmt.Sprintf(disk, `<script name="f" file="/fails"/>`)), "config apply - --overwrite",
		"b failed to start", "with its old settings")
	awaitFile(t, c.n1, "/mounted")
	c.n1.run(0, moved, "config apply - --overwrite --force")
	awaitFile(t, c.n3, "/mounted")
	if twice := c.n1.read("/../twice"); twice != "" {
		t.Errorf("the disk was mounted twice: %s", twice)
	}
}

func TestTransaction_RefusesWhatHasToWait(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	broken := strings.Replace(c.conf, "/good", "/fails", 1)
	c.n1.Must("clusvcadm", "-l")
	c.n1.run(1, broken, "config apply -", "services are locked")
	c.n1.Must("clusvcadm", "-u")
	c.n1.run(0, "", "service freeze web")
	c.n1.run(1, broken, "config apply - --dry-run", "it is frozen")
	// With another script too, this is no rename, but a removal.
	c.n1.run(1, strings.Replace(broken, `service name="web"`, `service name="www"`, 1), "config apply -",
		"it is frozen")

	c.n1.Write("/etc/cluster/cluster.conf", strings.Replace(broken, `version="1"`, `version="2"`, 1))
	c.fenced["n1"].Signal(syscall.SIGHUP)
	c.n1.AwaitLog("fenced", "it is frozen")
	c.n1.Write("/etc/cluster/cluster.conf", c.conf)

	c.n1.run(0, "", "service thaw web")
	c.killManagers(c.n2)
	c.n1.Await("n2 2 Online n3", "clustat")
	c.n1.run(1, broken, "config apply -", "for rgmanager on n2 to join")
	c.n1.run(0, strings.Replace(c.conf, `port="n1"`, `port="n1" delay="5"`, 1), "config apply -", "changed: version 2")
}

// The freeze comes after the members have agreed, while the preflight is waiting for n3.
func TestTransaction_FrozenMeanwhile(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.killManagers(c.n3)
	c.n3.Write("/hold", "")
	c.n3.Start("rgmanager", "-f")
	awaitFile(t, c.n3, "/held")
	_, wait := c.beginApply(t, "/fails")
	for _, n := range []changeable{c.n1, c.n2, c.n3} {
		awaitFile(t, n, "/run/haobox/change.json")
	}
	c.n1.Must("clusvcadm", "-Z", "web")
	c.n3.release()
	if out := wait(); !strings.Contains(out, "frozen") || !strings.Contains(inForce(c.n1, c.n2, c.n3), "/good") {
		t.Errorf("the change has stayed, or apply does not say why not:\n%s", out)
	}
}

// Without a key, members prove themselves with the passwords of the file. This change removes the only one.
func TestTransaction_RollsBackWithoutASecret(t *testing.T) {
	t.Parallel()
	c := startThree(t, "secret:fence", "right")
	for _, n := range []changeable{c.n1, c.n2, c.n3} {
		n.Write("/usr/sbin/fence_test", "#!/bin/sh\n")
		keystoretest.RemoveKey(t, n.Root)
	}
	c.n1.run(1, strings.NewReplacer(` passwd="right"`, "", "/good", "/fails").Replace(c.conf),
		"config apply -", "is running on n2 again")
}

// With no worker left, the daemons finish the change themselves.
func TestTransaction_OutlivesAllWorkers(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.applyLate(t)
	for _, n := range []changeable{c.n1, c.n2, c.n3} {
		n.Worker().Signal(syscall.SIGKILL)
	}
	c.awaitRollback(t)
}
