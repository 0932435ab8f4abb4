package codec_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"pgregory.net/rapid"

	"github.com/haobox/haobox/internal/cluster/codec"
	"github.com/haobox/haobox/platform/rapidtest"
)

type (
	message struct {
		Text    string       `cbor:"2,keyasint,omitempty"`
		Number  int32        `cbor:"1,keyasint,omitempty"`
		Colour  colour       `cbor:"3,keyasint,omitempty"`
		Parts   []*part      `cbor:"4,keyasint,omitempty"`
		Variant fmt.Stringer `cbor:"5,keyasint,omitempty"`
		At      time.Time    `cbor:"6,keyasint,omitzero"`
		Later   int          `cbor:"7,keyasint,omitempty" since:"2"`
		IDs     []id         `cbor:"8,keyasint,omitempty"`
		Local   string       `cbor:"-"`
	}
	part struct {
		Name string `cbor:"1,keyasint,omitempty"`
	}
	variant part
	colour  uint8
	id      uint32
)

func (v variant) String() string { return v.Name }

// The wording of a type must not get onto the wire.
func (colour) MarshalText() ([]byte, error)   { return []byte("red"), nil }
func (colour) MarshalBinary() ([]byte, error) { return []byte("red"), nil }

const maxText = 4

var testCodec = codec.New(codec.Options{
	MaxText: maxText, MaxList: 16, Variants: []any{variant{}},
	Rules: []codec.Rule{
		codec.Range[colour](0, 2), codec.MaxLen[[]*part](2), codec.Required[id](),
		codec.Check(func(v *variant) error {
			if v.Name == "" {
				return errors.New("it has no name")
			}
			return nil
		}),
	},
})

func decode(b []byte, version uint8) (m message, err error) {
	err = testCodec.Decode(b, version, &m)
	return m, err
}

// The keys are sorted, and an empty list is the same as none.
func TestAppend_Bytes(t *testing.T) {
	t.Parallel()
	m := message{
		Text: "\xff", Number: -2, Colour: 2, Parts: []*part{{}}, Variant: variant{"v"}, IDs: []id{}, Local: "local",
		At: time.Unix(1, 2).In(time.FixedZone("east", 3600)),
	}
	want := "head\xa6\x01\x21\x02\x41\xff\x03\x02\x04\x81\xa0\x05\xd9\xee\x48\xa1\x01\x41v" +
		"\x06\x58\x1e1970-01-01T00:00:01.000000002Z"
	if got := testCodec.Append([]byte("head"), 1, m); string(got) != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAppend_TrimsACopy(t *testing.T) {
	t.Parallel()
	build := func(text string, year, later int) *message {
		return &message{Text: text, Parts: []*part{{text}}, Variant: variant{text}, Later: later,
			At: time.Date(year, 1, 1, 0, 0, 0, 0, time.UTC)}
	}
	for version, later := range map[uint8]int{1: 0, 2: 7} {
		sent := build("abcé", 10000, 7)
		got, err := decode(testCodec.Append(nil, version, sent), version)
		if diff := cmp.Diff(build("abc\xc3", 9999, later), &got); diff != "" || err != nil {
			t.Errorf("version %d: %v (-want +got)\n%s", version, err, diff)
		}
		if diff := cmp.Diff(build("abcé", 10000, 7), sent); diff != "" {
			t.Errorf("the sender's value has changed:\n%s", diff)
		}
	}
}

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	rapidtest.Check(t, func(t *rapid.T) {
		m := message{
			Text: string(rapid.SliceOf(rapid.Byte()).Draw(t, "text")), Number: rapid.Int32().Draw(t, "number"),
			At: time.Unix(0, rapid.Int64().Draw(t, "time")),
		}
		b := testCodec.Append(nil, 1, m)
		m.Text = m.Text[:min(len(m.Text), maxText)]
		if got, err := decode(b, 1); err != nil || !cmp.Equal(m, got) {
			t.Fatalf("%v arrives as %v, error %v", m, got, err)
		}
		if _, err := decode(b[:rapid.IntRange(0, len(b)-1).Draw(t, "cut")], 1); err == nil {
			t.Fatal("a part of the message is accepted")
		}
	})
}

// refused has invalid messages, and a part of the error for each.
var refused = map[string]string{
	"\xa0\x00":                 "extraneous data",
	"\xa1\x09\x01":             "unknown field",
	"\xa2\x01\x01\x01\x01":     "duplicate map key",
	"\xbf\xff":                 "indefinite-length",
	"\xa1\x02\x45abcde":        "a text of 5 bytes",
	"\xa1\x03\x03":             "there is no codec_test.colour 3",
	"\xa1\x03\x19\x01\x00":     "overflows",
	"\xa1\x04\x83\xa0\xa0\xa0": "a list of 3",
	"\xa1\x04\x81\xf6":         "simple value 22",
	"\xa1\x04\x81\xf7":         "simple value 23",
	"\xa1\x05\xd9\xee\x48\xa0": "it has no name",
	"\xa1\x05\xd9\xee\x49\xa0": "cannot unmarshal",
	"\xa1\x07\x01":             "version 1 has no field Later",
	"\xa1\x08\x81\x00":         "is missing",
	"\xa1\x08\x91":             "max number of elements",
	strings.Repeat("\x81", 17): "max nested level",
}

func TestDecode_Refuses(t *testing.T) {
	t.Parallel()
	for b, want := range refused {
		if _, err := decode([]byte(b), 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%x gives %v, want %q", b, err, want)
		}
	}
}

// FuzzDecode shows that nothing makes the decoder panic, and that what it accepts can be sent on unchanged.
func FuzzDecode(f *testing.F) {
	for b := range refused {
		f.Add([]byte(b))
	}
	f.Add(testCodec.Append(nil, 1, message{Text: "a", Parts: []*part{{}}, Variant: variant{"c"}, At: time.Unix(1, 2)}))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decode(b, 1)
		if err != nil {
			return
		}
		b = testCodec.Append(nil, 1, m)
		again, err := decode(b, 1)
		if err != nil || !cmp.Equal(m, again, cmpopts.EquateEmpty()) {
			t.Fatalf("%v, then %v, %v", m, again, err)
		}
		if !bytes.Equal(b, testCodec.Append(nil, 1, again)) {
			t.Fatalf("%v has two encodings", m)
		}
	})
}
