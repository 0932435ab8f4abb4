//go:build linux && (integration || system)

package luci

import (
	"os"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci/nodetest"
)

// TestBackup_NewMachine: a luci that starts from the backup of a running one reaches ricci without a password.
func TestBackup_NewMachine(t *testing.T) {
	c := newConsole(t)
	const conf = `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"/>` +
		`</clusternodes></cluster>`
	n1 := nodetest.New(t).Add("n1", conf)
	c.must(password, "--set-password", "ann", "--admin")
	c.must(nodetest.Password, "--add-cluster", "n1="+n1.Host,
		"--fingerprint", strings.TrimSpace(n1.Run("ricci", "--fingerprint")))
	r, file := c.start(), t.TempDir()+"/backup"
	check(t, os.WriteFile(file, nil, 0o644))
	c.must(password, "--backup", file)
	if mode := must(os.Stat(file)).Mode(); mode != 0o600 {
		t.Errorf("the backup has the mode %v", mode)
	}
	if out, err := c.command(password, "--restore", file).
		CombinedOutput(); err == nil || !strings.Contains(string(out), "stop it first") {
		t.Errorf("a restore while luci runs: %v, %s", err, out)
	}
	first, piped := r.sees("login", "Password"), c.must("", "--backup", "-", "--no-encryption")
	r.stop()

	n1.Write("/etc/cluster/cluster.conf", strings.Replace(conf, `version="1"`, `version="77"`, 1))
	c.dir = t.TempDir() + "/new"
	c.must(piped, "--restore", "-")
	r = c.start()
	r.login()
	if !r.sees("cluster/c/versions", "Version 77").Equal(first) {
		t.Error("browsers get another certificate")
	}
	for _, text := range []string{"Set the password of ann", "Back up the state to " + file, "stop it first",
		"Restore the state from -"} {
		r.sees("admin/audit", text)
	}
}
