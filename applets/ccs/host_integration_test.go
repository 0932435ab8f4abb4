//go:build linux && (integration || system)

package ccs_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/haobox/haobox/applets/ccs"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestHosts configures two nodes through ricci, from a machine that is none of them.
func TestHosts(t *testing.T) {
	t.Parallel()
	const secret = nodetest.Password
	network, a, b := nodetest.New(t), nodetest.Address(), nodetest.Address()
	first, second := network.Add(a, ""), network.Add(b, "")
	// uses checks which version the daemons of the first node have activated.
	uses := func(version int) {
		t.Helper()
		if conf := first.Read(
			config.RunningPath); !strings.Contains(conf, fmt.Sprintf(`config_version="%d"`, version)) {
			t.Errorf("want version %d in use, not\n%s", version, conf)
		}
	}
	env := platformtest.NewEnv(t)
	env.Vars["HOME"] = "/home/admin"
	// run returns all that is printed, and the status.
	run := func(stdin string, args ...string) (string, int) {
		t.Helper()
		var out platformtest.Buffer
		e := env.WithStdin(stdin)
		e.Stdout, e.Stderr = &out, &out
		status := exit.Status(ccs.Applet.Run(t.Context(), e, append([]string{"ccs"}, args...)), &out)
		return out.String(), status
	}
	expect := func(want string, status int, stdin string, args ...string) {
		t.Helper()
		if got, code := run(stdin, args...); code != status || !strings.Contains(got, want) ||
			want == "" && got != "" {
			t.Errorf("ccs %s: status %d, want %d and %q\n%s", strings.Join(args, " "), code, status, want, got)
		}
	}
	expect("authenticate to ricci on "+a+": wrong password", 1, "yes\nwrong\n", "-h", a, "--lsnodes")
	expect("the cluster.conf of "+a+" does not exist; --createcluster creates a new one", 1, secret+"\n", "-h",
		a, "--lsnodes")
	// From here on the certificate is enough.
	expect("", 0, "", "-h", a, "--createcluster", "ZCLUSTER")
	expect("already exists: -i replaces it", 1, "", "-h", a, "--createcluster", "ZCLUSTER")
	expect("Node "+a+" added.\n", 0, "", "-h", a, "--addnode", a)
	expect("Node "+b+" added.\n", 0, "", "-h", a, "--addnode", b)
	expect("", 0, "", "-h", a, "--setcman", "two_node=1", "expected_votes=1")
	expect(a+": nodeid=1, votes=1\n"+b+": nodeid=2, votes=1\n", 0, "", "-h", a, "--lsnodes")
	if second.Read(config.Path) != "" {
		t.Error("an edit on one node has changed another one")
	}

	// The second node wants the password once, and gets the file.
	expect("has no configuration", 1, "", "-h", a, "-p", secret, "--checkconf",
		"--fingerprint", strings.TrimSpace(second.Run("ricci", "--fingerprint")))
	expect("", 0, "", "-h", a, "--sync")
	expect("All nodes in sync.\n", 0, "", "-h", a, "--checkconf")

	// A cluster that runs uses a new version only when it is activated.
	expect("Started "+a, 0, "", "-h", a, "--startall")
	nodetest.Eventually(t, func() string { return "the daemons of both nodes" }, func() bool {
		page, _ := first.Command(t.Context(), "haobox", "status").Output() // It fails, because there is no fencing.
		return strings.Contains(string(page), "2 of 2 nodes online") && strings.Count(string(page), "\n! ") == 1 &&
			strings.Count(string(page), "there is no fencing for") == 2
	})
	expect("", 0, "", "-h", a, "--incversion", "--sync")
	uses(4)
	expect("", 0, "", "-h", a, "--sync", "--activate")
	uses(5)

	// What the running cluster cannot take is written nowhere.
	expect("node "+b+" is removed, but it is a member", 1, "", "-h", a, "-i", "--rmnode", b, "--sync", "--activate")
	expect("the port changes from 5405 to 5415", 1, "", "-h", a, "--setcman", "two_node=1",
		"expected_votes=1", "port=5415")
	expect("All nodes in sync.\n", 0, "", "-h", a, "--checkconf")

	// Of two people who change the same version, one does it again.
	var results sync.Map
	var both sync.WaitGroup
	for _, r := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"} {
		both.Go(func() {
			for {
				out, code := run("", "-h", a, "--addresource", "ip", "address="+r)
				if code == 0 {
					return
				}
				if !strings.Contains(out, "somebody else has changed cluster.conf") {
					results.Store(r, out)
					return
				}
			}
		})
	}
	both.Wait()
	results.Range(func(k, v any) bool { t.Errorf("%v: %v", k, v); return true })
	if out, _ := run("", "-h", a, "--lsservices"); strings.Count(out, "  ip: address=192.0.2.") != 4 {
		t.Errorf("a change was lost:\n%s", out)
	}
	expect(b+" has a different configuration: its version is 5, that of "+a+":/etc/cluster/cluster.conf is 9",
		1, "", "-h", a, "--checkconf")

	// A file is sent, and spread.
	out, _ := run("", "-h", a, "--getconf")
	if err := errors.Join(env.FS.WriteFile("/c.conf", []byte(out), 0o600),
		env.FS.WriteFile("/old.conf", []byte(out), 0o600)); err != nil {
		t.Fatal(err)
	}
	expect("", 0, "", "-f", "/c.conf", "--incversion")
	expect("", 0, "", "-f", "/c.conf", "-h", b, "--setconf", "--sync")
	expect("All nodes in sync.\n", 0, "", "-f", "/c.conf", "--checkconf")
	// One that is older stays where it is, unless somebody means it.
	expect("ricci on "+b+": cluster: set_cluster.conf: this node has a newer cluster.conf, with version 10",
		1, "", "-f", "/old.conf", "--sync")
	expect("All nodes in sync.\n", 0, "", "-f", "/c.conf", "--checkconf")
	expect("", 0, "", "-f", "/old.conf", "-h", b, "--setconf")
	expect("", 0, "", "-f", "/c.conf", "--sync")

	// What is sent can be seen, without passwords.
	for _, edit := range [][]string{
		{"--addfencedev", "F", "agent=fence_zvmip", "passwd=hush"},
		{"--addresource", "netfs", "name=n", "host=h", "export=//h/e", "mountpoint=/mnt", "fstype=cifs",
			"options=username=u,password=hush"},
	} {
		if out, _ := run("", append([]string{"-h", a, "-d"}, edit...)...); strings.Contains(out, "hush") ||
			!strings.Contains(out, "set_cluster.conf") {
			t.Errorf("%s -d prints\n%s", edit[0], out)
		}
	}

	// A file that cannot be read is not one that is missing.
	second.Write(config.Path, "<cluster")
	expect("ricci on "+b+": cluster: get_cluster.conf: ", 1, "", "-h", b, "--createcluster", "ZCLUSTER")
	expect("has version 1, older than the active one, 5", 1, "", "-h", b, "-i", "--createcluster", "ZCLUSTER")
	expect("", 0, "", "-f", "/c.conf", "-h", b, "--setconf")

	// A node that does not answer keeps the new version from being activated.
	second.StopListener()
	expect("nothing was changed, because 1 of 2 nodes could not be reached: "+
		"fix that, or use -i to continue without them", 1,
		"", "-h", a, "--sync", "--activate")
	uses(5)
	expect("Unable to connect to "+b+", make sure the ricci server is started", 1, "", "-h", a, "-i",
		"--sync", "--activate")
	uses(12)

	// A machine that says to be the second node does not get the password.
	impostor := network.Add(b, "")
	expect("its certificate has changed", 1, "", "-h", b, "-p", secret, "--lsnodes")
	if asked := impostor.Asked(); asked != "" {
		t.Errorf("the other machine was asked: %s", asked)
	}
}
