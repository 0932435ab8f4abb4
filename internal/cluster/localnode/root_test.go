package localnode

import (
	"errors"
	"os"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestCheckOwner(t *testing.T) {
	t.Parallel()
	owner, stranger := os.Geteuid(), os.Geteuid()+1
	for _, tc := range []struct {
		name, folder string
		uid          int
		want         error
	}{
		{"no node", "/etc", stranger, nil},
		{"a stopped node", "/etc/cluster", stranger, ErrNotRoot},
		{"a running node", "/run/haobox", stranger, ErrNotRoot},
		{"the user's own node", "/run/haobox", owner, nil},
		{"root", "/run/haobox", 0, nil},
	} {
		files := platformtest.NewEnv(t).Env.FS
		if err := files.MkdirAll(tc.folder, 0o750); err != nil {
			t.Fatal(err)
		}
		if err := checkOwner(files, tc.uid); !errors.Is(err, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.name, err, tc.want)
		}
	}
}
