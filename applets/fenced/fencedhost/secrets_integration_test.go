//go:build linux && (integration || system)

package fencedhost

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
)

// TestNamedSecrets follows a password that is not in cluster.conf through the life of two nodes.
func TestNamedSecrets(t *testing.T) {
	t.Parallel()
	w := nodetest.New(t)
	zvm, agent := w.StartZVM("me:zvm-hush", "G1", "G2"), t.TempDir()+"/fence_cloud"
	conf := fmt.Sprintf(
		`<cluster name="c" config_version="1"><logging to_syslog="no" debug="on"/>
<cman two_node="1" expected_votes="1"/>
<fence_daemon clean_start="1" fence_proof="0"/><clusternodes>
<clusternode name="n1" nodeid="1"><fence><method name="m"><device name="zvm" port="G1"/></method></fence></clusternode>
<clusternode name="n2" nodeid="2">
<fence><method name="m"><device name="cloud" port="G2"/></method></fence></clusternode>
</clusternodes>
<fencedevices><fencedevice name="zvm" agent="fence_zvmip" ipaddr="127.0.0.1" ipport=%q
 disable_ssl="1" login="me" passwd="secret:zvm"/>
<fencedevice name="cloud" agent=%q pin="secret:pin"/></fencedevices></cluster>`, zvm.Port, agent)
	// It says "on" for the right pin, and tells the wrong one to everybody.
	const script = "#!/bin/sh\npin=$(sed -n s/^pin=//p)\n" +
		"[ \"$pin\" = new-hush ] || { echo \"refused $pin\"; exit 1; }\n"
	if err := os.WriteFile(agent, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	zvm.Logon("G1")
	n1, n2 := w.Add("n1", conf), w.Add("n2", conf)
	try := func(n *nodetest.Node, stdin, command string) (string, error) {
		cmd := n.Command(t.Context(), strings.Fields(command)...)
		cmd.Stdin = strings.NewReader(stdin)
		out, err := cmd.CombinedOutput()
		if strings.Contains(string(out), "hush") {
			t.Errorf("%s shows a secret:\n%s", command, out)
		}
		return strings.Join(strings.Fields(string(out)), " "), err
	}
	says := func(n *nodetest.Node, stdin, command string, works bool, want string) {
		t.Helper()
		if out, err := try(n, stdin, command); (err == nil) != works || !strings.Contains(out, want) {
			t.Fatalf("%s on %s: %v: %s\nwant %q", command, n.Name, err, out, want)
		}
	}
	awaits := func(n *nodetest.Node, command, want string) {
		t.Helper()
		out := ""
		nodetest.Eventually(t, func() string { return want + " in " + out }, func() bool {
			out, _ = try(n, "", command)
			return strings.Contains(out, want)
		})
	}
	has := func(n *nodetest.Node, name, value string) {
		t.Helper()
		nodetest.Eventually(t, func() string { return name + " on " + n.Name },
			func() bool { return n.Read(secrets.Dir+"/"+name) == value })
	}
	start := func(n *nodetest.Node) (stop func()) {
		cmd := n.Command(t.Context(), "fenced", "-D", "-q")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		awaits(n, "haobox security secret list", "IN USE "+n.Name)
		return func() { cmd.Process.Signal(os.Interrupt); cmd.Wait() }
	}
	for _, n := range []*nodetest.Node{n1, n2} {
		n.Write(corosyncconf.KeyPath, strings.Repeat("k", 256))
	}

	says(n1, "", "haobox security secret set zvm zvm-hush", false, "never a value")
	says(n1, "zvm-hush\n", "haobox security secret set zvm", true, "set on this node only")
	defer start(n1)()
	stop := start(n2)
	has(n2, "zvm", "zvm-hush")
	says(n2, "", "fence_node -S n1", true, "")

	// What is missing is a problem, and no proof that a node is off.
	says(n1, "", "haobox security secret list", false, "pin yes MISSING MISSING zvm yes ok ok")
	says(n1, "", "fence_node -vv n2", false,
		`the secret pin is missing on this node; run "haobox security secret set pin"`)
	awaits(n1, "haobox status", "the secret pin is missing on n2")
	awaits(n1, "haobox doctor", "the secret pin is missing on this node")
	says(n1, "", "ccs -f "+config.Path+" --setversion 2", false, "the secret pin is missing")

	says(n2, "old-hush\n", "haobox security secret set pin", true, "pin is set on n2, n1")
	says(n1, "", "fence_node -vv -S n2", false, "refused ***")
	says(n1, "x-hush\n", "haobox security secret set spare", true, "on n1, n2")
	says(n2, "", "haobox security secret remove pin", false, "cluster.conf uses the secret pin")

	stop()
	says(n2, "own-hush\n", "haobox security secret set pin", true, "set on this node only")
	says(n1, "new-hush\n", "haobox security secret set pin", true, "n2 is down")
	says(n1, "", "fence_node -S n2", true, "")
	says(n1, "", "haobox security secret remove spare", true, "removed on n1")
	defer start(n2)()
	has(n2, "pin", "new-hush")
	has(n2, "spare", "")

	// Both sides have set the pin. The one with quorum has won, and status says so until it is set again.
	reports := func(kind string, want bool) {
		t.Helper()
		out := ""
		nodetest.Eventually(t, func() string { return fmt.Sprintf("%s = %v in %s", kind, want, out) }, func() bool {
			out, _ = try(n1, "", "haobox status --json")
			return strings.Contains(out, `"`+kind+`"`) == want
		})
	}
	reports("secret-conflict", true)
	says(n1, "new-hush\n", "haobox security secret set pin", true, "pin is set on n1, n2")
	reports("secret-conflict", false)

	// No repair can replace a folder.
	blocked := n2.Root + secrets.Dir + "/zvm"
	nodetest.Eventually(t, func() string { return "a folder in place of the secret" },
		func() bool { return os.Remove(blocked) == nil && os.Mkdir(blocked, 0o700) == nil })
	reports("secret-damaged", true)
	if err := os.Remove(blocked); err != nil {
		t.Fatal(err)
	}
	has(n2, "zvm", "zvm-hush")
	reports("secret-damaged", false)

	// n2 has no intact copy left, so the repair comes from n1.
	n2.Write(secrets.RecordPath, "")
	n2.Write(secrets.Dir+"/pin", "new")
	says(n1, "", "haobox security secret list", true, "n1, n2 fencedevice cloud")
	has(n1, "pin", "new-hush")
	has(n2, "pin", "new-hush")
	awaits(n1, "haobox config history", "n2 repaired the secret pin, which was altered")

	for _, n := range []*nodetest.Node{n1, n2} {
		filepath.WalkDir(n.Root, func(file string, d fs.DirEntry, err error) error {
			name := strings.TrimPrefix(file, n.Root)
			if err == nil && d.Type().IsRegular() && filepath.Dir(name) != secrets.Dir &&
				strings.Contains(n.Read(name), "-hush") {
				t.Errorf("%s of %s has a secret", name, n.Name)
			}
			return nil
		})
	}
}
