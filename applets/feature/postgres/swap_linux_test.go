package postgres

import (
	"cmp"
	"errors"
	"os"
	"path"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/volume"
)

// ownUser is a machine on which the server is that of this process's user.
var ownUser = agents.Machine{AsUser: func(_ platform.Rights, f func() error) error { return f() }}

// A leader is lost after it has moved the control file.
func TestRestore_KeepsTheOldDataTogether(t *testing.T) {
	t.Parallel()
	env, dir := host.Env(), t.TempDir()
	for _, file := range []string{"/data/global/pg_control", "/data/base/1"} {
		if err := env.FS.MkdirAll(path.Dir(dir+file), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := env.FS.WriteFile(dir+file, []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	state, lost := RestoreState{Phase: phaseRecovered, Kept: dir + "/outdated"}, errors.New("lost")
	r, err := NewRestore(env, ownUser, "db",
		[]agents.Param{{Name: "data", Value: dir + "/data"}},
		RestoreRecord{State: &state, Save: func() error { return lost }, Say: func(string) {}})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.moveAside(t.Context(), nil); !errors.Is(err, lost) || state.Kept == dir+"/outdated" {
		t.Fatalf("whole data go to %s: %v", state.Kept, err)
	}
	kept := state.Kept
	lost = nil
	err = errors.Join(env.FS.MkdirAll(kept, 0o700), env.FS.Rename(dir+"/data/global", kept+"/global"),
		r.moveAside(t.Context(), nil))
	if all, _ := env.FS.ReadDir(kept); err != nil || len(all) != 2 {
		t.Errorf("%s has %v: %v", kept, all, err)
	}
}

func TestRestore_NeedsRoomOnlyForTheRestOfACopy(t *testing.T) {
	t.Parallel()
	from, to := t.TempDir(), t.TempDir()
	free, unknown := volume.Room(to)
	r, err := NewRestore(host.Env(), agents.Machine{}, "db", []agents.Param{{Name: "data", Value: from}},
		RestoreRecord{State: new(RestoreState)})
	if err = cmp.Or(err, unknown); err != nil {
		t.Fatal(err)
	}
	sparse := func(file string, size uint64) {
		t.Helper()
		err := errors.Join(os.MkdirAll(path.Dir(file), 0o700), os.WriteFile(file, nil, 0o600),
			os.Truncate(file, int64(size)))
		if err != nil {
			t.Fatal(err)
		}
	}
	whole := free + 64<<30 // Others may free up space meanwhile.
	sparse(from+"/base/1", whole)
	sparse(to+"/base/unrelated", whole)
	for copied, fits := range map[uint64]bool{0: false, whole - 1: true, whole + 2*spareRoom: true} {
		sparse(to+"/base/1", copied)
		if err := r.live.swap.checkRoom(from, to, []string{"base"}); (err == nil) != fits {
			t.Errorf("%d of %d bytes are copied: %v", copied, whole, err)
		}
	}
}
