package keystore

import (
	"encoding/pem"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/platform/platformtest"
)

var ca = secrets.ID{Kind: secrets.File, Name: secrets.FenceCAPath}

func block(letter string) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: valueOf(letter)}))
}

// nodeWith returns a node that has taken a record.
func nodeWith(t *testing.T, theirs secrets.Record) Store {
	t.Helper()
	s := Store{Env: platformtest.NewEnv(t).Env, KeyConfirmed: true}
	must(0, s.Update(t.Context(), func(r *secrets.Record) error { *r = theirs; return nil }))
	return s
}

func recordOf(id secrets.ID, value string) (r secrets.Record) {
	r.Set(id, []byte(value), secrets.Origin{})
	return r
}

func put(s Store, id secrets.ID, text string) {
	must(0, s.Env.FS.WriteFile(id.Path(), []byte(text), id.Mode()))
}

func onDisk(s Store, id secrets.ID) string { return string(must(s.Env.FS.ReadFile(id.Path()))) }

// TestRepair_NothingIsLost: what a person has written stays as an edit, or is kept and reported.
func TestRepair_NothingIsLost(t *testing.T) {
	t.Parallel()
	const stays, undone, damage = "stays", "undone", "damage"
	two := block("a") + block("b")
	for name, tt := range map[string]struct {
		id                   secrets.ID
		value, written, want string
	}{
		"a further certificate":     {ca, block("a"), two, stays},
		"one certificate less":      {ca, two, block("a"), stays},
		"half a certificate":        {ca, two, two[:len(two)-40], damage},
		"another format":            {ca, two, "DER", undone},
		"another password":          {zvm, "secret", "other", stays},
		"a shorter password":        {zvm, "secret", "sec\n", stays},
		"a password that is cut":    {zvm, "secret", "sec", damage},
		"a password of two lines":   {zvm, "secret", "one\ntwo", undone},
		"another key":               {secrets.KeyID, string(valueOf("k")), string(valueOf("o")), undone},
		"a key that has lost bytes": {secrets.KeyID, string(valueOf("k")), "kkk", damage},
	} {
		s := nodeWith(t, recordOf(tt.id, tt.value))
		put(s, tt.id, tt.written)
		must(0, s.Repair(t.Context()))
		own, file, copies := must(s.State(nil)), tt.value, []Copy{{Of: tt.id.Path(), Undone: tt.want == undone}}
		if tt.want == stays {
			file, copies = tt.written, nil
		}
		if onDisk(s, tt.id) != file || (own.Edited != nil) != (tt.want == stays) || s.Faults(own.Record) != nil {
			t.Errorf("%s: the file has %.20q, with the edits %v", name, onDisk(s, tt.id), own.Edited)
		}
		if diff := cmp.Diff(copies, s.Copies()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		} else if copies != nil && string(must(s.Env.FS.ReadFile(copies[0].Path()))) != tt.written {
			t.Errorf("%s: the copy has something else", name)
		}
	}
}

// TestRepair_KeyFromBeforeAChange: the record is written before the key file, so a failure can leave the old key in
// the file. Status must not blame a person for that.
func TestRepair_KeyFromBeforeAChange(t *testing.T) {
	t.Parallel()
	changedAt := time.Date(2027, 1, 4, 12, 0, 0, 0, time.UTC)
	for name, tt := range map[string]struct {
		key       string
		writtenAt time.Time
		undone    bool
	}{
		"the new key was never written":    {"k", changedAt.Add(-time.Hour), false},
		"the old key was put back":         {"k", changedAt.Add(time.Hour), true},
		"another key was copied with date": {"o", changedAt.Add(-time.Hour), true},
	} {
		record := recordOf(secrets.KeyID, string(valueOf("k")))
		record.Set(secrets.KeyID, valueOf("n"), secrets.Origin{Time: changedAt})
		s := nodeWith(t, record)
		put(s, secrets.KeyID, string(valueOf(tt.key)))
		must(0, os.Chtimes(s.Env.FS.Path(secrets.KeyPath), time.Time{}, tt.writtenAt))
		must(0, s.Repair(t.Context()))
		if onDisk(s, secrets.KeyID) != string(valueOf("n")) {
			t.Errorf("%s: the file does not have the new key", name)
		}
		if diff := cmp.Diff([]Copy{{Of: secrets.KeyPath, Undone: tt.undone}}, s.Copies()); diff != "" {
			t.Errorf("%s: %s", name, diff)
		}
	}
}

// TestCopies_End: damage is mentioned for a while, and an undone change until the file gets a new value.
func TestCopies_End(t *testing.T) {
	t.Parallel()
	s := Store{Env: platformtest.NewEnv(t).Env, KeyConfirmed: true}
	setAll(t, s, "n")
	put(s, secrets.KeyID, string(valueOf("c")))
	must(0, s.Env.FS.Remove(zvm.Path()))
	must(0, s.Repair(t.Context()))
	want := []Copy{{Of: secrets.KeyPath, Undone: true}, {Of: zvm.Path()}}
	if diff := cmp.Diff(want, s.Copies()); diff != "" {
		t.Fatal(diff)
	}
	for _, c := range want {
		must(0, os.Chtimes(s.Env.FS.Path(c.Path()), time.Time{}, s.Env.Clock.Now().Add(-mentionFor)))
	}
	if diff := cmp.Diff(want[:1], s.Copies()); diff != "" {
		t.Error(diff)
	}
	setAll(t, s, "x")
	if left := s.Copies(); left != nil {
		t.Errorf("after a change, %v is left", left)
	}
}

func confOfThree() *config.Config {
	return config.Decode(must(config.Parse("cluster.conf", []byte(`<cluster name="c"><clusternodes>`+
		`<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/><clusternode name="n3" nodeid="3"/>`+
		`</clusternodes></cluster>`))))
}

// TestMerge_AdoptsWhatAllMembersHave has three nodes. files are those of the nodes that answer.
func TestMerge_AdoptsWhatAllMembersHave(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		id    secrets.ID
		files []string
		want  string
	}{
		"all nodes":           {ca, []string{"new", "new", "new"}, "new"},
		"all members":         {ca, []string{"new", "new"}, "new"},
		"not yet on the last": {ca, []string{"new", "new", "old"}, "old"},
		"different files":     {ca, []string{"new", "new", "other"}, "old"},
		"a minority":          {ca, []string{"new"}, "old"},
		"an untried password": {zvm, []string{"new", "new", "new"}, "old"},
	} {
		r, conf := recordOf(tt.id, "old"), confOfThree()
		s := nodeWith(t, r)
		put(s, tt.id, tt.files[0])
		var others []State
		for _, text := range tt.files[1:] {
			other := nodeWith(t, r)
			put(other, tt.id, text)
			others = append(others, must(other.State(conf)))
		}
		own := must(s.merge(t.Context(), conf, others, true))
		if got := string(own.Record.Get(tt.id).Value); got != tt.want || onDisk(s, tt.id) != "new" {
			t.Errorf("%s: the record has %q, and the file %q", name, got, onDisk(s, tt.id))
		}
	}
}

// TestMerge_EditGivesWayOnlyToACommand: the node was down when the others got a new file.
func TestMerge_EditGivesWayOnlyToACommand(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		adopted    bool
		file, want string
		copies     []Copy
	}{
		{true, "old", "new", nil},
		{true, "own", "own", nil},
		{false, "own", "new", []Copy{{Of: ca.Path()}}},
	} {
		r := recordOf(ca, "old")
		s := nodeWith(t, r)
		put(s, ca, tt.file)
		r.Set(ca, []byte("new"), secrets.Origin{Adopted: tt.adopted})
		own := must(s.merge(t.Context(), confOfThree(), []State{{Record: r}}, false))
		if onDisk(s, ca) != tt.want || (own.Edited != nil) != (tt.want == "own") ||
			!slices.Equal(s.Copies(), tt.copies) {
			t.Errorf("%+v: the file has %q, with the copies %v", tt, onDisk(s, ca), s.Copies())
		}
	}
}
