package doctest

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/haobox/config/explain"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// TestCCS runs the ccs commands of the guide to RHEL 6: each prints what the page shows, and
// together they make the cluster of the tutorial. go test -run TestCCS
// -update writes their output into the page.
func TestCCS(t *testing.T) {
	atTop(t)
	text := section(t, rhel6Page, "Configure it with ccs")
	root := t.TempDir()
	var want strings.Builder
	ran := false // a command: its output follows
	for line := range strings.Lines(text) {
		command, ok := strings.CutPrefix(line, "    $ ")
		if ran && !ok && strings.HasPrefix(line, "    ") {
			continue
		}
		want.WriteString(line)
		ran = ok
		if !ok {
			continue
		}
		out, _ := onNobody(t, root, strings.Fields(command)...)
		for l := range strings.Lines(out) {
			want.WriteString("    " + l)
		}
	}
	goldentest.Compare(t, rhel6Page, strings.Replace(readPages(t, rhel6Page)[rhel6Page], text, want.String(), 1))

	file, err := os.ReadFile(filepath.Join(root, "cluster.conf"))
	if err != nil {
		t.Fatal(err)
	}
	tutorials := strings.Join(between(t, tutorial(t), `<cluster name="ZCLUSTER" config_version="1">`, "</cluster>"),
		"\n")
	pages := map[string]*explain.Page{}
	for name, text := range map[string]string{"ccs": string(file), "tutorial": tutorials} {
		doc, err := config.Parse(name, []byte(text))
		if err != nil {
			t.Fatal(err)
		}
		p := explain.New(doc, resource.Builtin())
		p.Version, p.Findings = 0, nil // with lines
		pages[name] = p
	}
	if diff := cmp.Diff(pages["tutorial"], pages["ccs"]); diff != "" {
		t.Errorf("ccs makes another cluster than the tutorial (-tutorial +ccs):\n%s", diff)
	}
}
