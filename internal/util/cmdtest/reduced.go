package cmdtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/haobox/haobox/platform/platformtest"
)

// reducedVariable is set by "make test" to HASH:PATH of the reduced binary. The go command notes which variables a
// test reads, so it runs the test again when the hash changes.
const reducedVariable = "HAOBOX_TEST_REDUCED"

// reducedBinary returns the path of the reduced binary, or "" if this run has none. Call it only from a test, because
// the go command does not note what is read before the tests begin.
func reducedBinary() string {
	_, file, _ := strings.Cut(os.Getenv(reducedVariable), ":")
	return file
}

// BuildReduced is Build for a test that needs none of the commands that tools/reduce lists. In "make test" it returns
// a binary without them, so that the test stays cached when they are edited (docs/adr/0145).
func BuildReduced(t testing.TB) string {
	t.Helper()
	if reducedBinary() == "" {
		return Build(t)
	}
	platformtest.Contain()
	file, err := nearbyReduced()
	if err != nil {
		t.Fatal(err)
	}
	return ownPath(t, file)
}

// nearbyReduced puts the reduced binary beside the test program. The tests can then make hard links to it, even if the
// repository is on another file system.
var nearbyReduced = sync.OnceValues(func() (string, error) {
	file := filepath.Join(filepath.Dir(os.Args[0]), "haobox-reduced")
	if _, err := os.Stat(file); err == nil { // A test has started this program again.
		return file, nil
	}
	return file, linkOrCopy(reducedBinary(), file)
})

// needsFullBinary matches a script that mentions a command that tools/reduce omits, lists all commands, or reads
// files of the repository. A needless match only costs time.
var needsFullBinary = regexp.MustCompile(`ksys|phasim|haobox-snmp|PACKAGING|__complete|` +
	`haobox (\w+ )?(demo|export|import|(un)?install|migrate|q?device|simulate|storage|zvm-setup|help|--help|--list)`)

// splitScripts divides the scripts of dir between the full and the reduced binary.
func splitScripts(t *testing.T, dir string) (full, reduced []string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.txtar"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts in %s: %v", dir, err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if reducedBinary() == "" || needsFullBinary.Match(text) {
			full = append(full, file)
		} else {
			reduced = append(reduced, file)
		}
	}
	return full, reduced
}

// FullScripts is Scripts without those that ReducedScripts runs.
func FullScripts(t *testing.T, dir string, update bool) {
	t.Helper()
	p := scriptParams(t, update)
	p.Files, _ = splitScripts(t, dir)
	testscript.Run(t, p)
}

// ReducedScripts runs the scripts of dir for which the reduced binary is enough. If this run has no such binary,
// FullScripts runs them all, and this function does nothing.
func ReducedScripts(t *testing.T, dir string) {
	t.Helper()
	if reducedBinary() == "" {
		return
	}
	p, commands := scriptParams(t, false), linkCommands(t, BuildReduced(t))
	_, p.Files = splitScripts(t, dir)
	setup := p.Setup
	p.Setup = func(e *testscript.Env) error {
		e.Setenv("PATH", commands+":"+e.Getenv("PATH"))
		return setup(e)
	}
	testscript.Run(t, p)
}

// linkCommands returns a folder with a hard link for each name of the binary, except for names that would hide the
// programs of others.
func linkCommands(t *testing.T, binary string) string {
	t.Helper()
	table, err := output(".", binary, "--list-full")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for row := range strings.Lines(table) {
		columns := strings.Split(row, "\t")
		applet, aliases, links := columns[0], columns[3], columns[4]
		for name := range strings.SplitSeq(applet+","+aliases, ",") {
			if links == "" || name == "" || name == "ping" {
				continue
			}
			if err := linkOrCopy(binary, filepath.Join(dir, name)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return dir
}
