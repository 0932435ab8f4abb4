//go:build linux && (integration || system)

package rgtools

import (
	"fmt"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// TestRun_HandsItsLineToRGManager: a process that writes to a log file on a disk
// that hangs could not end. A daemon that hangs holds nothing up either.
func TestRun_HandsItsLineToRGManager(t *testing.T) {
	t.Parallel()
	n := cmdtest.Nodes(t, fmt.Sprintf(pictureConf, ""), "CNODE1")[0]
	rgmanager := n.Start("rgmanager", "-f")
	for _, hangs := range []bool{false, true} {
		if hangs {
			rgmanager.Signal(syscall.SIGSTOP)
		}
		text, try := "", 0
		// On a busy machine handLimit can pass before the line has left.
		cmdtest.Eventually(t, func() error {
			try++
			text = fmt.Sprintf("gone %v %d", hangs, try)
			env := n.Env(t)
			if err := RunClulog(t.Context(), env.Env,
				[]string{"clulog", "-m", "ip", "-s", "alert", text}); err != nil {
				t.Fatal(err)
			}
			if env.Log.String() != "" || hangs && strings.Contains(n.Log("rgmanager"), text) {
				return fmt.Errorf("clulog writes the line itself: %s", env.Log)
			}
			return nil
		})
		rgmanager.Signal(syscall.SIGCONT)
		n.AwaitLog("rgmanager", " rgmanager [ip] "+text+"\n")
	}
	// The severity arrives too: rgmanager drops a debug line.
	n.Must("clulog", "-s", "debug", "chatter")
	n.Must("clulog", "-s", "err", "last")
	n.AwaitLog("rgmanager", "last\n")
	if log := n.Log("rgmanager"); strings.Contains(log, "chatter") {
		t.Errorf("a debug line was logged:\n%s", log)
	}
}
