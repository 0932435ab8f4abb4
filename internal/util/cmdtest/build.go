package cmdtest

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/lockedfile"

	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

// Build returns a path of the test's own to haobox, built as it ships, but with the GOFLAGS of the test run. It needs
// make and the go command. The path is usually a hard link, so a test may move or replace the file, but must not
// change it.
func Build(t testing.TB) string {
	t.Helper()
	return BuildFor(t, runtime.GOARCH)
}

// builds maps a GOARCH to the function that builds its binary once.
var builds sync.Map

// BuildFor is Build for another GOARCH.
func BuildFor(t testing.TB, arch string) string {
	t.Helper()
	testskip.IfForeign(t, "needs the go command")
	platformtest.Contain() // The binary may make control groups. This has them removed when the tests end.
	once, _ := builds.LoadOrStore(arch, sync.OnceValues(func() (string, error) { return build(arch) }))
	built, err := once.(func() (string, error))()
	if err != nil {
		t.Fatalf("build haobox for %s: %v", arch, err)
	}
	return ownPath(t, built)
}

// ownPath gives a binary the name haobox in a new folder of the test.
func ownPath(t testing.TB, binary string) string {
	t.Helper()
	own := filepath.Join(t.TempDir(), "haobox")
	if err := linkOrCopy(binary, own); err != nil {
		t.Fatal(err)
	}
	return own
}

func linkOrCopy(from, to string) error {
	if os.Link(from, to) == nil {
		return nil
	}
	// Another process writes the copy. Linux refuses to run a file that is open for writing,
	// and a child that a parallel test is just starting would hold our descriptor.
	_, err := output(".", "cp", from, to)
	return err
}

// build builds the binary once for all packages, and returns its path. That is in the folder of this run of "go test",
// and so on the same file system as the temporary folders of the tests. Without such a run, it is in bin/built. "go
// test" runs packages as parallel processes, so a file lock lets only one of them build.
func build(arch string) (string, error) {
	top, err := output(".", "go", "list", "-m", "-f", "{{.Dir}}", "github.com/haobox/haobox")
	if err != nil {
		return "", err
	}
	out := filepath.Join(cmp.Or(runFolder(os.Args[0]), filepath.Join(top, "bin/built")), arch)
	if err := os.MkdirAll(filepath.Dir(out), 0o755); err != nil {
		return "", err
	}
	unlock, err := lockedfile.MutexAt(out + ".lock").Lock()
	if err != nil {
		return "", err
	}
	defer unlock()
	sources, err := buildOncePerRun(top, arch, out)
	if err != nil {
		return "", err
	}
	// The go command notes which files a test looks at. It would otherwise report a cached pass after the binary
	// has changed.
	for _, name := range append(sources, filepath.Join(top, "go.mod"), filepath.Join(top, "Makefile")) {
		if _, err := os.Stat(name); err != nil {
			return "", err
		}
	}
	return out, nil
}

// buildOncePerRun brings the binary up to date, and returns its source files. That takes a second even if nothing
// has changed, so the first package of a run of "go test" leaves the list in the run's folder, for the others.
// top is the root of the module, and out the path of the binary.
func buildOncePerRun(top, arch, out string) (sources []string, err error) {
	list := "" // Outside "go test" there is no list: reading "" fails, and nothing is written.
	if dir := runFolder(os.Args[0]); dir != "" {
		list = filepath.Join(dir, "haobox-sources-"+arch)
	}
	if text, err := os.ReadFile(list); err == nil {
		return strings.Split(string(text), "\n"), nil
	}
	const format = `{{if and .Module .Module.Main}}{{range .GoFiles}}{{$.Dir}}/{{.}}
{{end}}{{range .EmbedFiles}}{{$.Dir}}/{{.}}
{{end}}{{end}}`
	files, err := output(top, "go", "list", "-deps", "-f", format, ".")
	if err != nil {
		return nil, err
	}
	_, err = output(top, "make", "-s", "binary", "CGO_ENABLED=0", "GOARCH="+arch, "OUT="+out)
	if err == nil && list != "" {
		err = os.WriteFile(list, []byte(files), 0o644)
	}
	return strings.Split(files, "\n"), err
}

// runFolder returns the folder that "go test" has made for this run and removes at its end, such as /tmp/go-build12
// for the program /tmp/go-build12/b34/luci.test. It returns "" for a program that was started in another way.
func runFolder(program string) string {
	dir := filepath.Dir(filepath.Dir(program))
	if matches, _ := filepath.Match("go-build[0-9]*", filepath.Base(dir)); !matches { // The pattern is valid.
		return ""
	}
	return dir
}

// output runs a program in dir, and returns its standard output without the last newline.
func output(dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
