package host_test

import (
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// A node of a test or a demo must not write to the log of the machine: journald shows
// its emergencies on every terminal.
func TestEnv_LogsBelowTheRoot(t *testing.T) {
	root := platformtest.ShortDir(t)
	if err := os.Mkdir(filepath.Join(root, "dev"), 0o755); err != nil {
		t.Fatal(err)
	}
	log, err := net.ListenPacket("unixgram", filepath.Join(root, "dev/log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	t.Setenv(host.RootVariable, root)
	env := host.Env()
	defer host.End(env) // only after the line has come: End does not wait long for it
	env.Log.Info("a line of a test")

	_ = log.SetReadDeadline(time.Now().Add(platformtest.Patience))
	line := make([]byte, 1024)
	if n, _, err := log.ReadFrom(line); err != nil || !strings.Contains(string(line[:n]), "a line of a test") {
		t.Errorf("the log below the root got %q, %v", line[:n], err)
	}
}
