package libvirt

import (
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestReadKey_FileFromAnEditor(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).Env.FS
	if err := makeKey(files, "/key"); err != nil {
		t.Fatal(err)
	}
	want, err := readKey(files, "/key")
	if err != nil {
		t.Fatal(err)
	}
	for name, file := range platformtest.Saved(string(want.text)) {
		if err := files.WriteFile("/saved", []byte(file), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readKey(files, "/saved"); got.public != want.public {
			t.Errorf("%s: got %q and %v", name, got.public, err)
		}
	}
}
