package ipvs

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/vishvananda/netlink/nl"

	"github.com/haobox/haobox/platform"
)

// serverAnswer is what the kernel says of 10.0.0.1:8080.
func serverAnswer() []byte {
	dest := nl.NewRtAttr(2, nil)
	dest.AddRtAttr(destAddress, []byte{10, 0, 0, 1, 15: 0})
	dest.AddRtAttr(destPort, []byte{0x1f, 0x90})
	dest.AddRtAttr(destFamily, nl.Uint16Attr(2))
	dest.AddRtAttr(destMethod, nl.Uint32Attr(0))
	dest.AddRtAttr(destWeight, nl.Uint32Attr(3))
	dest.AddRtAttr(destActive, nl.Uint32Attr(4))
	dest.AddRtAttr(destInactive, nl.Uint32Attr(5))
	return append([]byte{5, 1, 0, 0}, dest.Serialize()...)
}

func TestDecodeServer(t *testing.T) {
	t.Parallel()
	answer := serverAnswer()
	want := platform.RealServer{At: netip.MustParseAddrPort("10.0.0.1:8080"), Weight: 3, NAT: true, Connections: 9}
	if got, err := decodeServer(answer); got != want || err != nil {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
	for n := range answer {
		if _, err := decodeServer(answer[:n]); !errors.Is(err, ErrMalformed) {
			t.Errorf("the first %d bytes: %v, want %v", n, err, ErrMalformed)
		}
	}
}

func FuzzDecodeServer(f *testing.F) {
	f.Add(serverAnswer())
	f.Fuzz(func(t *testing.T, answer []byte) {
		if s, err := decodeServer(answer); err == nil && !s.At.IsValid() {
			t.Errorf("no error, and no address: %+v", s)
		}
	})
}
