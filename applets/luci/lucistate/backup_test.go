//go:build linux

package lucistate

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/passphrase"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

func fill(t *testing.T, dir string, all map[string]string) {
	for name, text := range all {
		check(t, os.MkdirAll(path.Dir(dir+"/"+name), 0o700))
		check(t, os.WriteFile(dir+"/"+name, []byte(text), 0o600))
	}
}

// contents returns all files below dir but the lock and the audit log.
func contents(t *testing.T, dir string) map[string]string {
	all := map[string]string{}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && e.Name() != ".lock" && e.Name() != "audit.jsonl" {
			all[name] = string(must(os.ReadFile(dir + "/" + name)))
		}
		return err
	}))
	return all
}

// archive is a good backup with more entries. It ends after one that claims a size.
func archive(format string, more ...tar.Header) string {
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	w := tar.NewWriter(z)
	all := map[string]string{
		formatFile: format, keyFile: "new key", "users/new": "new", "audit.jsonl": "then\nboth\nhal",
	}
	for name, text := range all {
		must(0, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(text)), Mode: 0o4777}))
		must(w.Write([]byte(text)))
	}
	for _, h := range more {
		must(0, w.WriteHeader(&h))
	}
	w.Close()
	z.Close()
	return out.String()
}

func oldState(t *testing.T) (env *platformtest.Env, state map[string]string) {
	env = platformtest.NewEnv(t)
	state = map[string]string{"state/" + keyFile: "old key", "state/users/old": "old", "state/other": "old"}
	fill(t, env.Root, state)
	fill(t, env.Root, map[string]string{"state/audit.jsonl": "both\nnow\n"})
	return env, state
}

// TestRestore_WritesOnlyTheFolder: a bad backup changes nothing, in the folder or outside of it.
func TestRestore_WritesOnlyTheFolder(t *testing.T) {
	t.Parallel()
	env, before := oldState(t)
	good := archive(formatText)
	with := func(more ...tar.Header) string { return archive(formatText, more...) }
	for _, tc := range []struct{ backup, why string }{
		{"", "not a backup"},
		{"SQLite format 3", "not a backup"},
		{archive("haobox luci backup, format 2\n"), "not a backup"},
		{good[:len(good)/2], "damaged"},
		{good[:len(good)-1], "damaged"},
		{good[:len(good)-8] + "12345678", "damaged"},
		{with(tar.Header{Name: "../out"}), "not a name"},
		{with(tar.Header{Name: "users/../../../../out"}), "not a name"},
		{with(tar.Header{Name: "/out"}), "not a name"},
		{with(tar.Header{Name: "../out/", Typeflag: tar.TypeDir}), "not a name"},
		{with(tar.Header{Name: ".restore/decided/x"}), "not a name"},
		{with(tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "/"}), "not a plain file"},
		{with(tar.Header{Name: "link", Typeflag: tar.TypeLink, Linkname: keyFile}), "not a plain file"},
		{with(tar.Header{Name: "device", Typeflag: tar.TypeChar}), "not a plain file"},
		{with(tar.Header{Name: "pipe", Typeflag: tar.TypeFifo}), "not a plain file"},
		{with(tar.Header{Name: "./" + keyFile}), "twice"},
		{with(tar.Header{Name: "huge", Size: int64(sizelimit.LuciBackupFile.Max()) + 1}), "backup is 128 MiB"},
		{with(tar.Header{Name: "users/new/below"}), "nothing was changed"},
	} {
		if err := Restore(env.WithStdin(tc.backup), "/state",
			"-", passphrase.Source{}); err == nil || !strings.Contains(err.Error(), tc.why) {
			t.Errorf("got %v, want %q", err, tc.why)
		}
		if diff := cmp.Diff(before, contents(t, env.Root)); diff != "" {
			t.Fatalf("%s, but (-before +after):\n%s", tc.why, diff)
		}
	}
	for _, b := range []budget{
		{files: int64(sizelimit.LuciBackupFiles.Max())}, {bytes: int64(sizelimit.LuciBackup.Max())},
	} {
		if b.add("last", 1) == nil {
			t.Errorf("%+v is within the limits", b)
		}
	}
}

// TestRestore_Interrupted ends a restore after each of its steps. The next luci finds the old state or the new one.
func TestRestore_Interrupted(t *testing.T) {
	t.Parallel()
	const kept = previous + "20000101-000000.000"
	steps := [][2]string{{unpacked, decided}, {"/certs", displaced + "/certs"},
		{"/audit.jsonl", displaced + "/audit.jsonl"},
		{"/other", displaced + "/other"}, {"/users", displaced + "/users"}, {decided, arriving},
		{arriving + "/users", "/users"},
		{arriving + "/certs", "/certs"}, {arriving + "/audit.jsonl", "/audit.jsonl"}, {displaced, kept}}
	for n := range len(steps) + 1 {
		env, _ := oldState(t)
		dir := env.Root + "/state"
		old, want := contents(t, dir), map[string]string{keyFile: "new key", "users/new": "new"}
		check(t, prepareRestore(env.Env, "/state", must(unpack(strings.NewReader(archive(formatText))))))
		check(t, os.Rename(dir+decided, dir+unpacked))
		for _, step := range steps[:n] {
			check(t, os.Rename(dir+step[0], dir+step[1]))
		}
		must(Use(env.Env, "/state"))()
		if n == 0 {
			check(t, os.RemoveAll(dir+workDir))
			if diff := cmp.Diff(old, contents(t, dir)); diff != "" {
				t.Errorf("before the decision (-want +got):\n%s", diff)
			}
			continue
		}
		for name, text := range old {
			want[path.Base(must(filepath.Glob(dir + previous + "*"))[0])+"/"+name] = text
		}
		if diff := cmp.Diff(want, contents(t, dir)); diff != "" {
			t.Errorf("after %d steps (-want +got):\n%s", n, diff)
		}
		log, mode := string(must(os.ReadFile(dir+"/audit.jsonl"))), must(os.Stat(dir+"/"+keyFile)).Mode()
		if log != "then\nboth\nnow\n" || mode != 0o600 {
			t.Errorf("after %d steps the audit log is %q, and the key has the mode %v", n, log, mode)
		}
	}
}

func TestBackup_Refusals(t *testing.T) {
	t.Parallel()
	env, _ := oldState(t)
	check(t, env.FS.Symlink("state/other", "/link"))
	for file, why := range map[string]string{
		"/link": "not a plain file", "/state/backup": "in the state directory", "/no/backup": "no such",
	} {
		err := Backup(env.Env, "/state", file, passphrase.Source{None: true})
		if err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%s: got %v, want %q", file, err, why)
		}
	}
	defer must(lockState(env.Env, "/state", syscall.LOCK_EX))()
	if _, err := Use(env.Env, "/state"); err == nil ||
		Backup(env.Env, "/state", "-", passphrase.Source{None: true}) == nil {
		t.Error("luci uses the folder during a restore")
	}
}

// busy is a folder that calls write after each file that was read.
type busy struct {
	fs.StatFS
	write func(name string)
}

func (b busy) ReadFile(name string) ([]byte, error) {
	defer b.write(name)
	return fs.ReadFile(b.StatFS, name)
}

// TestBackup_OneMoment: luci replaces a cluster by another while the backup is between their files.
func TestBackup_OneMoment(t *testing.T) {
	t.Parallel()
	env, log := platformtest.NewEnv(t), "first\n"
	fill(t, env.Root,
		map[string]string{
			"audit.jsonl": log, "clusters/old": "", "users/ann": "old", "users/.ann123": "", ".lock": "",
		})
	got := must(snapshot(busy{os.DirFS(env.Root).(fs.StatFS), func(name string) {
		log += "more\n"
		fill(t, env.Root, map[string]string{"audit.jsonl": log})
		if name == "clusters/old" {
			check(t, os.Rename(env.Root+"/clusters/old", env.Root+"/clusters/new"))
			check(t, env.FS.WriteFile("/users/ann", []byte("new"), 0o600))
		}
	}}))
	names := slices.Sorted(maps.Keys(got))
	if !slices.Equal(names, []string{"audit.jsonl", "clusters/new", "users/ann"}) ||
		string(got["users/ann"]) != "new" {
		t.Errorf("the backup has %q", got)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
