//go:build linux && (integration || system)

package rgmanager

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/api"
)

// TestChoices: a disable outlives the daemon, and counts only in its cluster.
func TestChoices(t *testing.T) {
	t.Parallel()
	l := newLab(t, 1, "", `<service name="web"/>`).local()
	m := l.nodes[0]
	m.run()
	m.in("web", api.ServiceStarted, 1)
	m.ask("disable", "service:web", 0)
	file := filepath.Join(m.root, api.SettingsFile)
	var text []byte
	l.eventually("it is saved", func() (err error) { // a slow disk is not waited for
		text, err = os.ReadFile(file)
		return err
	})
	m.kill(syscall.SIGKILL)
	m.run()
	m.members(1)
	m.in("web", api.ServiceDisabled, 0)
	m.kill(syscall.SIGKILL)
	l.write(file, strings.Replace(string(text), `"lab"`, `"other"`, 1), 0o644)
	m.run()
	m.in("web", api.ServiceStarted, 1)
}
