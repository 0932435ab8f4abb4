//go:build linux && (integration || system)

package luci

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/platformtest"
)

// laptop runs the real haobox on a machine that is no node.
type laptop struct {
	t            *testing.T
	binary, root string
	env          []string
	// out is what the last command has printed.
	out string
}

// runs wants an exit status, and each text, or its absence if it begins with "!".
func (l *laptop) runs(status int, command string, texts ...string) {
	l.t.Helper()
	cmd := exec.CommandContext(l.t.Context(), l.binary, strings.Fields(command)...)
	cmd.Env = append([]string{"HAOBOX_ROOT=" + l.root, "PATH=" + os.Getenv("PATH")}, l.env...)
	out, _ := cmd.CombinedOutput() // The status says it.
	l.out = string(out)
	if got := cmd.ProcessState.ExitCode(); got != status || !holds(l.out, append(texts, "!-"+hush, "!haobox_")) {
		l.t.Fatalf("haobox %s: want status %d with %q, got %d with\n%s", command, status, texts, got, out)
	}
}

func TestLaptop(t *testing.T) {
	c := newConsole(t)
	nodes := c.manage(sample("c", "n1", "n2"), "n1", "n2")
	l := &laptop{t: t, binary: cmdtest.Build(t), root: t.TempDir()}
	l.runs(2, "--server "+c.url+" status", "needs a token")
	l.runs(2, "--server= status", "is empty")
	l.runs(2, "--cluster c status", "need --server")
	l.env = []string{"HAOBOX_TOKEN=" + c.tokenOf("ann", "", access.OfRole("owner")...).token}
	l.runs(1, "--server "+c.url+" status", "no token was sent")
	l.env = append(l.env, "HAOBOX_SERVER="+c.url,
		"HAOBOX_FINGERPRINT="+regexp.MustCompile(`[0-9a-f]{64}`).FindString(l.out))
	for _, command := range []string{
		"doctor", "cluster backup", "security trust wipe c", "quorum device add host", "cluster destroy --local --yes",
	} {
		l.runs(2, command, "run it on a node")
	}
	l.runs(0, "version")
	l.runs(1, "service add db --postgres /db", "permission")
	l.runs(1, "--cluster other status", "no cluster 'other'")
	l.runs(0, "status --wait-for web=started")
	l.runs(0, "service move web n2", "n2")
	l.runs(0, "why web", "n2")
	l.runs(0, "plan kill n2", "n1")
	l.runs(0, "node standby n2")
	l.runs(0, "node list", "standby")
	l.runs(0, "node standby --off n2")
	l.runs(0, "fence check n2", "n2")
	l.runs(1, "fence confirm n2 --yes", "n2")
	l.runs(0, "cluster maintenance on --for 90s --reason switches")
	l.runs(1, "status --json", "ann in luci: switches")
	l.runs(0, "cluster maintenance off")
	l.runs(2, "node attribute set site east", "--node or --cluster-wide")
	l.runs(0, "node attribute set site east --node n2")
	l.runs(0, "node attribute get site --node n2", "east")
	l.runs(1, "node idle n2 --yes", "rgmanager is running on n2")
	l.runs(0, "fence show zvm", "fence_zvmip")
	l.runs(0, "drill web --steps move --dry-run", "The drill of web")

	// A file with the real password is the same as the one with masks, and the second time nothing changes.
	file := strings.Replace(nodes[0].file(), "odd-hush", "new-hush", 1)
	check(t, os.WriteFile(l.root+"/new.conf", []byte(file), 0o600))
	l.runs(0, "config apply /new.conf --json", `"changed": true`)
	l.runs(0, "config apply /new.conf --json", `"changed": false`)
	l.runs(0, "service add db --script /etc/init.d/db")
	l.runs(0, "config history", "ann")
	l.runs(0, "config undo 1 --yes")
	if text := nodes[1].Read(config.RunningPath); !holds(text,
		[]string{`config_version="4"`, "fence-hush", "odd-hush", "old-hush", "!***", "!init.d/db"}) {
		t.Errorf("n2 runs with\n%s", text)
	}

	token := platformtest.Saved(c.tokenOf("ann", "viewer").token + "\n")["PowerShell"]
	check(t, os.WriteFile(l.root+"/token", []byte(token), 0o600))
	l.runs(0, "--token-file /token config show --secrets", `passwd="***"`)
	l.runs(1, "--token-file /token service stop web", "permission")
}
