package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// diskWith returns a root with some folders.
func diskWith(t *testing.T, folders ...string) DiskRoot {
	t.Helper()
	root := t.TempDir()
	for _, name := range folders {
		if err := os.MkdirAll(root+"/"+name, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return DiskRoot(root)
}

// wantEntries compares all that is below a root. A mode is shown unless it is 700.
func wantEntries(t *testing.T, r DiskRoot, want string) {
	t.Helper()
	var got []string
	err := filepath.Walk(string(r), func(name string, info fs.FileInfo, err error) error {
		name, below := strings.CutPrefix(name, string(r)+"/")
		if err == nil && info.Mode().Perm() != 0o700 {
			name += fmt.Sprintf("=%o", info.Mode().Perm())
		}
		if below {
			got = append(got, strings.Replace(name, layoutName, "L", 1))
		}
		return err
	})
	if err != nil || strings.Join(got, " ") != want {
		t.Errorf("the disk has %q, want %q: %v", got, want, err)
	}
}

func TestDiskRoot_Split(t *testing.T) {
	t.Parallel()
	r := diskWith(t, "db/x", "www", lostAndFound)
	os.Chmod(string(r), 0o750)
	if err := r.Split("www"); err != nil {
		t.Fatal(err)
	}
	wantEntries(t, r, "L L/www=750 L/www/db L/www/db/x L/www/www lost+found")
}

func TestDiskRoot_RecoversFromAPowerLoss(t *testing.T) {
	t.Parallel()
	r := diskWith(t, layoutName+"/www/moved", "unmoved")
	os.Symlink("www", r.Dir(unfinishedName))
	if err := r.Recover(); err != nil {
		t.Fatal(err)
	}
	wantEntries(t, r, "moved unmoved")
}

func TestDiskRoot_ProvideHidesNothing(t *testing.T) {
	t.Parallel()
	model := t.TempDir()
	os.Chmod(model, 0o733)
	used, empty := diskWith(t, "db"), diskWith(t, lostAndFound)
	if err := used.Provide("a", model); !errors.Is(err, errFilesAtRoot) {
		t.Errorf("a disk with files: %v", err)
	}
	wantEntries(t, used, "db")
	if err := errors.Join(empty.Provide("a", model), empty.Provide("a", string(used))); err != nil {
		t.Error(err)
	}
	wantEntries(t, empty, "L L/a=733 lost+found")
}

func TestDiskRoot_IgnoresWhatTheApplicationHasMade(t *testing.T) {
	t.Parallel()
	open, linked := diskWith(t, layoutName), diskWith(t, "other")
	os.Chmod(open.folder(), 0o777)
	os.Symlink("other", linked.folder())
	for _, r := range []DiskRoot{open, linked} {
		if split, err := r.IsSplit(); split || err != nil {
			t.Errorf("split: %v, %v", split, err)
		}
	}
}
