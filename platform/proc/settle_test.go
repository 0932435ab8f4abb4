package proc

import (
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform"
)

// These tests change the whole process, so they are not parallel.

func TestSetUmask(t *testing.T) {
	old := syscall.Umask(0o077)
	t.Cleanup(func() { syscall.Umask(old); callersUmask = umask })
	SetUmask()
	if got := shellOutput(t, "umask", nil); got != "0022" {
		t.Errorf("a child has the umask %s", got)
	}
	if err := Interact(nil, `[ "$(umask)" = "$1" ]`, "0077"); err != nil {
		t.Errorf("an editor does not have its user's umask: %v", err)
	}
}

func TestCompletePath(t *testing.T) {
	for before, want := range map[string]string{
		"":                      SystemPath,
		".:/opt/bin::/bin:work": "/opt/bin:/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin",
	} {
		t.Setenv("PATH", before)
		CompletePath()
		if got := os.Getenv("PATH"); got != want {
			t.Errorf("%q becomes %q, want %q", before, got, want)
		}
	}
}

func TestRunner_Locale(t *testing.T) {
	t.Setenv("LC_ALL", "de_DE.UTF-8")
	if got := shellOutput(t, "echo $LC_ALL", nil); got != "C" {
		t.Errorf("a program whose output we read has the locale %s", got)
	}
	if got := shellOutput(t, "echo $LC_ALL", os.Environ()); got != "de_DE.UTF-8" {
		t.Errorf("a program of the administrator has the locale %s", got)
	}
}

func shellOutput(t *testing.T, script string, environ []string) string {
	t.Helper()
	var out strings.Builder
	cmd := platform.Cmd{Path: shell, Args: []string{"sh", "-c", script}, Env: environ, Stdout: &out}
	if _, err := (Runner{}).Run(t.Context(), cmd); err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out.String())
}
