//go:build linux && system

package phasim_test

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/platform/testskip"
)

// A disk that is really full: the startup monitor tries the start itself,
// which fails here for lack of lssrc, and leaves no file behind that a later call would believe.
func TestFullDisk(t *testing.T) {
	t.Parallel()
	bin := program(t)
	script := `mount -t tmpfs -o size=64k,mode=755 tmpfs "$1" || exit 99
mkdir -p "$1/var/ksys/run" "$1/var/ksys/log" "$1/etc/haobox" && chmod 700 "$1/var/ksys/run"
echo path=/nowhere >"$1/etc/haobox/ksys.conf"
cat /dev/zero >"$1/fill" 2>/dev/null
HAOBOX_ROOT=$1 "$2" startupmonksys; echo "full=$?"
[ -e "$1/var/ksys/run/ksysmon.start" ] && echo "file left"
HAOBOX_ROOT=$1 "$2" longrunmonksys; echo "monitor=$?"
rm "$1/fill"
HAOBOX_ROOT=$1 "$2" startupmonksys; echo "again=$?"`
	out, err := exec.Command("unshare", "--mount", "sh", "-c", script, "sh", t.TempDir(), bin).CombinedOutput()
	if err != nil && (strings.Contains(string(out), "mount") || strings.Contains(string(out), "unshare")) {
		testskip.Kernel(t, "tmpfs", string(out))
	}
	text := string(out)
	for _, want := range []string{"full=127\n", "monitor=0\n", "again=1\n"} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
	if strings.Contains(text, "file left") {
		t.Errorf("a file is left on the full disk:\n%s", text)
	}
}

// Only root can give the flag file to another user.
func TestFlagAttacks_ForeignOwner(t *testing.T) {
	t.Parallel()
	attackFlag(t, "foreign-owner", ksys.StartupReplaced)
}
