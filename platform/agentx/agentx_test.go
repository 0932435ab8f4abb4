package agentx

import (
	"bytes"
	"encoding/hex"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func sample() []Variable {
	return []Variable{{OID{1, 3, 6, 1, 4, 1}, Integer(-2)}, {OID{1, 3, 6, 1, 4, 2}, String("abcde")}}
}

// The parts of messages, written by hand from RFC 2741. Requests are little-endian, and use the prefix.
const (
	from0     = "01040000 00000000"
	from1     = "01040000 01000000"
	from1With = "01040100 01000000"
	from2     = "01040000 02000000"
	unbounded = "00000000"
	fine      = "00000000 00000000"
	name      = "06000000 00000001 00000003 00000006 00000001 00000004"
	first     = "00020000" + name + "00000001 fffffffe"
	second    = "00040000" + name + "00000002 00000005 61626364 65000000"
)

var exchanges = []struct {
	what             string
	kind, flags      byte
	request, answers string
}{
	{"get", pduGet, 0, from2 + unbounded + from1 + unbounded, fine + second + first},
	{"get of nothing", pduGet, 0, from0 + unbounded, fine + "00810000" + name + "00000000"},
	{"next", pduGetNext, 0, from1 + unbounded, fine + second},
	{"next includes its start", pduGetNext, 0, from1With + unbounded, fine + first},
	{"next excludes its end", pduGetNext, 0, from1 + from2, fine + "00820000" + name + "00000001"},
	{"bulk", pduGetBulk, 0, "0100 ffff" + from1 + unbounded + from0 + unbounded,
		fine + second + first + second + "00820000" + name + "00000002"},
	{"bulk of one", pduGetBulk, 0, "0000 0100" + from0 + unbounded, fine + first},
	{"set", pduTestSet, 0, "", "00000000 0011 0001"},
	{"another context", pduGet, flagContext, "", "00000000 0106 0000"},
	{"cut short", pduGet, 0, "02040000 01000000", ""},
	{"long identifier", pduGet, 0, "7c040000" + strings.Repeat("01000000", 124) + unbounded, ""},
}

func request(kind, flags byte, text string) []byte {
	payload, _ := hex.DecodeString(strings.ReplaceAll(text, " ", ""))
	head := [headerSize]byte{0: 1, 1: kind, 2: flags, 16: byte(len(payload)), 17: byte(len(payload) >> 8)}
	return append(head[:], payload...)
}

func TestRespond(t *testing.T) {
	t.Parallel()
	for _, x := range exchanges {
		h, d, err := receive(bytes.NewReader(request(x.kind, x.flags, x.request)))
		if err != nil {
			t.Fatalf("%s: %v", x.what, err)
		}
		got := hex.EncodeToString(respond(h, d, sample))
		if errors.Is(d.err, ErrMalformed) {
			got = ""
		}
		if diff := cmp.Diff(strings.ReplaceAll(x.answers, " ", ""), got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", x.what, diff)
		}
	}
}

func TestReceive_Bounded(t *testing.T) {
	t.Parallel()
	huge := request(pduGet, 0, "")
	huge[19] = 0x7f
	if _, _, err := receive(bytes.NewReader(huge)); !errors.Is(err, ErrMalformed) {
		t.Errorf("a message of 2 GiB: %v", err)
	}
}

func FuzzRespond(f *testing.F) {
	for _, x := range exchanges {
		f.Add(request(x.kind, x.flags, x.request))
	}
	f.Fuzz(func(t *testing.T, message []byte) {
		if h, d, err := receive(bytes.NewReader(message)); err == nil && len(respond(h, d, sample))%4 != 0 {
			t.Error("the response is not aligned")
		}
	})
}
