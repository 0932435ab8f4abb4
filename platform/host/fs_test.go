package host

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// TestWriteFile_Mode: a key that replaces a file which all could read is not readable, and nothing becomes more
// readable than it was.
func TestWriteFile_Mode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ old, perm, want fs.FileMode }{{0o644, 0o400, 0o400}, {0o600, 0o644, 0o600},
		{0, 0o666, 0o666}} {
		name := filepath.Join(t.TempDir(), "file")
		var files rooted
		for _, perm := range []fs.FileMode{c.old, c.perm} {
			if perm == 0 {
				continue
			}
			if err := files.WriteFile(name, []byte("text"), perm); err != nil {
				t.Fatal(err)
			}
		}
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if info.Mode() != c.want {
			t.Errorf("%v over %v gives %v, want %v", c.perm, c.old, info.Mode(), c.want)
		}
	}
}
