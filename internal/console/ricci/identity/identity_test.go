package identity

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

// TestCertificate: it is made once, only its owner reads the key, and a damaged one is not replaced.
func TestCertificate(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ folder, want string }{
		{"", ""},
		{CertFile, "is a directory"},
		{keyFile, keyFile},
	} {
		env := platformtest.NewEnv(t)
		if err := env.FS.MkdirAll("/d/"+tc.folder, 0o700); err != nil {
			t.Fatal(err)
		}
		first, err := Load(env.FS, "/d", "ccs")
		if tc.want != "" {
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
			continue
		}
		second, err2 := Load(env.FS, "/d", "ccs")
		key, err3 := env.FS.Stat("/d/" + keyFile)
		if err := errors.Join(err, err2, err3, env.FS.Remove("/d/"+keyFile)); err != nil {
			t.Fatal(err)
		}
		if fmt.Sprint(first.Certificate) != fmt.Sprint(second.Certificate) || key.Mode() != 0o600 {
			t.Errorf("the certificate has changed, or its key has the mode %v", key.Mode())
		}
		if _, err := Load(env.FS, "/d", "ccs"); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("without its key: %v", err)
		}
	}
}
