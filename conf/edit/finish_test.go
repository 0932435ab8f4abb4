package edit_test

import (
	"errors"
	"io/fs"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// unreadableFS is a file system whose files can be replaced, but not read.
type unreadableFS struct{ platform.FS }

func (unreadableFS) ReadFile(string) ([]byte, error) { return nil, fs.ErrPermission }

func TestSave_UnreadableFile(t *testing.T) {
	t.Parallel()
	const file = "/cluster.conf"
	files := platformtest.NewEnv(t).FS
	doc, err := config.Parse(file, []byte(`<cluster name="new" config_version="1"/>`))
	if err != nil {
		t.Fatal(err)
	}
	if err := files.WriteFile(file, []byte("old"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := edit.Save(unreadableFS{files}, file, doc); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("Save returned %v", err)
	}
	if text, _ := files.ReadFile(file); string(text) != "old" {
		t.Errorf("the file was replaced without a backup: %q", text)
	}
}
