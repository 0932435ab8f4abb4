package version

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

// TestString builds this package into a small program in a tagged checkout.
func TestString(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "needs the go command")
	source, err := os.ReadFile("version.go")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "version"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"go.mod":             "module example.org/m\n\ngo 1.26\n",
		"main.go":            `package main; import "example.org/m/version"; func main() { print(version.String()) }`,
		"version/version.go": string(source),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	bin := t.TempDir()
	run := func(args ...string) string {
		t.Helper()
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "GOBIN="+bin, "GOWORK=off", "GIT_CONFIG_GLOBAL="+os.DevNull,
			"GIT_CONFIG_NOSYSTEM=1")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		return string(out)
	}
	run("git", "init")
	run("git", "add", ".")
	run("git", "-c", "user.name=A", "-c", "user.email=a@example.org", "commit", "-m", "first")
	run("git", "tag", "v1.2.3")
	for _, tc := range []struct{ name, vcs, ldflags, want string }{
		{"go install", "auto", "", "v1.2.3"},
		{"the linker wins", "auto", "-X example.org/m/version.version=v9", "v9"},
		{"nothing recorded", "false", "", "unknown"},
	} {
		run("go", "install", "-buildvcs="+tc.vcs, "-ldflags="+tc.ldflags, ".")
		if got := run(filepath.Join(bin, "m")); got != tc.want {
			t.Errorf("%s: the version is %q, want %q", tc.name, got, tc.want)
		}
	}
}

func TestRecorded_Revision(t *testing.T) {
	t.Parallel()
	for modified, want := range map[string]string{"false": "0123456789", "true": "0123456789-dirty"} {
		info := &debug.BuildInfo{Main: debug.Module{Version: "(devel)"}, Settings: []debug.BuildSetting{
			{Key: "vcs.revision", Value: "0123456789abcdef"}, {Key: "vcs.modified", Value: modified},
		}}
		if got := recorded(info); got != want {
			t.Errorf("modified %s: %q, want %q", modified, got, want)
		}
	}
}
