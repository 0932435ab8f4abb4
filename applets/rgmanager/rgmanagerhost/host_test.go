//go:build linux

package rgmanagerhost

import (
	"errors"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform"
)

// unopenableFS cannot open any file.
type unopenableFS struct{ platform.FS }

func (unopenableFS) Open(string) (platform.File, error) { return nil, syscall.EIO }

func TestReadSavedServices_ReportsAFileThatCannotBeOpened(t *testing.T) {
	t.Parallel()
	if saved, err := readSavedServices(unopenableFS{}); saved != nil || !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, %v; want no services and the error", saved, err)
	}
}
