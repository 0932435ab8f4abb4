// Package codec encodes what our daemons send each other, as deterministic CBOR (RFC 8949). Equal values give equal
// bytes, and the decoder refuses every field that it does not know. So members can compare checksums of
// their states, and none acts on a message that it has understood only in part.
//
// A field travels if it is exported, and has a tag with a key that is unique in its struct:
//
//	Owner  cluster.NodeID `cbor:"3,keyasint,omitempty"`
//	SentAt time.Time      `cbor:"4,keyasint,omitzero"`
//	Note   string         `cbor:"5,keyasint,omitempty" since:"10"` // older versions of the protocol lack it
//	hint   int            `cbor:"-"`                              // it does not travel
//
// A text may hold any bytes. An empty list arrives as nil, and a time arrives in UTC. Maps and recursive types are not
// supported. fieldtest.Keys checks the tags.
package codec

import (
	"fmt"
	"reflect"
	"sync"

	"github.com/fxamacker/cbor/v2"
)

const (
	// maxDepth bounds the nesting of structs and lists. Our choice: twice what rgmanager's snapshot needs.
	maxDepth = 16
	// firstTag is the CBOR tag of Options.Variants[0]. Our choice: far from the tags that RFC 8949 defines.
	firstTag = 61000
	// null and undefined are the numbers of these two simple values of CBOR (RFC 8949, section 3.3).
	null, undefined = 22, 23
)

// Options describe the values of one protocol.
type Options struct {
	// MaxText is the longest text in bytes, or 0 for no limit. Append cuts longer ones, and Decode refuses them.
	MaxText int
	// MaxList is the most elements that Decode accepts in any list but a []byte. The CBOR library needs at least 16.
	MaxList int
	// Variants has a value of each type that a field of an interface type may hold. The index identifies the type on
	// the wire, so new ones go to the end.
	Variants []any
	// Rules are what Decode demands of values, at most one for each type.
	Rules []Rule
}

// Rule is a condition for all decoded values of one type, wherever they occur.
type Rule struct {
	of    reflect.Type
	check func(reflect.Value) error
}

// Check returns the rule that check accepts each T. The parts of a T are checked first. check may change the value.
func Check[T any](check func(*T) error) Rule {
	return Rule{reflect.TypeFor[T](), func(v reflect.Value) error { return check(v.Addr().Interface().(*T)) }}
}

// MaxLen returns the rule that a list of type S has at most limit elements.
func MaxLen[S ~[]E, E any](limit int) Rule {
	return Rule{reflect.TypeFor[S](), func(v reflect.Value) error {
		if v.Len() > limit {
			return fmt.Errorf("a list of %d %s exceeds the limit of %d", v.Len(), v.Type().Elem(), limit)
		}
		return nil
	}}
}

// Range returns the rule that each value of the enumeration T is between first and last, inclusive.
func Range[T ~uint8](first, last T) Rule {
	return Rule{reflect.TypeFor[T](), func(v reflect.Value) error {
		if n := T(v.Uint()); n < first || n > last {
			return fmt.Errorf("there is no %s %d", v.Type(), n)
		}
		return nil
	}}
}

// Required returns the rule that no T is zero or nil.
func Required[T any]() Rule {
	return Rule{reflect.TypeFor[T](), func(v reflect.Value) error {
		if v.IsZero() {
			return fmt.Errorf("a %s is missing", v.Type())
		}
		return nil
	}}
}

// Codec encodes and decodes the values of one protocol. It is safe for concurrent use.
type Codec struct {
	opt Options
	enc cbor.EncMode
	dec cbor.DecMode
	// walkers caches, for each reflect.Type, the function with which walk visits all parts of such a value.
	walkers sync.Map
}

// New returns a codec. It panics if the options are invalid.
func New(opt Options) *Codec {
	tags := cbor.NewTagSet()
	for i, v := range opt.Variants {
		required := cbor.TagOptions{EncTag: cbor.EncTagRequired, DecTag: cbor.DecTagRequired}
		must(tags.Add(required, reflect.TypeOf(v), firstTag+uint64(i)))
	}
	// CBOR's text strings must be valid UTF-8, which the output of an agent is not. So texts travel as byte strings.
	enc, err := cbor.EncOptions{
		Sort: cbor.SortCoreDeterministic, IndefLength: cbor.IndefLengthForbidden,
		NilContainers: cbor.NilContainerAsEmpty, String: cbor.StringToByteString, Time: cbor.TimeRFC3339NanoUTC,
		BinaryMarshaler: cbor.BinaryMarshalerNone,
	}.EncModeWithTags(tags)
	must(err)
	// A nil pointer is left out of its struct, so null could only put nil into a list.
	noNull, err := cbor.NewSimpleValueRegistryFromDefaults(
		cbor.WithRejectedSimpleValue(null), cbor.WithRejectedSimpleValue(undefined))
	must(err)
	dec, err := cbor.DecOptions{
		DupMapKey: cbor.DupMapKeyEnforcedAPF, ExtraReturnErrors: cbor.ExtraDecErrorUnknownField,
		IndefLength: cbor.IndefLengthForbidden, MaxNestedLevels: maxDepth, MaxArrayElements: opt.MaxList,
		ByteStringToString: cbor.ByteStringToStringAllowed, ByteStringToTime: cbor.ByteStringToTimeAllowed,
		BinaryUnmarshaler: cbor.BinaryUnmarshalerNone, SimpleValues: noNull,
	}.DecModeWithTags(tags)
	must(err)
	return &Codec{opt: opt, enc: enc, dec: dec}
}

// must panics on an error that only a mistake in our declarations can cause.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// Append appends value to b, as the given version of the protocol has it: long texts are cut, and newer fields are
// left out. It does not change value, and does not apply the rules. It panics for a type that cannot be encoded.
func (c *Codec) Append(b []byte, version uint8, value any) []byte {
	v := reflect.ValueOf(value)
	// The walk inspect fails if something has to be cut or left out. Only then is the value copied and trimmed.
	if c.walk(v, pass{inspect, version}) != nil {
		v = copyOf(v)
		must(c.walk(v, pass{trim, version}))
	}
	body, err := c.enc.Marshal(v.Interface())
	must(err)
	return append(b, body...)
}

// Decode reads all of b, which may hold anything, into the zero value that pointer points to. The caller may choose
// the type of a field of an interface type by putting a *T there first, and the result then has a T. No list in the
// result contains nil. After an error, the value must not be used.
func (c *Codec) Decode(b []byte, version uint8, pointer any) error {
	if err := c.dec.Unmarshal(b, pointer); err != nil {
		return err
	}
	return c.walk(reflect.ValueOf(pointer), pass{verify, version})
}
