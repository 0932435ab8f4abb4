package quorumdisk

import (
	"encoding/binary"
	"fmt"
)

// The slot after the last status block, which the original leaves unused, says with which configuration the cluster
// last had quorum. That keeps a node which boots with an old configuration from forming a cluster of its own. The
// block has the same envelope. All integers of the payload are big-endian.
//
//	offset size field
//	0      4    magic
//	4      8    Header.Created, so that mkqdisk voids the block
//	12     468  the mark, and zeros
const (
	markMagic = 0x48424D4B // "HBMK"
	markSlot  = MaxNodes + 1
	markStart = 12
	markSize  = 480
)

// WriteMark writes the mark of the cluster's configuration.
func WriteMark(d Disk, mark []byte) error {
	h, err := Probe(d)
	if err != nil {
		return err
	}
	b := make([]byte, d.SectorSize())
	if len(b) < envelopeSize+markSize || len(mark) > markSize-markStart {
		return fmt.Errorf("mark of %d bytes in a sector of %d: %w", len(mark), len(b), ErrShort)
	}
	p := b[envelopeSize:]
	binary.BigEndian.PutUint32(p, markMagic)
	binary.BigEndian.PutUint64(p[4:], h.Created)
	copy(p[markStart:], mark)
	err = seal(b, markSize, 0)
	if err != nil {
		return err
	}
	return d.WriteAt(b, Offset(markSlot, len(b)))
}

// ReadMark returns the mark, followed by zeros. It returns nil if the disk has none, or cannot be read.
func ReadMark(d Disk) []byte {
	h, err := Probe(d)
	if err != nil {
		return nil
	}
	b := make([]byte, d.SectorSize())
	if err := d.ReadAt(b, Offset(markSlot, len(b))); err != nil {
		return nil
	}
	p, err := open(b, markSize)
	if err != nil || binary.BigEndian.Uint32(p) != markMagic {
		return nil
	}
	if binary.BigEndian.Uint64(p[4:]) != h.Created {
		return nil // The disk has been formatted since.
	}
	return p[markStart:]
}
