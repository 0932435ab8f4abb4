package quorumdisk

import (
	"errors"
	"testing"

	"github.com/haobox/haobox/internal/util/fieldtest"
)

// TestCodecs_AllFields fails if a field of a block or of a signal is missing from its codec.
func TestCodecs_AllFields(t *testing.T) {
	t.Parallel()
	const sector = 512
	fieldtest.Check(t, fieldtest.Codec[Header]{RoundTrip: func(h Header) (Header, error) {
		b, err := EncodeHeader(h, sector, 1)
		if err != nil {
			return Header{}, err
		}
		return DecodeHeader(b)
	}})
	fieldtest.Check(t, fieldtest.Codec[Status]{RoundTrip: func(s Status) (Status, error) {
		b, err := EncodeStatus(s, sector)
		if err != nil {
			return Status{}, err
		}
		return DecodeStatus(b)
	}})
	fieldtest.Check(t, fieldtest.Codec[FenceBlock]{RoundTrip: func(f FenceBlock) (FenceBlock, error) {
		disk := &memory{sector: sector, b: make([]byte, MinFenceSize(sector))}
		err := WriteFenceBlock(disk, 1, f)
		return decodeFenceBlock(disk.b[fenceOffset(1, sector):][:sector]), err
	}})
	fieldtest.Check(t, fieldtest.Codec[Signal]{RoundTrip: func(s Signal) (Signal, error) {
		got, ok := DecodeSignal(s.Encode())
		if !ok {
			return got, errors.New("it is not a signal")
		}
		return got, nil
	}})
}

// TestSignal_Length keeps signals at the only length that other releases read.
func TestSignal_Length(t *testing.T) {
	t.Parallel()
	b := Signal{Kind: SignalGuarantee}.Encode()
	if len(b) != 45 {
		t.Errorf("a signal has %d bytes, so other releases ignore it: see signalSize", len(b))
	}
	for _, other := range [][]byte{b[:len(b)-1], append(b, 0)} {
		if _, ok := DecodeSignal(other); ok {
			t.Errorf("%d bytes were taken for a signal", len(other))
		}
	}
}
