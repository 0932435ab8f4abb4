package quorumdisk

import (
	"encoding/binary"
	"fmt"
)

// The "mark" says with which configuration the cluster last had quorum. That keeps a node which boots with an old
// configuration from forming a cluster of its own. To this package it is opaque bytes.
//
// It is in the slot after the last status block, which the qdiskd of RHEL 6 leaves unused. Like all blocks, that one
// begins with an envelope of checksums, which seal writes and open verifies. The payload follows, with big-endian
// integers:
//
//	offset size field
//	0      4    magic
//	4      8    Header.Created, so that formatting the disk again voids the block
//	12     468  the mark, and zeros
const (
	markMagic = 0x48424D4B // "HBMK"
	markSlot  = MaxNodes + 1
	markStart = 12  // the offset of the mark in the payload
	markSize  = 480 // the size of the whole payload
)

// WriteMark writes the mark of the cluster's configuration.
func WriteMark(d Disk, mark []byte) error {
	header, err := Probe(d)
	if err != nil {
		return err
	}
	sector := make([]byte, d.SectorSize())
	if len(sector) < envelopeSize+markSize || len(mark) > markSize-markStart {
		return fmt.Errorf("mark of %d bytes in a sector of %d: %w", len(mark), len(sector), ErrShort)
	}
	payload := sector[envelopeSize:]
	binary.BigEndian.PutUint32(payload, markMagic)
	binary.BigEndian.PutUint64(payload[4:], header.Created)
	copy(payload[markStart:], mark)
	const noTimestamp = 0
	err = seal(sector, markSize, noTimestamp)
	if err != nil {
		return err
	}
	return d.WriteAt(sector, Offset(markSlot, len(sector)))
}

// ReadMark returns the mark, followed by zeros. It returns nil if the disk has none, or cannot be read.
func ReadMark(d Disk) []byte {
	header, err := Probe(d)
	if err != nil {
		return nil
	}
	sector := make([]byte, d.SectorSize())
	if err := d.ReadAt(sector, Offset(markSlot, len(sector))); err != nil {
		return nil
	}
	payload, err := open(sector, markSize)
	if err != nil || binary.BigEndian.Uint32(payload) != markMagic {
		return nil
	}
	if binary.BigEndian.Uint64(payload[4:]) != header.Created {
		return nil // The disk has been formatted since.
	}
	return payload[markStart:]
}
