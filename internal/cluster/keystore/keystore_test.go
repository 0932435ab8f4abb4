package keystore

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform/platformtest"
)

var (
	zvm    = secrets.ID{Kind: secrets.Secret, Name: "zvm"}
	sshKey = secrets.ID{Kind: secrets.File, Name: secrets.FenceKeyPath}
	ids    = []secrets.ID{zvm, sshKey, secrets.KeyID}
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func valueOf(letter string) []byte { return bytes.Repeat([]byte(letter), 256) }

func setAll(t *testing.T, s Store, letter string) {
	t.Helper()
	must(0, s.Update(t.Context(), func(r *secrets.Record) error {
		for _, id := range ids {
			r.Set(id, valueOf(letter), secrets.Origin{})
		}
		return nil
	}))
}

func confWithPassword() *config.Config {
	return config.Decode(must(config.Parse("cluster.conf",
		[]byte(`<cluster name="c"><fencedevices><fencedevice name="d" passwd="x"/></fencedevices></cluster>`))))
}

func TestRepair_AnyOneFile(t *testing.T) {
	t.Parallel()
	s := Store{Env: platformtest.NewEnv(t).Env, KeyConfirmed: true}
	files, old := s.Env.FS, map[string][]byte{}
	setAll(t, s, "o")
	for _, file := range []string{zvm.Path(), sshKey.Path(), secrets.KeyPath, secrets.RecordPath, secrets.IndexPath} {
		old[file] = must(files.ReadFile(file))
	}
	setAll(t, s, "n")
	for file := range old {
		good := must(files.ReadFile(file))
		altered := []byte(strings.NewReplacer("nn", "nx", `"generation":2`, `"generation":3`).Replace(string(good)))
		for how, text := range map[string][]byte{
			"deleted": nil, "emptied": {}, "cut": good[:len(good)/2], "altered": altered, "old": old[file],
		} {
			usable := how == "altered" || how == "old"
			if file == zvm.Path() && usable || file == sshKey.Path() && len(text) > 0 {
				continue // That is an edit.
			}
			must(0, s.Update(t.Context(), func(r *secrets.Record) error { r.History = nil; return nil }))
			must(0, files.Remove(file))
			if text != nil {
				must(0, os.WriteFile(files.Path(file), text, 0o600))
			}
			if must(secrets.Read(files, "zvm")) != string(valueOf("n")) ||
				!bytes.Equal(localnode.SecretKey(s.Env, nil), valueOf("n")) {
				t.Errorf("%s, %s: the damage is used", file, how)
			}
			must(0, s.Repair(t.Context()))
			r := must(secrets.Load(files))
			for _, id := range ids {
				if !bytes.Equal(must(id.OnDisk(files)), valueOf("n")) || r.Get(id).Generation != 2 {
					t.Errorf("%s, %s: %v is wrong after the repair", file, how, id)
				}
			}
			if len(r.History) != 1 || !strings.Contains(r.History[0].Text, path.Base(file)) || s.Faults(r) != nil {
				t.Errorf("%s, %s: the history has %v, and the faults are %v", file, how, r.History, s.Faults(r))
			}
		}
	}
}

func TestRepair_LeavesACopiedKey(t *testing.T) {
	t.Parallel()
	s := Store{Env: platformtest.NewEnv(t).Env}
	setAll(t, s, "n")
	must(0, s.Env.FS.WriteFile(secrets.KeyPath, valueOf("c"), 0o400))
	must(0, s.Repair(t.Context()))
	if !bytes.Equal(must(s.Env.FS.ReadFile(secrets.KeyPath)), valueOf("c")) {
		t.Error("the key was replaced before any other node was asked")
	}
}

// TestUpdate_LaterFormat: after a node has gone back from a later release, the other copy of the record may be old.
func TestUpdate_LaterFormat(t *testing.T) {
	t.Parallel()
	for _, file := range recordFiles {
		s := Store{Env: platformtest.NewEnv(t).Env}
		setAll(t, s, "n")
		must(0, s.Env.FS.WriteFile(file, []byte("haobox format 2\n"), 0o600))
		before := secrets.Digest(s.Env.FS)
		err := s.Update(t.Context(), func(r *secrets.Record) error {
			r.Set(zvm, valueOf("x"), secrets.Origin{})
			return nil
		})
		if changed := secrets.Digest(s.Env.FS) != before; changed || !errors.Is(err, statefile.ErrNewer) {
			t.Errorf("%s: files have changed: %v, and the error is %v", file, changed, err)
		}
		if got, err := secrets.Read(s.Env.FS, "zvm"); got != string(valueOf("n")) {
			t.Errorf("%s: fencing would get the password %q: %v", file, got, err)
		}
	}
}

func TestLost_NothingTakesItsPlace(t *testing.T) {
	t.Parallel()
	s, conf := Store{Env: platformtest.NewEnv(t).Env}, confWithPassword()
	setAll(t, s, "n")
	files, theirs := s.Env.FS, must(s.State(conf))
	must(0, errors.Join(files.Remove(secrets.RecordPath), files.Remove(secrets.KeyPath),
		files.WriteFile(zvm.Path(), []byte("n"), 0o600), files.WriteFile(localnode.StagedKeyPath, valueOf("s"), 0o400),
		s.Repair(t.Context())))
	if len(localnode.Secrets(s.Env, conf)) > 0 {
		t.Error("the passwords or a leftover key stand in for the key")
	}
	if _, err := secrets.Read(files, "zvm"); !errors.Is(err, secrets.ErrLost) {
		t.Errorf("the damaged secret gives %v", err)
	}
	if faults := s.LastingFaults(t.Context()); len(faults) != 2 {
		t.Errorf("the faults are %v", faults)
	}
	if own := must(s.merge(t.Context(), conf, []State{theirs}, true)); slices.Contains(own.Damaged, zvm) {
		t.Error("the secret was not repaired from the other node")
	}
}

// TestShare_RecordOfAnotherCluster: a machine that was moved by hand takes the secrets of its new cluster, although
// its own have a higher generation. After a rename, it keeps its own.
func TestShare_RecordOfAnotherCluster(t *testing.T) {
	t.Parallel()
	var moved secrets.Record
	moved.Set(zvm, valueOf("t"), secrets.Origin{})
	for want, theirs := range map[string]secrets.Record{"t": moved, "n": {}} {
		s := Store{Env: platformtest.NewEnv(t).Env}
		files := s.Env.FS
		setAll(t, s, "o")
		setAll(t, s, "n")
		must(s.merge(t.Context(), confWithPassword(), nil, false))
		oldIndex := must(files.ReadFile(secrets.IndexPath))
		must(0, files.WriteFile(config.Path, []byte(`<cluster name="new" config_version="1"><clusternodes>`+
			`<clusternode name="n1" nodeid="1"/></clusternodes></cluster>`), 0o600))
		must(s.Share(t.Context(), theirs))
		must(0, files.WriteFile(secrets.IndexPath, oldIndex, 0o600))
		if got, err := secrets.Read(files, "zvm"); got != string(valueOf(want)) {
			t.Errorf("the secret is %.1q, %v; want %q", got, err, want)
		}
	}
}

// TestOnlyRootReads: a secret is closed to others, also in a folder that a person has left open.
func TestOnlyRootReads(t *testing.T) {
	t.Parallel()
	s := Store{Env: platformtest.NewEnv(t).Env}
	files := s.Env.FS
	must(0, files.MkdirAll(secrets.Dir, 0o755))
	setAll(t, s, "n")
	for _, name := range []string{secrets.Dir, zvm.Path(), sshKey.Path(), secrets.RecordPath, secrets.IndexPath} {
		if mode := must(files.Stat(name)).Mode(); mode&0o077 != 0 {
			t.Errorf("%s has the mode %v", name, mode)
		}
	}
	own := must(s.State(nil))
	e := own.Record.Get(zvm)
	shown := fmt.Sprintf("%v %s", e, must(json.Marshal(Survey{{Out: own}}.Inventory(nil))))
	if strings.Contains(shown, e.Salt) || strings.Contains(shown, "nnn") {
		t.Errorf("a guess can be tested against %s", shown)
	}
	if bytes.Contains(must(files.ReadFile(secrets.IndexPath)), []byte(`"value"`)) {
		t.Error("the index has a value")
	}
}
