//go:build linux

package device

import (
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/quorumdisk"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
)

// Checker checks the <quorumd> of a new configuration for package rollout.
type Checker struct{ FS platform.FS }

// CheckSettings returns why qdiskd would not start with conf, or nil.
func (Checker) CheckSettings(conf *config.Config) error {
	_, _, err := quorumdisk.Prepare(conf, 1)
	return err
}

// Find returns nil if this machine has the disk.
func (c Checker) Find(q *config.Quorumd) error {
	if q.Label == "" {
		_, err := ProbeDisk(c.FS.Path(q.Device))
		if err != nil {
			return fmt.Errorf("%s is not a quorum disk: %w", q.Device, err)
		}
		return nil
	}
	found, _ := LabelledDisk(blockdev.SystemRoots(c.FS.Path), q.Label, func(string, error) {})
	if len(found) == 0 {
		return errors.New("no disk has the label " + q.Label)
	}
	return nil
}
