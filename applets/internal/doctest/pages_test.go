package doctest

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// TestCommands checks the table of commands.md against the one of the binary; go
// test -run TestCommands -update rewrites it.
func TestCommands(t *testing.T) {
	atTop(t)
	const head, end = "| applet | what it is | installed as |\n|---|---|---|\n", "\n\n"
	const page = "docs/reference/commands.md"
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, ok := strings.Cut(string(text), head)
	if !ok {
		t.Fatalf("%s has no table that starts with %q", page, head)
	}
	table, after, _ := strings.Cut(rest, end)
	var want []string
	for _, e := range applets.All() {
		links := make([]string, len(e.Links))
		for i, l := range e.Links {
			links[i] = "`" + l + "`"
		}
		want = append(want,
			fmt.Sprintf("| [`%s`](../../man/%s.%d) | %s | %s |",
				e.Name, e.Name, e.Section, e.Summary, strings.Join(links, " ")))
	}
	if goldentest.Updating() {
		if err := os.WriteFile(page, []byte(before+head+strings.Join(want, "\n")+end+after), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if diff := cmp.Diff(strings.Join(want, "\n"), table); diff != "" {
		t.Errorf("the table in %s (-want +got):\n%s", page, diff)
	}
}

// TestServices_Example: the service of services.md is valid in a cluster, and every
// attribute is one of its agents.
func TestServices_Example(t *testing.T) {
	atTop(t)
	text, err := os.ReadFile("docs/guides/services.md")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, found := strings.Cut(string(text), "    <service ")
	service, _, closed := strings.Cut(rest, "</service>")
	if !found || !closed {
		t.Fatal("docs/guides/services.md has no <service>")
	}
	doc, err := config.Parse("docs/guides/services.md", []byte(`<cluster name="c" config_version="1">
<cman two_node="1" expected_votes="1"/>
<clusternodes><clusternode name="a" nodeid="1"><fence><method name="1"><device name="f" port="N"/></method></fence>
</clusternode>
<clusternode name="b" nodeid="2"><fence><method name="1"><device name="f" port="M"/></method></fence></clusternode>
</clusternodes>
<fencedevices><fencedevice name="f" agent="fence_zvmip"/></fencedevices>
<rm><service `+service+`</service></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range config.Validate(doc, config.Options{}).Issues {
		t.Errorf("%v", i)
	}
}

// TestIndex: the index lists each page exactly once.
func TestIndex(t *testing.T) {
	atTop(t)
	const index = "docs/README.md"
	listed := map[string]int{}
	text := readPages(t, index)[index]
	for _, link := range regexp.MustCompile(`\]\(([^):#]+)[)#]`).FindAllStringSubmatch(text, -1) {
		listed[filepath.Join(filepath.Dir(index), link[1])]++
	}
	err := filepath.WalkDir("docs", func(page string, _ fs.DirEntry, err error) error {
		if filepath.Ext(page) != ".md" || page == index {
			return err
		}
		if n := listed[page]; n != 1 {
			t.Errorf("%s lists %s %d times, want once", index, page, n)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
