package postgres

import (
	"cmp"
	"errors"
	"path"
	"testing"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform/host"
)

// A leader is lost after it has moved the control file.
func TestRestore_KeepsTheOldDataTogether(t *testing.T) {
	t.Parallel()
	env, dir := host.Env(), t.TempDir()
	for _, file := range []string{"/data/global/pg_control", "/data/base/1"} {
		err := cmp.Or(env.FS.MkdirAll(path.Dir(dir+file), 0o700), env.FS.WriteFile(dir+file, []byte("x"), 0o600))
		if err != nil {
			t.Fatal(err)
		}
	}
	state, lost := RestoreState{Phase: phaseRecovered, Kept: dir + "/outdated"}, errors.New("lost")
	r, err := NewRestore(env, agents.Machine{AsUser: func(_, _ int, f func() error) error { return f() }}, "db",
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
