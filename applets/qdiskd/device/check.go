//go:build linux

package device

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/blockdev"
)

// Checker checks a <quorumd> and reads its disk, without qdiskd. It never writes to the disk.
type Checker struct{ FS platform.FS }

// CheckSettings returns why qdiskd would not start with conf, or nil.
func (Checker) CheckSettings(conf *config.Config) error {
	const anyNode = 1 // Prepare needs a node ID, but the settings are the same for all nodes.
	_, _, err := quorumdisk.Prepare(conf, anyNode)
	return err
}

// Find returns nil if this machine has the disk.
func (c Checker) Find(q *config.Quorumd) error {
	_, err := c.find(q)
	return err
}

// find returns the path of the disk. A label takes precedence over a device. If several disks have the label, the
// first one counts.
func (c Checker) find(q *config.Quorumd) (path string, err error) {
	if q.Label == "" {
		found, err := ProbeDisk(c.FS.Path(q.Device))
		if err != nil {
			return "", fmt.Errorf("%s is not a quorum disk: %w", q.Device, err)
		}
		return found.Path(), nil
	}
	// If the scan fails, nothing is found, and that is reported below.
	found, _ := LabelledDisk(blockdev.SystemRoots(c.FS.Path), q.Label, func(string, error) {})
	if len(found) == 0 {
		return "", errors.New("no disk has the label " + q.Label)
	}
	return found[0].Path(), nil
}

// read calls use with the disk, if that can be opened.
func (c Checker) read(q *config.Quorumd, use func(quorumdisk.Disk)) {
	path, err := c.find(q)
	if err != nil {
		return
	}
	disk, release, err := OpenReadOnly(path)
	if err != nil {
		return
	}
	defer release()
	use(disk)
}

// ReadMark returns the mark on the disk, which says with which configuration the cluster last had quorum. It returns
// nil if there is no mark, or if the disk cannot be read.
func (c Checker) ReadMark(q *config.Quorumd) (mark []byte) {
	c.read(q, func(d quorumdisk.Disk) { mark = quorumdisk.ReadMark(d) })
	return mark
}

// Master returns the node among ids that is writing heartbeats as the disk's master, or 0. It waits for a heartbeat
// for as long as qdiskd does. It also returns 0 if this machine cannot open the disk.
func (c Checker) Master(ctx context.Context, clock platform.Clock, q *config.Quorumd, ids []int) (id int) {
	c.read(q, func(d quorumdisk.Disk) { id = LivingMaster(ctx, clock, d, ids, q.Interval*time.Duration(q.TKO)) })
	return id
}

// Writers returns nodes whose heartbeat on the disk is changing, though not necessarily all of them. It returns nil if
// there are none, or if this machine cannot open the disk.
func (c Checker) Writers(ctx context.Context, clock platform.Clock, q *config.Quorumd) (ids []int) {
	c.read(q, func(d quorumdisk.Disk) { ids = ActiveWriters(ctx, clock, d) })
	return ids
}
