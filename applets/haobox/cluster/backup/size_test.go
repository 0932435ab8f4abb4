package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"testing"

	"github.com/haobox/haobox/internal/util/passphrase"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

func TestOpen_ALargeBackupIsNotCalledDamaged(t *testing.T) {
	t.Parallel()
	var archive bytes.Buffer
	zipped := gzip.NewWriter(&archive)
	env := platformtest.NewEnv(t)
	// The header is enough, because the content must not be read.
	err := errors.Join(tar.NewWriter(zipped).WriteHeader(&tar.Header{Name: "big", Size: 400 << 20}), zipped.Close(),
		env.FS.WriteFile("/backup", archive.Bytes(), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	_, err = Open(env.FS, "/backup", passphrase.Source{})
	if err == nil || err.Error() != "/backup: "+sizelimit.Backup.Err().Error() {
		t.Errorf("got %v", err)
	}
}
