//go:build linux

package appdata

import (
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/host"
)

func folderWith(t *testing.T, names ...string) string {
	t.Helper()
	dir := t.TempDir()
	for _, name := range names {
		if err := os.WriteFile(dir+"/"+name, []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestCopier_DeletesOnlyItsOwnCopies(t *testing.T) {
	t.Parallel()
	own, _ := treeAt(folderWith(t, "db")).Summarize(t.Context())
	for name, c := range map[string]struct {
		request       CopyRequest
		before, after string
		refused       bool
	}{
		"a partial copy":      {before: stagingName + " lost+found", after: "lost+found"},
		"data":                {before: "db", after: "db", refused: true},
		"data to set aside":   {CopyRequest{SetAside: true}, "db", "db", false},
		"an abandoned copy":   {CopyRequest{Discard: own.Digest}, asidePrefix + " db", asidePrefix, false},
		"one with a new file": {CopyRequest{Discard: own.Digest}, "db new", "db new", true},
	} {
		root := folderWith(t, strings.Fields(c.before)...)
		err := (&copier{CopyRequest: c.request}).makeRoom(t.Context(), root)
		left, _ := filepath.Glob(root + "/*")
		got := strings.ReplaceAll(strings.Join(left, " "), root+"/", "")
		if got != c.after || (err != nil) != c.refused {
			t.Errorf("%s: %q is left, with the error %v", name, got, err)
		}
	}
}

func TestCopier_RefusesWhileAFileIsWritten(t *testing.T) {
	t.Parallel()
	for flag, refused := range map[int]bool{os.O_RDONLY: false, os.O_RDWR: true} {
		dir := folderWith(t, "db")
		f, err := os.OpenFile(dir+"/db", flag, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = Node{Env: host.Env()}.newCopier(t.Context(), CopyRequest{Mount: Mount{Dir: dir}})
		f.Close()
		if (err != nil) != refused {
			t.Errorf("opened with %d: %v", flag, err)
		}
	}
}

func TestCopier_KeepsAPreparedRoot(t *testing.T) {
	t.Parallel()
	c, root := copier{original: treeAt(t.TempDir())}, t.TempDir()
	os.Chmod(c.original.Dir, 0o700)
	os.Chmod(root, 0o770)
	err := c.prepareRoot(t.Context(), root)
	if info, _ := os.Stat(root); err != nil || info.Mode().Perm() != 0o770 {
		t.Errorf("the root has the mode %v: %v", info.Mode(), err)
	}
}

func TestCopyTree_InheritsNoMode(t *testing.T) {
	t.Parallel()
	from, root := treeAt(t.TempDir()), t.TempDir()
	if err := errors.Join(os.Mkdir(from.Dir+"/bob", 0o755), os.Chmod(root, 0o775|os.ModeSetgid)); err != nil {
		t.Fatal(err)
	}
	if err := (Node{Env: host.Env()}).copyTree(t.Context(), from.Dir, root+"/copy", 0); err != nil {
		t.Fatal(err)
	}
	if err := from.Verify(t.Context(), root+"/copy"); err != nil {
		t.Error(err)
	}
}

func TestLocalState(t *testing.T) {
	t.Parallel()
	shared := []string{"/srv/share", "/var/lib/app/data"}
	for file, want := range map[string]string{
		"/var/lib/files/private/users.db": "/var/lib/files", "/var/lib/app/keys/a": "/var/lib/app/keys",
		"/srv/share2/a": "/srv/share2", "/srv/share/a": "", "/var/log/a": "", "/run/a": "", "/opt/app/a.log": "",
		"/tmp/app/version-2/log.1": "/tmp/app", "/tmp/hsperfdata_app/7": "",
		"/var/lib/containers/storage/overlay-containers/1/userdata/ctl": "",
	} {
		got := ""
		if isLocalState(file, shared) {
			got = stateFolder(path.Dir(file), shared)
		}
		if got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
}
