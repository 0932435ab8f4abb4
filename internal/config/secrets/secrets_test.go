package secrets

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/platformtest"
)

var zvm = ID{Secret, "zvm"}

// with returns r after a change for each value. "" is a removal.
func with(r Record, id ID, by Origin, values ...string) Record {
	for _, value := range values {
		if value == "" {
			r.Remove(id, by)
		} else {
			r.Set(id, []byte(value), by)
		}
	}
	return r
}

func TestApply_Refuses(t *testing.T) {
	t.Parallel()
	files, r := platformtest.NewEnv(t).Env.FS, with(Record{}, zvm, Origin{}, "hush")
	for c, want := range map[Change]string{
		{Name: "../hush", Value: "x"}:                       "a secret's name",
		{Name: "a/../../hush", Value: "x"}:                  "a secret's name",
		{Name: KeyPath, Value: "x"}:                         "a secret's name",
		{Name: FenceKeyPath}:                                "must have 1 to",
		{Name: "a"}:                                         "one line",
		{Name: "a", Value: "hush\naction=reboot"}:           "one line",
		{Name: "a", Value: strings.Repeat("x", MaxValue+1)}: "one line",
		{Name: "a", Value: "secret:zvm"}:                    "another one",
		{Name: "a", Remove: true}:                           "there is no secret a",
		{Name: "zvm", Remove: true}:                         "uses the secret zvm",
	} {
		got := fmt.Sprint(c.Apply(files, &r, Origin{}, c.Name == "zvm"))
		if !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got %q, want %q", c.Name, got, want)
		}
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	early, late := Origin{Time: time.Unix(1, 0)}, Origin{Time: time.Unix(9, 0)}
	base := with(Record{}, zvm, late, "a")
	next := func(by Origin, values ...string) Record { return with(base, zvm, by, values...) }
	for name, c := range map[string]struct {
		a, b     Record
		used     []string
		want     string
		conflict bool
	}{
		"a node without a record":   {a: base, want: "a"},
		"a clock that is behind":    {a: base, b: next(early, "b", "c"), want: "c"},
		"a long absence":            {a: base, b: next(late, slices.Repeat([]string{"b"}, 20)...), want: "b"},
		"a removal":                 {a: base, b: next(late, "")},
		"the removal of one in use": {a: base, b: next(late, ""), used: []string{"zvm"}, want: "a"},
		"a split":                   {a: next(early, "b"), b: next(late, "c"), want: "c", conflict: true},
		"a split with quorum": {
			a: next(Origin{Quorate: true}, "b"), b: next(late, "c"), want: "b", conflict: true,
		},
		"a split with more changes": {a: next(early, "x", "b"), b: next(late, "c"), want: "b", conflict: true},
		"a split with one value":    {a: next(early, "b"), b: next(late, "b"), want: "b"},
	} {
		for _, pair := range [][2]Record{{c.a, c.b}, {c.b, c.a}} {
			own, other := pair[0], pair[1]
			own.Merge(other, c.used, nil)
			other.Merge(own, c.used, nil)
			if e := own.Get(zvm); string(e.Value) != c.want || e.Conflict != c.conflict || !cmp.Equal(own, other) {
				t.Errorf("%s: got %q, conflict %v; the nodes differ in %s", name, e.Value, e.Conflict,
					cmp.Diff(own, other))
			}
		}
	}
}

func TestMerge_TakesNoDamage(t *testing.T) {
	t.Parallel()
	base := with(with(Record{}, zvm, Origin{}, "a"), KeyID, Origin{}, "key")
	altered := with(base, zvm, Origin{}, "b")
	altered.Entries[1].Value = []byte("c")
	for name, theirs := range map[string]Record{
		"an altered value": altered,
		"a lost value":     Decode(altered.Encode(IndexPath)),
		"two lines":        with(base, zvm, Origin{}, "a\nb"),
		"another folder":   with(base, ID{Secret, "../out"}, Origin{}, "b"),
		"another file":     with(base, ID{File, "/etc/shadow"}, Origin{}, "b"),
		"another key":      with(base, KeyID, Origin{}, "b"),
	} {
		own := base
		own.Merge(theirs, nil, []byte("key"))
		if !cmp.Equal(own, base) {
			t.Errorf("%s was taken", name)
		}
	}
}

func TestAdopt(t *testing.T) {
	t.Parallel()
	// Each node has a value, has no file (-), or is down (.).
	for nodes, want := range map[string]string{
		"a": "a", "aa": "a", "-a": "a", "baa": "a", "aa.": "a", "a.": "", "ab": "", "ab.": "", "a..": "", "aabb": "",
	} {
		var found [][]Entry
		for _, value := range []byte(nodes) {
			if value == '-' {
				found = append(found, nil)
			} else if value != '.' {
				found = append(found, []Entry{{ID: zvm, Value: []byte{value}}})
			}
		}
		var r Record
		r.Adopt(found, len(nodes), time.Time{})
		if got := string(r.Get(zvm).Value); got != want {
			t.Errorf("%s: got %q, want %q", nodes, got, want)
		}
	}
}

func TestInventory_Table(t *testing.T) {
	t.Parallel()
	text, agreed := Inventory{Used: []string{"b"}, Holders: []Holder{
		{Node: "n1", Has: map[string]bool{"a": true}}, {Node: "n2", Has: map[string]bool{"a": false}},
		{Node: "n3", Down: true}, {Node: "n4", Error: "no answer"},
	}}.Table()
	const want = "NAME  IN USE  n1       n2       n3    n4\n" +
		"a     no      ok       DIFFERS  down  unknown\nb     yes     MISSING  MISSING  down  unknown\n"
	if text != want || agreed {
		t.Errorf("agreed: %v\n%s", agreed, text)
	}
}

func FuzzDecode(f *testing.F) {
	r := with(Record{}, zvm, Origin{}, "a", "b")
	f.Add(r.Encode(RecordPath))
	f.Fuzz(func(t *testing.T, text []byte) {
		r := Decode(text)
		if diff := cmp.Diff(r, Decode(r.Encode(RecordPath))); diff != "" {
			t.Error(diff)
		}
	})
}
