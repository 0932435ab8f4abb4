package quorumdisk

import (
	"encoding/binary"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// A cluster with fence_qdisk has one fence block for each node, behind the blocks of the original qdiskd. A node uses
// it to show that it is alive with an armed watchdog, and to tell other nodes to reboot (fence.go). A fence block has
// the same envelope as the other blocks (format.go), which seal writes and open checks.
//
// A "run" is a number that identifies one qdiskd process, and a "boot" one that identifies one boot of a machine. A
// "notice" tells a run to reboot its node. A "guarantee" is a node's promise that its watchdog is armed, without which
// it cannot be fenced through the disk. A "ring" is one membership of corosync.
//
// All integers of the payload are big-endian.
//
//	offset size field
//	0      4    magic
//	4      4    1 if released, plus twice the seconds of the exemption
//	8      8    run
//	16     8    sequence
//	24     16*8 notices
//	152    8    boot
//	160    8    former boot
//	168    8    timeout of the watchdog, in nanoseconds
//	176    4    1 if the watchdog is kept open
//	180    4+8  ring: node and sequence
//	192    16*8 absent
//
// Releases before 0.5 know no exemption. They take any value at offset 4 for a release, and so do not fence that node.
const (
	fenceMagic = 0x48424645 // "HBFE"
	fenceSize  = 192 + 8*MaxNodes
)

// FenceBlock is what a node says on the disk for fence_qdisk. Only that node writes it, so no heartbeat and no other
// node can overwrite a notice.
type FenceBlock struct {
	// Run identifies the daemon that wrote the block. It is 0 if the block is blank or half written.
	Run uint64
	// Sequence differs in each write of that daemon.
	Sequence uint64
	// Released is true if that daemon may have disarmed its watchdog.
	Released bool
	// Exempt is for how many seconds after this write the daemon may feed its watchdog without any proof, because of
	// maintenance mode. It is less than 1<<31.
	Exempt uint32
	// Notices has at index N-1 the run of node N that must go down, or 0.
	Notices [MaxNodes]uint64
	// Boot is the boot in which the daemon runs, or 0 if that is unknown. FormerBoot is a boot that had ended before
	// that one, or 0. It shows the other nodes that this one has rebooted.
	Boot, FormerBoot uint64
	// Watchdog is the timeout of the daemon's watchdog. It is 0 if the daemon does not renew its block in each cycle.
	Watchdog time.Duration
	// KeptOpen says that the watchdog device stays open when the daemon ends, so that Linux does not feed it then.
	KeptOpen bool
	// Absent has at index N-1 the run of node N, if that node is not in Ring and the daemon has its guarantee.
	Absent [MaxNodes]uint64
	Ring   cluster.RingID
}

// bootBefore returns the FormerBoot for a new daemon that replaces the block f during the given boot. If that boot is
// unknown (0) or is that of f, no further boot is known to have ended.
func (f FenceBlock) bootBefore(boot uint64) uint64 {
	if boot == 0 || boot == f.Boot {
		return f.FormerBoot
	}
	return f.Boot
}

func (f FenceBlock) exemption() time.Duration { return time.Duration(f.Exempt) * time.Second }

// FenceBlocks are the fence blocks of all nodes; node N is at index N-1.
type FenceBlocks [MaxNodes]FenceBlock

// fenceOffset returns where the fence block of a node starts, in bytes. That of node 1 is in endSlot, the first slot
// behind the other blocks.
func fenceOffset(node, sector int) int64 { return Offset(endSlot+node-1, sector) }

// MinFenceSize is the least size in bytes of a disk that has fence blocks.
func MinFenceSize(sector int) int64 { return fenceOffset(MaxNodes+1, sector) }

// WriteFenceBlock writes the fence block of a node, whose id is 1 to MaxNodes.
func WriteFenceBlock(d Disk, node int, f FenceBlock) error {
	sector := d.SectorSize()
	if err := checkSector(sector); err != nil {
		return err
	}
	b := make([]byte, sector)
	p := b[envelopeSize:]
	binary.BigEndian.PutUint32(p, fenceMagic)
	release := f.Exempt << 1
	if f.Released {
		release |= 1
	}
	binary.BigEndian.PutUint32(p[4:], release)
	binary.BigEndian.PutUint64(p[8:], f.Run)
	binary.BigEndian.PutUint64(p[16:], f.Sequence)
	for i, run := range f.Notices {
		binary.BigEndian.PutUint64(p[24+8*i:], run)
		binary.BigEndian.PutUint64(p[192+8*i:], f.Absent[i])
	}
	binary.BigEndian.PutUint64(p[152:], f.Boot)
	binary.BigEndian.PutUint64(p[160:], f.FormerBoot)
	binary.BigEndian.PutUint64(p[168:], uint64(f.Watchdog))
	if f.KeptOpen {
		binary.BigEndian.PutUint32(p[176:], 1)
	}
	binary.BigEndian.PutUint32(p[180:], uint32(f.Ring.Node))
	binary.BigEndian.PutUint64(p[184:], f.Ring.Seq)
	if err := seal(b, fenceSize, 0); err != nil {
		return err
	}
	return d.WriteAt(b, fenceOffset(node, sector))
}

// ReadFenceBlocks reads all fence blocks with one call of the disk. buf has ReadAllSize bytes.
func ReadFenceBlocks(d Disk, buf []byte) (*FenceBlocks, error) {
	sector, all := d.SectorSize(), &FenceBlocks{}
	if err := d.ReadAt(buf, fenceOffset(1, sector)); err != nil {
		return nil, err
	}
	for i := range all {
		all[i] = decodeFenceBlock(buf[Offset(i, sector):][:sector])
	}
	return all, nil
}

// decodeFenceBlock returns the zero block if b is not a valid fence block. That is not an error, because mkqdisk does
// not clear this part of the disk.
func decodeFenceBlock(b []byte) (f FenceBlock) {
	p, err := open(b, fenceSize)
	if err != nil || binary.BigEndian.Uint32(p) != fenceMagic {
		return f
	}
	release := binary.BigEndian.Uint32(p[4:])
	f.Released, f.Exempt = release&1 != 0, release>>1
	f.Run, f.Sequence = binary.BigEndian.Uint64(p[8:]), binary.BigEndian.Uint64(p[16:])
	for i := range f.Notices {
		f.Notices[i] = binary.BigEndian.Uint64(p[24+8*i:])
		f.Absent[i] = binary.BigEndian.Uint64(p[192+8*i:])
	}
	f.Boot, f.FormerBoot = binary.BigEndian.Uint64(p[152:]), binary.BigEndian.Uint64(p[160:])
	f.Watchdog, f.KeptOpen = time.Duration(binary.BigEndian.Uint64(p[168:])), binary.BigEndian.Uint32(p[176:]) != 0
	f.Ring.Node, f.Ring.Seq = cluster.NodeID(binary.BigEndian.Uint32(p[180:])), binary.BigEndian.Uint64(p[184:])
	return f
}
