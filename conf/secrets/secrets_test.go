package secrets_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

var zvm = secrets.ID{secrets.Secret, "zvm"}

// with returns r after a change for each value. "" is a removal.
func with(r secrets.Record, id secrets.ID, by secrets.Origin, values ...string) secrets.Record {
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
	files, r := platformtest.NewEnv(t).Env.FS, with(secrets.Record{}, zvm, secrets.Origin{}, "hush")
	for c, want := range map[secrets.Change]string{
		{Name: "../hush", Value: "x"}:                                     "a secret's name",
		{Name: "a/../../hush", Value: "x"}:                                "a secret's name",
		{Name: secrets.KeyPath, Value: "x"}:                               "a secret's name",
		{Name: secrets.FenceKeyPath}:                                      "must have 1 to",
		{Name: "a"}:                                                       "one line",
		{Name: "a", Value: "hush\naction=reboot"}:                         "one line",
		{Name: "a", Value: strings.Repeat("x", sizelimit.Secret.Max()+1)}: "one line",
		{Name: "a", Value: "secret:zvm"}:                                  "another one",
		{Name: "a", Remove: true}:                                         "there is no secret a",
		{Name: "zvm", Remove: true}:                                       "uses the secret zvm",
	} {
		got := fmt.Sprint(c.Apply(files, &r, secrets.Origin{}, c.Name == "zvm"))
		if !strings.Contains(got, want) || strings.Contains(got, "hush") {
			t.Errorf("%s: got %q, want %q", c.Name, got, want)
		}
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	early, late := secrets.Origin{Time: time.Unix(1, 0)}, secrets.Origin{Time: time.Unix(9, 0)}
	base := with(secrets.Record{}, zvm, late, "a")
	next := func(by secrets.Origin, values ...string) secrets.Record { return with(base, zvm, by, values...) }
	for name, c := range map[string]struct {
		a, b     secrets.Record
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
			a: next(secrets.Origin{Quorate: true}, "b"), b: next(late, "c"), want: "b", conflict: true,
		},
		"a split with more changes": {a: next(early, "x", "b"), b: next(late, "c"), want: "b", conflict: true},
		"a split with one value":    {a: next(early, "b"), b: next(late, "b"), want: "b"},
	} {
		for _, pair := range [][2]secrets.Record{{c.a, c.b}, {c.b, c.a}} {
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
	base := with(with(secrets.Record{}, zvm, secrets.Origin{}, "a"), secrets.KeyID, secrets.Origin{}, "key")
	altered := with(base, zvm, secrets.Origin{}, "b")
	altered.Entries[1].Value = []byte("c")
	for name, theirs := range map[string]secrets.Record{
		"an altered value": altered,
		"a lost value":     secrets.Decode(altered.Encode(secrets.IndexPath)),
		"two lines":        with(base, zvm, secrets.Origin{}, "a\nb"),
		"another folder":   with(base, secrets.ID{secrets.Secret, "../out"}, secrets.Origin{}, "b"),
		"another file":     with(base, secrets.ID{secrets.File, "/etc/shadow"}, secrets.Origin{}, "b"),
		"another key":      with(base, secrets.KeyID, secrets.Origin{}, "b"),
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
		var found [][]secrets.Entry
		for _, value := range []byte(nodes) {
			if value == '-' {
				found = append(found, nil)
			} else if value != '.' {
				found = append(found, []secrets.Entry{{ID: zvm, Value: []byte{value}}})
			}
		}
		var r secrets.Record
		r.Adopt(found, len(nodes), time.Time{})
		if got := string(r.Get(zvm).Value); got != want {
			t.Errorf("%s: got %q, want %q", nodes, got, want)
		}
	}
}

func TestInventory_Table(t *testing.T) {
	t.Parallel()
	text, agreed := secrets.Inventory{Used: []string{"b"}, Holders: []secrets.Holder{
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
	r := with(secrets.Record{}, zvm, secrets.Origin{}, "a", "b")
	f.Add(r.Encode(secrets.RecordPath))
	f.Fuzz(func(t *testing.T, text []byte) {
		r := secrets.Decode(text)
		if diff := cmp.Diff(r, secrets.Decode(r.Encode(secrets.RecordPath))); diff != "" {
			t.Error(diff)
		}
	})
}

// holding returns a node on which the file of id has a content.
func holding(t *testing.T, id secrets.ID, content string) platform.FS {
	t.Helper()
	files := platformtest.NewEnv(t).Env.FS
	if err := files.MkdirAll(secrets.Dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := files.WriteFile(id.Path(), []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return files
}

func TestRead_FileFromAnEditor(t *testing.T) {
	t.Parallel()
	r := with(secrets.Record{}, zvm, secrets.Origin{}, "hush ü")
	for name, file := range platformtest.Saved("hush ü\n") {
		files := holding(t, zvm, file)
		if got, err := secrets.Read(files, "zvm"); got != "hush ü" {
			t.Errorf("%s: got %q and %v", name, got, err)
		}
		if damage := r.Get(zvm).Damage(files); damage != "" {
			t.Errorf("%s: the file is %s", name, damage)
		}
	}
}

func TestEntry_Edit(t *testing.T) {
	t.Parallel()
	ca := secrets.ID{secrets.File, secrets.FenceCAPath}
	const old, next = "-----BEGIN X-----\nAAAA\n-----END X-----\n", "\ufeff-----BEGIN X-----\nBBBB\n-----END X-----\n"
	for name, tc := range map[string]struct {
		id                        secrets.ID
		value, file, damage, edit string
	}{
		"a blank that was set":    {zvm, "hush ", "hush ", "", ""},
		"that, saved by Notepad":  {zvm, "hush ", "\ufeffhush \r\n", "", ""},
		"a BOM that was recorded": {zvm, "\ufeffhush", "\ufeffhush", "", ""},
		"cut behind a blank":      {zvm, "hush now", "hush ", "altered", ""},
		"shortened by a person":   {zvm, "hush now", "hush \n", "altered", "hush"},
		"another certificate":     {ca, old, next, "altered", next},
		"half a certificate":      {ca, old, next[:25], "altered", ""},
	} {
		r, files := with(secrets.Record{}, tc.id, secrets.Origin{}, tc.value), holding(t, tc.id, tc.file)
		e := r.Get(tc.id)
		if damage, edit := e.Damage(files), e.Edit(files); damage != tc.damage || string(edit) != tc.edit {
			t.Errorf("%s: the damage is %q, and the edit %q", name, damage, edit)
		}
	}
}
