//go:build linux && (integration || system)

package commandtest

import (
	"strings"
	"testing"
)

func TestDryRun_ChangesNothingEvenWithYes(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.n2.Write("/good.on", "the first start") // A stop removes this file, and a start empties it.
	for command, says := range map[string]string{
		"service stop web":        "disabled",
		"service restart web":     "web",
		"service move web n3":     "n3",
		"node standby n2":         "n3",
		"node stop n2":            "n3",
		"node stop":               "n1",
		"node fence n2":           "dry run",
		"cluster stop":            "n2 would stop, with",
		"cluster destroy --local": "dry run",
	} {
		c.n1.run(0, "y\n", command+" --dry-run --yes", says)
	}
	c.n1.run(1, "", "service start web n3 --dry-run", "to move it")
	c.n1.run(1, "", "service stop nothing --dry-run")
	c.n1.run(2, "", "node standby n2 --off --dry-run", "--off")
	c.n1.run(0, "", "fence history --json", "[]")
	if now := strings.Join(strings.Fields(c.n1.Must("clustat")), " "); !strings.Contains(now, "web n2 started") {
		t.Errorf("a dry run has changed the cluster: %s", now)
	}
	if c.n2.read("/good.on") == "" {
		t.Error("a dry run has restarted web")
	}

	c.n1.run(2, "", "node unstandby n1", "node standby NODE --off")
	c.n1.run(0, "", "node standby n1")
	c.n1.run(1, "", "service move web n1 --dry-run", "would fail: n1 is on standby")

	// Unlike clusvcadm -e, a start goes by the failover domain, and not to the node that asks.
	c.n1.run(0, "", "service stop web")
	c.n3.Await("disabled", "clustat", "-s", "web")
	c.n3.run(1, "", "service move web n3 --dry-run", `run "haobox service start web"`)
	c.n3.run(0, "", "service start web --dry-run", "started on n2")
	if now := strings.Join(strings.Fields(c.n3.Must("clustat")), " "); !strings.Contains(now, "web (n2) disabled") {
		t.Errorf("a dry run has started web: %s", now)
	}
	c.n3.run(0, "", "service start web", "on n2")
}

func TestWhy_NamesTheStandby(t *testing.T) {
	t.Parallel()
	c := startThree(t)
	c.n1.run(0, "", "node standby n2")
	c.n1.Await(" put n2 on standby.", "haobox", "why", "web")
}
