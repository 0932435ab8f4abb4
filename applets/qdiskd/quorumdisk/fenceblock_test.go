package quorumdisk

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster"
)

// Fence blocks come back as they were written, and leave the original's blocks alone. Anything else reads as blank.
func TestFenceBlocks(t *testing.T) {
	t.Parallel()
	for _, sector := range []int{512, 4096, 8192} {
		d := &memory{sector: sector, b: bytes.Repeat([]byte{0xe5}, int(MinFenceSize(sector)))}
		var want FenceBlocks
		want[0] = FenceBlock{Run: 1 << 60, Sequence: 2, Released: true}
		want[15] = FenceBlock{Run: 3, Sequence: 4, Notices: [MaxNodes]uint64{0: 5, 15: 6}}
		for node, b := range map[int]FenceBlock{1: want[0], 16: want[15], 7: want[15]} {
			if err := WriteFenceBlock(d, node, b); err != nil {
				t.Fatal(err)
			}
		}
		d.b[fenceOffset(7, sector)+envelopeSize+9]++ // torn
		got, err := ReadFenceBlocks(d, make([]byte, ReadAllSize(sector)))
		if diff := cmp.Diff(&want, got); diff != "" || err != nil {
			t.Errorf("sector %d: %v (-want +got):\n%s", sector, err, diff)
		}
		if old := d.b[:MinSize(sector)]; bytes.Count(old, []byte{0xe5}) != len(old) {
			t.Errorf("sector %d: the original's blocks were changed", sector)
		}
	}
}

func FuzzDecodeSignal(f *testing.F) {
	s := Signal{Kind: SignalAsk, Run: 1, Boot: 2, Time: time.Minute, Witnesses: 4,
		Ring: cluster.RingID{Node: 5, Seq: 6}}
	if got, is := DecodeSignal(s.Encode()); !is || got != s {
		f.Errorf("got %+v, want %+v", got, s)
	}
	f.Add(s.Encode())
	f.Add([]byte{1, 2, 3, 4})
	f.Fuzz(func(t *testing.T, b []byte) {
		decodeFenceBlock(b)
		if s, is := DecodeSignal(b); is && !bytes.Equal(s.Encode(), b) {
			t.Errorf("%x becomes %x", b, s.Encode())
		}
	})
}

// All releases must look for the blocks in the same place.
func TestFenceBlocks_Place(t *testing.T) {
	t.Parallel()
	if got := fenceOffset(1, 512); got != Offset(endSlot, 512) {
		t.Errorf("the first block is at %d", got)
	}
}

func TestFenceBlocks_Faults(t *testing.T) {
	t.Parallel()
	d := &memory{sector: 512, b: make([]byte, MinFenceSize(512))}
	d.fail = func(string, int64, int) error { return errIO }
	if _, err := ReadFenceBlocks(d, make([]byte, ReadAllSize(512))); err == nil {
		t.Error("a failed read gives blocks")
	}
	if WriteFenceBlock(&memory{sector: 16}, 1, FenceBlock{}) == nil {
		t.Error("a block fits into 16 bytes")
	}
	foreign := bytes.Repeat([]byte{1}, 512)
	clear(foreign[:envelopeSize])
	if err := seal(foreign, fenceSize, 0); err != nil || decodeFenceBlock(foreign) != (FenceBlock{}) {
		t.Errorf("another kind of block reads as %+v, %v", decodeFenceBlock(foreign), err)
	}
}
