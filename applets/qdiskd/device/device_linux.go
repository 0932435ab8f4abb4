package device

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform/blockdev"
)

// ProbeLimit limits the time to probe one device, so that a hung disk cannot hide
// the others. Our choice: a slower disk is useless as a quorum disk.
const ProbeLimit = 10 * time.Second

// FoundDisk is a device with a quorum disk.
type FoundDisk struct {
	// Paths are all names of the device. There is at least one.
	Paths []string
	// Sector is the kernel's sector size.
	Sector int
	Header quorumdisk.Header
}

// Path is the device's name: the first one of /dev.
func (f FoundDisk) Path() string { return f.Paths[0] }

// DiskTrouble is called for each probed device that is not a usable quorum disk, with the reason. It may be nil.
type DiskTrouble func(path string, err error)

// QuorumDisks probes each block device that could be a shared disk, in the order of sysfs. It returns the quorum disks
// whose header was written for the sector size that the kernel reports.
func QuorumDisks(roots blockdev.Roots, trouble DiskTrouble) ([]FoundDisk, error) {
	devices, err := blockdev.Scan(roots)
	if err != nil {
		return nil, err
	}
	var out []FoundDisk
	for _, d := range devices {
		if !d.Candidate() { // A candidate has a path, and no local device is built on it.
			continue
		}
		f, err := ProbeDisk(d.Paths[0])
		if err == nil {
			err = f.Header.Check(f.Sector)
		}
		if err != nil {
			if trouble != nil {
				trouble(d.Paths[0], err)
			}
			continue
		}
		f.Paths = d.Paths
		out = append(out, f)
	}
	return out, nil
}

// LabelledDisk returns the QuorumDisks with exactly that label.
func LabelledDisk(roots blockdev.Roots, label string, trouble DiskTrouble) ([]FoundDisk, error) {
	all, err := QuorumDisks(roots, trouble)
	var out []FoundDisk
	for _, f := range all {
		if f.Header.Label == label {
			out = append(out, f)
		}
	}
	return out, err
}

// ProbeDisk reads the header of one device within ProbeLimit; it does not compare
// sector sizes.
func ProbeDisk(path string) (FoundDisk, error) {
	type answer struct {
		f   FoundDisk
		err error
	}
	// Even the open of a dead disk may hang, and cannot be cancelled. So all of it runs in a goroutine, which is
	// abandoned after ProbeLimit. The channel has a buffer, so that the goroutine can still end later.
	done := make(chan answer, 1)
	go func() {
		d, err := blockdev.Open(path, blockdev.Options{})
		if err != nil {
			done <- answer{err: err}
			return
		}
		defer d.Close()
		if d.Size() == 0 {
			done <- answer{err: fmt.Errorf("read %s: the device is empty: %w", path, quorumdisk.ErrShort)}
			return
		}
		h, err := quorumdisk.Probe(d)
		done <- answer{FoundDisk{Paths: []string{path}, Sector: d.SectorSize(), Header: h}, err}
	}()
	select {
	case a := <-done:
		return a.f, a.err
	case <-time.After(ProbeLimit):
		return FoundDisk{}, fmt.Errorf("probe %s: %w (%v)", path, blockdev.ErrTimeout, phrase.Duration(ProbeLimit))
	}
}

// OpenReadOnly opens a device, or an image in a file, for reading. Each read fails after ProbeLimit. release closes
// the device in the background, because a close would wait for a read that hangs.
func OpenReadOnly(path string) (disk quorumdisk.Disk, release func(), err error) {
	const imageSectorSize = 512 // A regular file has no sector size of its own.
	d, err := blockdev.Open(path, blockdev.Options{File: imageSectorSize})
	if err != nil {
		return nil, nil, err
	}
	return blockdev.Limit(d, ProbeLimit), func() { go d.Close() }, nil
}

// NotQuorumDisk reports whether an error of Probe says that the device was read
// and has no quorum disk.
func NotQuorumDisk(err error) bool {
	formatErrors := []error{
		quorumdisk.ErrHeaderCRC, quorumdisk.ErrMagic, quorumdisk.ErrDataCRC, quorumdisk.ErrOldDisk,
		quorumdisk.ErrShort,
	}
	return slices.ContainsFunc(formatErrors, func(target error) bool { return errors.Is(err, target) })
}
