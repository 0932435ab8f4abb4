package secrets

import (
	"fmt"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func load(t *testing.T, files platform.FS) All {
	t.Helper()
	all, err := Load(files)
	check(t, err)
	return all
}

// TestOnlyRootReads: a secret is closed to others, also in a folder that a person has left open.
func TestOnlyRootReads(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).Env.FS
	check(t, files.MkdirAll(Dir, 0o755))
	check(t, Apply(files, time.Unix(100, 0), Change{Name: "zvm", Value: "hush"}, nil))
	for name, want := range map[string]fs.FileMode{Dir: 0o700, Dir + "/zvm": 0o600} {
		if info, err := files.Stat(name); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v; want mode %o", name, info, err, want)
		}
	}
	if list, _ := os.ReadDir(files.Path(Dir)); len(list) != 1 || strings.Contains(fmt.Sprint(load(t, files)), "hush") {
		t.Errorf("a copy is left in %v, or an entry prints its value", list)
	}
}

func TestApply_Refuses(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).Env.FS
	check(t, Apply(files, time.Unix(100, 0), Change{Name: "zvm", Value: "hush"}, nil))
	for c, want := range map[Change]string{
		{Name: "../hush", Value: "x"}:                       "the name of a secret",
		{Name: "a/../../hush", Value: "x"}:                  "the name of a secret",
		{Name: "a"}:                                         "one line",
		{Name: "a", Value: "hush\naction=reboot"}:           "one line",
		{Name: "a", Value: strings.Repeat("x", MaxValue+1)}: "one line",
		{Name: "a", Value: "secret:zvm"}:                    "another one",
		{Name: "a", Remove: true}:                           "there is no secret a",
		{Name: "zvm", Remove: true}:                         "uses the secret zvm",
	} {
		got := fmt.Sprint(Apply(files, time.Unix(200, 0), c, []string{"zvm"}))
		if !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got %q, want %q", c.Name, got, want)
		}
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).Env.FS
	own := All{
		"old": {"a", 5}, "new": {"a", 5}, "tie": {"a", 5}, "gone": {"a", 5}, "used": {"a", 5}, "back": {"", 5},
		"stays": {"", 5},
	}
	_, err := Merge(files, own, nil)
	check(t, err)
	changed, err := Merge(files,
		All{"old": {"b", 6}, "new": {"b", 4}, "tie": {"b", 5}, "gone": {"", 6}, "used": {"", 6}, "back": {"b", 6},
			"stays": {"b", 4}, "../out": {"b", 9}, "lines": {"a\nb", 9}}, []string{"used"})
	check(t, err)
	// A clock that is behind does not lose a change.
	check(t, Apply(files, time.Unix(1, 0), Change{Name: "new", Value: "c"}, nil))
	want := All{
		"old": {"b", 6}, "new": {"c", 6}, "tie": {"b", 5}, "gone": {"", 6}, "used": {"a", 7}, "back": {"b", 6},
		"stays": {"", 5},
	}
	if diff := cmp.Diff(want, load(t, files)) + cmp.Diff([]string{"back", "gone", "old", "tie"}, changed); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	if got := Missing(files, []string{"gone", "used"}); !cmp.Equal(got, []string{"gone"}) {
		t.Errorf("missing are %v", got)
	}
}

func TestInventory_Table(t *testing.T) {
	t.Parallel()
	own := All{"a": {"x", 1}, "gone": {"", 1}}
	text, agreed := Inventory{Used: []string{"b"},
		Holders: []Holder{Compare("n1", own, own), Compare("n2", own, All{"a": {"y", 1}}),
			{Node: "n3", Down: true}, {Node: "n4", Error: "no answer"}}}.Table()
	const want = "NAME  IN USE  n1       n2       n3    n4\n" +
		"a     no      ok       DIFFERS  down  unknown\nb     yes     MISSING  MISSING  down  unknown\n"
	if text != want || agreed {
		t.Errorf("agreed: %v\n%s", agreed, text)
	}
}
