package lineage

import (
	"bytes"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
)

// mark reads "1a 2b > 3c": the history, and the file in use. The letter stands for the content.
func mark(text string) (m Mark) {
	file := func(word string) File { return File{uint32(word[0] - '0'), uint32(word[1])} }
	history, inUse, _ := strings.Cut(text, "> ")
	for word := range strings.FieldsSeq(history) {
		m.History = append(m.History, file(word))
	}
	m.File = file(inUse)
	return m
}

func TestCompare(t *testing.T) {
	t.Parallel()
	mirror := map[Relation]Relation{Same: Same, Behind: Ahead, Ahead: Behind, Diverged: Diverged}
	for _, tc := range []struct {
		name, own, other string
		want             Relation
		superseded       bool
	}{
		{"equal", "1a > 1a", "1a > 1a", Same, false},
		{"it was off", "1a > 1a", "1a 2a 3a > 3a", Behind, true},
		{"no record", "> 1a", "1a 2a > 2a", Behind, true},
		{"older than the other's record", "1a > 1a", "5a 6a > 6a", Behind, true},
		{"one version, two changes", "1a 2a > 2a", "1a 2b > 2b", Diverged, true},
		{"two versions, two changes", "1a 2a > 2a", "1a 2b 3b > 3b", Diverged, true},
		{"a higher number does not hide that", "1a 2a > 9a", "1a 2b > 2b", Diverged, true},
		{"an old file, edited past the new one", "1a > 3b", "1a 2a > 2a", Diverged, true},
		{"settled by a copy of the file", "1a 2a > 3b", "1a 2b 3b > 3b", Same, false},
		{"edited while stopped", "1a > 1a", "1a > 2a", Behind, false},
		{"edited without a new version", "1a > 1b", "1a > 1a", Behind, false},
		{"that edit has been active", "1a > 1a", "1a 1b > 1b", Behind, true},
		{"two edits with one version", "1a > 2a", "1a > 2b", Diverged, true},
	} {
		own, other := mark(tc.own), mark(tc.other)
		if own.Compare(other) != tc.want || other.Compare(own) != mirror[tc.want] ||
			other.Supersedes(own) != tc.superseded {
			t.Errorf("%s: %v and %v, superseded: %v", tc.name, own.Compare(other), other.Compare(own),
				other.Supersedes(own))
		}
	}
}

func withNodes(t *testing.T, names ...string) *config.Config {
	t.Helper()
	doc, err := config.Parse("", []byte(`<cluster name="c" config_version="1"><clusternodes><clusternode name="`+
		strings.Join(names, `"/><clusternode name="`)+`"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return config.Decode(doc)
}

func TestRecord(t *testing.T) {
	t.Parallel()
	first, second, damaged := Key{Packet: [32]byte{1}}, Key{Packet: [32]byte{2}}, Key{Packet: [32]byte{3}}
	r, last := Record{Cluster: "c"}, withNodes(t, "b")
	r.Add(withNodes(t, "a"), first, 1)
	r.Add(withNodes(t, "a", "b", "c"), first, 1)
	r.Add(last, second, 1)
	for _, inUse := range []Key{second, damaged} {
		if diff := cmp.Diff([]Key{first}, r.Retired(inUse)); diff != "" {
			t.Error(diff)
		}
	}
	if diff := cmp.Diff([]Endpoint{{"a", 1, []string{"a"}}}, r.Stranded(last, 1)); diff != "" {
		t.Error(diff)
	}
	if got := r.Stranded(last, 2); len(got) != 3 {
		t.Errorf("after a change of the port, only %v are called", got)
	}
	if diff := cmp.Diff(r, Parse(r.Encode(), "c")); diff != "" {
		t.Error(diff)
	}
	flipped := bytes.Replace(r.Encode(), []byte(`"version":1`), []byte(`"version":3`), 1)
	if Parse(flipped, "c").History != nil || Parse(r.Encode(), "other").History != nil {
		t.Error("a damaged record, or that of another cluster, is believed")
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(mark("1a 2b > 3c").Encode())
	f.Add(Mark{Retired: make([]KeyID, maxRetired), History: make([]File, maxHistory), Nodes: 1}.Encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		Parse(b, "c")
		m, err := Decode(b)
		if err == nil && (!bytes.HasPrefix(b, m.Encode()) || len(m.Encode()) > 466) {
			t.Errorf("%x is read as %+v", b, m)
		}
	})
}
