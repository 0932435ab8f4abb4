//go:build linux

package blockdev

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/haobox/haobox/platform/mounttable"
)

// Uses describes how this machine uses the device: mounted, as swap, below another
// device, claimed exclusively (open(2), O_EXCL), or as a member of LVM or md. After
// an error the result may be incomplete, so it does not mean that the device is unused. r says where /proc and /sys
// are.
func Uses(path string, r Roots) ([]string, error) {
	n, err := NumberOf(path)
	if err != nil {
		return nil, err
	}
	var uses []string
	at, err := mountedAt(filepath.Join(r.Proc, "self", "mountinfo"), n)
	if err != nil {
		return nil, fmt.Errorf("find out what is mounted: %w", err)
	}
	if at != "" {
		uses = append(uses, "mounted on "+at)
	}
	if isSwap(n, r) {
		uses = append(uses, "swap space")
	}
	devices, err := Scan(r)
	if err != nil {
		return nil, err
	}
	for _, d := range devices {
		if use := d.stackedUse(); d.Number == n && use != "" {
			uses = append(uses, use)
		}
	}
	if len(uses) == 0 { // The uses above claim the device too, and say more.
		held, err := Held(path)
		if err != nil {
			return nil, err
		}
		if held {
			uses = append(uses, "claimed by the kernel, or one of its partitions is")
		}
	}
	d, err := Open(path, Options{})
	if err != nil {
		return uses, err
	}
	defer d.Close()
	member, err := signature(d)
	if member != "" {
		uses = append(uses, member)
	}
	return uses, err
}

// isSwap reports whether the kernel swaps to a device.
func isSwap(n Number, r Roots) bool {
	swaps, _ := os.ReadFile(filepath.Join(r.Proc, "swaps")) // missing in kernels without swap
	for line := range strings.Lines(string(swaps)) {
		if f := strings.Fields(line); len(f) > 0 && strings.HasPrefix(f[0], "/") {
			if m, err := NumberOf(f[0]); err == nil && m == n {
				return true
			}
		}
	}
	return false
}

// stackedUse says how a device is part of a stack of devices, or "".
func (d Info) stackedUse() string {
	switch {
	case d.RAID == Array:
		return "an active RAID array"
	case d.RAID == Part:
		return "a member of an active RAID array"
	case d.Holders > 0:
		return "used by another block device (LVM, multipath or encryption)"
	}
	return ""
}

// mountedAt returns a mount point of the device in a mount table, or "".
func mountedAt(table string, n Number) (string, error) {
	text, err := os.ReadFile(table)
	if err != nil {
		return "", err
	}
	mounts, err := mounttable.Parse(text)
	for _, m := range mounts {
		if fmt.Sprintf("%d:%d", m.Major, m.Minor) == n.String() {
			return m.Mountpoint, nil
		}
	}
	return "", err
}

const (
	// The label of an LVM physical volume is in one of the first four sectors
	// of 512 bytes (lvm.conf(5), "label_scan").
	lvmLabel = "LABELONE"
	lvmType  = "LVM2 001"
	// lvmSector and lvmSectors bound that search. A label has lvmLabel at its start, and lvmType at lvmTypeAt.
	lvmSector  = 512
	lvmSectors = 4
	lvmTypeAt  = 24
	// mdMagic starts an md superblock (linux/raid/md_p.h, MD_SB_MAGIC).
	mdMagic = 0xa92b4efc
)

// signature describes the LVM label or the superblock of md (software RAID) on a device, or returns "" if it has none.
func signature(d *Device) (string, error) {
	const head = 8192 // These first bytes hold LVM's label, and the md superblocks 1.1 and 1.2.
	// read returns the bytes from the offset at on. It reads whole sectors, so the result may be longer than n. It is
	// shorter at the end of the device.
	read := func(at int64, n int) ([]byte, error) {
		unit := int64(d.sector)
		from := at / unit * unit
		to := min((at+int64(n)+unit-1)/unit*unit, d.size/unit*unit)
		if from < 0 || to <= from {
			return nil, nil
		}
		b := make([]byte, to-from)
		if err := d.ReadAt(b, from); err != nil {
			return nil, err
		}
		return b[min(at-from, int64(len(b))):], nil
	}
	b, err := read(0, head)
	if err != nil {
		return "", err
	}
	if hasLVMLabel(b) {
		return "an LVM physical volume", nil
	}
	if hasMDMagic(b, 0) || hasMDMagic(b, 4096) { // Superblock 1.1 is at the start, and 1.2 at 4 KiB.
		return "a member of a RAID array", nil
	}
	// Superblock 1.0 is 8 KiB before the end at a multiple of 4 KiB, 0.90 in
	// the last whole 64 KiB.
	for _, at := range []int64{(d.size - 8192) &^ 4095, d.size&^65535 - 65536} {
		if at < head { // The device is too small to have one there.
			continue
		}
		b, err := read(at, 512)
		if err != nil {
			return "", err
		}
		if hasMDMagic(b, 0) {
			return "a member of a RAID array", nil
		}
	}
	return "", nil
}

// hasLVMLabel reports whether the first bytes of a device have the label of a physical volume.
func hasLVMLabel(b []byte) bool {
	const size = lvmTypeAt + len(lvmType)
	for at := 0; at+size <= len(b) && at < lvmSectors*lvmSector; at += lvmSector {
		label := string(b[at : at+size])
		if strings.HasPrefix(label, lvmLabel) && label[lvmTypeAt:] == lvmType {
			return true
		}
	}
	return false
}

// hasMDMagic reports whether an md superblock of either byte order starts at an offset of b.
func hasMDMagic(b []byte, at int) bool {
	if len(b) < at+4 {
		return false
	}
	return binary.LittleEndian.Uint32(b[at:]) == mdMagic || binary.BigEndian.Uint32(b[at:]) == mdMagic
}
