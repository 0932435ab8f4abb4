package version

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/testskip"
)

const (
	top    = "../../../"
	folder = "internal/util/version/"
)

// A checkout is a small repository with this package and the scripts that know of releases.
type checkout struct {
	t                 *testing.T
	dir, bin, modules string
}

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(top + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func newCheckout(t *testing.T) checkout {
	t.Helper()
	testskip.IfForeign(t, "needs git and the go command")
	c := checkout{t, t.TempDir(), t.TempDir(), t.TempDir()}
	files := []string{folder + "version.go", "tools/version", "tools/previous-releases", ".gitattributes"}
	for _, name := range files {
		c.write(name, read(t, name))
	}
	c.write("go.mod", "module example.org/m\n\ngo 1.26\n")
	c.write("main.go", `package main; import "example.org/m/internal/util/version"
func main() { print(version.String()) }`)
	c.want("git init -q", "")
	return c
}

func (c checkout) write(name, text string) {
	c.t.Helper()
	name = filepath.Join(c.dir, name)
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		c.t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		c.t.Fatal(err)
	}
}

// want runs a script, whose output must match the pattern as a whole, and returns that output.
func (c checkout) want(script, pattern string) string {
	c.t.Helper()
	cmd := exec.Command("bash", "-ec", script)
	cmd.Dir = c.dir
	// The go command notes the version of the main module in the module cache, which must not be the user's.
	cmd.Env = append(os.Environ(), "GOBIN="+c.bin, "GOMODCACHE="+c.modules, "GOWORK=off",
		"GIT_CONFIG_GLOBAL="+os.DevNull, "GIT_CONFIG_NOSYSTEM=1")
	out, err := cmd.CombinedOutput()
	got := strings.TrimSpace(string(out))
	if err != nil || !regexp.MustCompile("^(?:"+pattern+")$").MatchString(got) {
		c.t.Fatalf("%s: %q, %v; want %s", script, got, err, pattern)
	}
	return got
}

// commit commits all files, and returns the commit's hash.
func (c checkout) commit(subject string) string {
	c.t.Helper()
	return c.want("git add . && git -c user.name=A -c user.email=a@example.org commit -q --allow-empty -m '"+
		subject+"' && git rev-parse HEAD", `\w+`)
}

// release makes the commit of a release, as docs/testing.md says.
func (c checkout) release(version, changelog string) string {
	c.t.Helper()
	c.write(folder+"VERSION", version+"\n")
	c.write("CHANGELOG.md", changelog)
	return c.commit("release: make " + version)
}

func TestString(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	hash := c.release("1.2.3", "")
	const run = ` . && "$GOBIN/m"`
	c.want("go install -buildvcs=false"+run, `1\.2\.3`)
	c.want("go install -buildvcs=true"+run, `1\.2\.3\+`+hash[:12])
	c.want("git tag v1.2.3 && go install -buildvcs=true"+run, `1\.2\.3`)
	c.want("go install -ldflags '-X example.org/m/internal/util/version.version=9'"+run, "9")
}

func TestWithRevision(t *testing.T) {
	t.Parallel()
	for module, want := range map[string]string{
		"v1.0.0-rc.1":       "1.0.0-rc.1",
		"v1.0.0-rc.1+dirty": "1.0.0-rc.1+dirty",
		"v1.0.0-rc.1.0.20261227200000-0123456789ab+dirty": "1.0.0-rc.1+0123456789ab.dirty",
	} {
		if got := withRevision("1.0.0-rc.1", module); got != want {
			t.Errorf("%s: %q, want %q", module, got, want)
		}
	}
}

// TestScript: without any tag, a clone and its source archive know their version.
func TestScript(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	both := func(pattern string) {
		t.Helper()
		got := c.want("bash tools/version", pattern)
		c.want(`git archive HEAD | tar -xC "$GOBIN" && bash "$GOBIN/tools/version"`, regexp.QuoteMeta(got))
	}
	c.release("1.2.3-rc.1", "")
	both(`1\.2\.3-rc\.1`)
	c.release("1.2.3", "")
	both(`1\.2\.3`)
	c.write("CHANGELOG.md", "more")
	c.want("bash tools/version", `1\.2\.3\+\d{14}\.\w{10}\.dirty`)
	hash := c.commit("docs: say more")
	both(`1\.2\.3\+\d{14}\.` + hash[:10])
}

// TestPreviousReleases: the history says where the update tests begin. A release that it lacks is an error.
func TestPreviousReleases(t *testing.T) {
	t.Parallel()
	c := newCheckout(t)
	const script = "bash tools/previous-releases"
	c.release("1.0.0-rc.1", "## 1.0.0-rc.1\n## Never published: 0.2.0\n")
	c.want(script, "")
	first := c.release("1.0.0", "## 1.0.0\n")
	c.want(script, first)
	second := c.release("1.1.0", "## 1.1.0\n## 1.0.0\n")
	third := c.release("1.2.0", "## Unreleased\n## 1.2.0\n## 1.1.0\n## 1.0.0\n")
	c.write("CHANGELOG.md", "## 1.3.0\n## 1.2.0\n## 1.1.0\n## 1.0.0\n")
	c.commit("docs: describe the coming release")
	c.want(script, third+"\n"+second)
	c.want(`git clone -q --depth 1 "file://$PWD" shallow && cd shallow && ! `+script, ".*lacks release 1.2.0.*")
}

// TestFile: the spec file and the change log name the version of the file.
func TestFile(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "reads the sources")
	release := strings.TrimSpace(file)
	for name, want := range map[string]string{
		"packaging/haobox.spec": "\nVersion: " + strings.Replace(release, "-", "~", 1) + "\n",
		"CHANGELOG.md":          "\n## " + release + "\n",
	} {
		if !strings.Contains(read(t, name), want) {
			t.Errorf("%s lacks the line %q", name, want)
		}
	}
}
