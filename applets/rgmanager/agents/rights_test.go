package agents

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/haobox/haobox/platform/host"
)

// TestRootsAlone: the user of the test stands in for root, and a folder that anybody may write in for one of postgres.
func TestRootsAlone(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	files, err := host.NewFS(root), os.Chmod(root, 0o755)
	for dir, mode := range map[string]fs.FileMode{"/srv": 0o755, "/open": 0o777, "/group": 0o775,
		"/tmp": fs.ModeSticky | 0o777} {
		err = errors.Join(err, files.MkdirAll(dir+"/own", 0o755), os.Chmod(root+dir, mode))
	}
	for link, target := range map[string]string{"/srv/good": "own", "/srv/bad": "../open/own", "/srv/far": "/open/x",
		"/srv/loop": "loop", "/open/link": "../srv/own"} {
		err = errors.Join(err, files.Symlink(target, link))
	}
	if err != nil {
		t.Fatal(err)
	}
	refused := errors.New("as the user")
	confined := Confine(files, func(func() error) error { return refused })
	for name, want := range map[string]bool{
		"/srv/pg": true, "/srv/new/deep/pg": true, "/srv/good/pg": true, "/open": true, "/tmp/own/pg": true,
		"/open/pg": false, "/open/own/pg": false, "/open/link": false, "/open/../srv/pg": false, "/group/pg": false,
		"/srv/bad": false, "/srv/bad/pg": false, "/srv/far": false, "/srv/loop": false, "/tmp/new": false,
	} {
		if got := RootsAlone(files, name); got != want {
			t.Errorf("RootsAlone(%s) = %v", name, got)
		}
		_, read := confined.ReadFile(name)
		_, listed := confined.ReadDir(name)
		for i, err := range []error{read, listed, confined.Rename("/srv/missing", name)} {
			if errors.Is(err, refused) == want {
				t.Errorf("call %d on %s: %v", i, name, err)
			}
		}
		if want {
			continue
		}
		_, opened := confined.OpenFile(name, os.O_CREATE, 0o600)
		for i, err := range []error{opened, confined.Remove(name), confined.MkdirAll(name, 0o700),
			confined.WriteFile(name, nil, 0o600), confined.Symlink("x", name), confined.Rename(name, "/srv/x")} {
			if !errors.Is(err, refused) {
				t.Errorf("safety rule: root makes change %d to %s: %v", i, name, err)
			}
		}
	}
}
