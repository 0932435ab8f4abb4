package postgres

import (
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform"
)

const fakeBackup = "/db/backup"

func (f *fakeNode) recovery() *recovery {
	live := f.parts("status")
	return newRecovery(live.sql, fakeBackup, live.action)
}

func TestRecovery_KeepsTheSavedSettingsAfterAFailedWrite(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		const saved = "work_mem = '1GB'\n"
		f.put(fakeBackup+"/"+restoredSettings, saved)
		f.on("write " + fakeBackup + "/" + autoConf).fail(broken)
		if err := f.recovery().finish(func(string) string { return "" }); err == nil {
			f.t.Error("the failed write is not reported")
		}
		if got := f.get(fakeBackup + "/" + restoredSettings); got != saved {
			f.t.Errorf("the saved settings are %q, want %q", got, saved)
		}
		if !f.has(fakeBackup + "/standby.signal") {
			f.t.Error("the recovered data could start as a primary")
		}
	})
}

func TestRecovery_LeavesAStandbyMarkedIfItCannotStart(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		f.put(fakeBackup+"/standby.signal", "")
		f.on("/recovery/private/postgresql.conf").fail(broken)
		if err := f.recovery().start(f.ctx, "recovery.signal", ""); err == nil {
			f.t.Error("the failed write is not reported")
		}
		if !f.has(fakeBackup + "/standby.signal") {
			f.t.Error("standby.signal is gone")
		}
	})
}

// noFolderFS cannot create one folder.
type noFolderFS struct {
	platform.FS
	name string
}

func (s noFolderFS) MkdirAll(name string, mode fs.FileMode) error {
	if name == s.name {
		return syscall.ENOSPC
	}
	return s.FS.MkdirAll(name, mode)
}

func TestRestore_RunsNoCommandWithoutItsFolder(t *testing.T) {
	t.Parallel()
	withFakeNode(t, func(f *fakeNode) {
		env := f.env.Env
		env.FS = noFolderFS{env.FS, fakeData + ".restore/data"}
		r, err := NewRestore(env, f.machine(), "db", f.params,
			RestoreRecord{State: &RestoreState{}, Save: func() error { return nil }, Say: func(string) {}})
		if err != nil {
			f.t.Fatal(err)
		}
		f.watch("HAOBOX_COMMAND", "restore")
		if err := r.Recover(f.ctx, RestoreRequest{Command: "true"}); err == nil {
			f.t.Error("the missing folder is not reported")
		}
		if got := f.happened(); got != "" {
			f.t.Errorf("got %q, want no event", got)
		}
	})
}

func TestRestore_WarnsIfItCannotLookForLaterWAL(t *testing.T) {
	t.Parallel()
	const missing, cannotRun = "1", "127"
	for status, warns := range map[string]bool{missing: false, cannotRun: true} {
		withFakeNode(t, func(f *fakeNode) {
			said := ""
			r, err := NewRestore(f.env.Env, f.machine(), "db", f.params,
				RestoreRecord{State: &RestoreState{}, Say: func(line string) { said += line }})
			if err != nil {
				f.t.Fatal(err)
			}
			f.on("HAOBOX_COMMAND").fail(status)
			if r.findLaterWAL(f.ctx, "fetch %f", parseHistory(1, ""), 0, 16<<20) {
				f.t.Errorf("status %s: later WAL is found", status)
			}
			if strings.Contains(said, "cannot tell") != warns {
				f.t.Errorf("status %s: it says %q", status, said)
			}
		})
	}
}
