// Package fieldtest shows that a codec carries every field of a value, also a field that is added later.
//
// A test that fills a message by hand does not know of a new field, and so passes when the codec forgets it. Check
// fills all fields by reflection, including the unexported ones, and names those that do not come back.
package fieldtest

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"testing"
	"time"
)

// Codec describes how values of one type are encoded and decoded.
type Codec[T any] struct {
	// New returns the value to fill. It may be nil for the zero value. What it has put into pointers, interfaces and
	// slices stays there and is filled in place. Otherwise a slice or a map gets one element.
	New func() T
	// RoundTrip encodes and decodes a value.
	RoundTrip func(T) (T, error)
	// Local lists the fields that are not replicated, as "Type.field". They are neither filled nor compared.
	Local []string
	// Values holds a valid value for each number or text of which the decoder does not accept every value. For an
	// interface, it holds a struct that implements it, and that struct is filled too.
	Values []any
	// Adjust restores the invariants of a filled value. It may be nil.
	Adjust func(T)
}

// Check fails the test for each field that the codec loses.
func Check[T any](t testing.TB, c Codec[T]) {
	t.Helper()
	faults, err := c.faults()
	if err != nil {
		t.Fatal(err)
	}
	for _, fault := range faults {
		t.Error(fault)
	}
}

func (c Codec[T]) faults() (faults []string, err error) {
	// local has a key for each name in c.Local. Its value becomes true when a field of that name is met.
	local := map[string]bool{}
	for _, name := range c.Local {
		local[name] = false
	}
	sent, got, err := c.try(local)
	if err != nil {
		return nil, err
	}
	for _, path := range slices.Sorted(maps.Keys(sent)) {
		// A leaf that is nil was sent as zero, so nothing shows that the codec carries it.
		if sent[path] == nil || got[path] != sent[path] {
			faults = append(faults, path+" is lost: make the codec carry it, or add it to Local")
		}
	}
	for _, name := range c.Local {
		if !local[name] {
			faults = append(faults, name+" is in Local, but there is no such field")
		}
	}
	return faults, nil
}

// try fills a value and sends it through the codec. It returns the numbers, texts and flags of the value by their
// paths, from before and after.
func (c Codec[T]) try(local map[string]bool) (sent, got map[string]any, err error) {
	var value T
	if c.New != nil {
		value = c.New()
	}
	f := filler{values: c.Values, local: local, seen: map[any]bool{}}
	f.fill(reflect.ValueOf(&value).Elem())
	if c.Adjust != nil {
		c.Adjust(value)
	}
	sent = leavesOf(&value, local)
	back, err := c.RoundTrip(value)
	if err != nil {
		return nil, nil, fmt.Errorf("the filled value is refused, and may need an entry in Values: %w", err)
	}
	return sent, leavesOf(&back, local), nil
}

var timeType = reflect.TypeFor[time.Time]()

// eachField calls do for the replicated fields of an addressable struct, in a form that can be read and set. It notes
// in local which of the others it has met.
func eachField(v reflect.Value, local map[string]bool, do func(name string, field reflect.Value)) {
	for i := range v.NumField() {
		field, name := v.Field(i), v.Type().Field(i).Name
		if _, isLocal := local[v.Type().Name()+"."+name]; isLocal {
			local[v.Type().Name()+"."+name] = true
			continue
		}
		do(name, reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem())
	}
}

// addressable returns a copy of v that can be set.
func addressable(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

// filler gives each field a value other than zero. Neighbours get different numbers and texts, so a codec that
// exchanges two of them fails too.
type filler struct {
	values []any
	local  map[string]bool
	// seen holds the pointers that are filled already: several parts of a value may share one.
	seen  map[any]bool
	count int64
}

// given returns the first of the values that can be stored in the type t.
func (f *filler) given(t reflect.Type) (reflect.Value, bool) {
	for _, value := range f.values {
		if reflect.TypeOf(value).AssignableTo(t) {
			return reflect.ValueOf(value), true
		}
	}
	return reflect.Value{}, false
}

// fill sets v, and all that is in it, to values other than zero. A struct in Values is not used here: fillParts puts
// it into an interface, and then fills it.
func (f *filler) fill(v reflect.Value) {
	if value, ok := f.given(v.Type()); ok && value.Kind() != reflect.Struct {
		v.Set(value)
		return
	}
	f.count = f.count%100 + 1 // A codec may write a small number as one byte.
	switch kind := v.Kind(); {
	case v.Type() == timeType:
		v.Set(reflect.ValueOf(time.Unix(f.count, f.count).UTC()))
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString(fmt.Sprint("text", f.count))
	case kind == reflect.Uint8 && v.Type().PkgPath() != "":
		v.SetUint(1) // It is an enumeration, most of which are short.
	case v.CanInt():
		v.SetInt(f.count)
	case v.CanUint():
		v.SetUint(uint64(f.count))
	default:
		f.fillParts(v)
	}
}

// fillParts fills what consists of other values. It leaves the rest at zero, so that it is reported as lost.
func (f *filler) fillParts(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		eachField(v, f.local, func(_ string, field reflect.Value) { f.fill(field) })
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		if !f.seen[v.Interface()] {
			f.seen[v.Interface()] = true
			f.fill(v.Elem())
		}
	case reflect.Interface:
		if value, ok := f.given(v.Type()); ok && v.IsNil() {
			v.Set(value)
		}
		if !v.IsNil() {
			v.Set(f.filled(v.Elem()))
		}
	case reflect.Slice, reflect.Array:
		if v.Kind() == reflect.Slice && v.Len() == 0 {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		}
		for i := range v.Len() {
			f.fill(v.Index(i))
		}
	case reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(f.filled(reflect.Zero(v.Type().Key())), f.filled(reflect.Zero(v.Type().Elem())))
	}
}

// filled returns a filled copy of v.
func (f *filler) filled(v reflect.Value) reflect.Value {
	c := addressable(v)
	f.fill(c)
	return c
}

// leavesOf returns the numbers, texts and flags in the value behind a pointer, by their paths. A zero is there as nil.
func leavesOf(pointer any, local map[string]bool) map[string]any {
	c := collector{local: local, seen: map[any]bool{}, leaves: map[string]any{}}
	v := reflect.ValueOf(pointer).Elem()
	c.collect(v.Type().String(), v)
	return c.leaves
}

// collector gathers the result of leavesOf. seen holds the pointers that it has followed already.
type collector struct {
	local  map[string]bool
	seen   map[any]bool
	leaves map[string]any
}

func (c collector) collect(path string, v reflect.Value) {
	switch kind := v.Kind(); {
	case v.Type() == timeType && !v.IsZero():
		c.leaves[path] = v.Interface().(time.Time).UnixNano()
	case kind == reflect.Struct && v.Type() != timeType:
		eachField(v, c.local, func(name string, field reflect.Value) { c.collect(path+"."+name, field) })
	case kind == reflect.Slice, kind == reflect.Array:
		for i := range v.Len() {
			c.collect(fmt.Sprintf("%s[%d]", path, i), v.Index(i))
		}
	case v.IsZero(), kind == reflect.Func:
		c.leaves[path] = nil
	case kind == reflect.Pointer:
		if !c.seen[v.Interface()] {
			c.seen[v.Interface()] = true
			c.collect(path, v.Elem())
		}
	case kind == reflect.Interface:
		c.collect(fmt.Sprintf("%s.(%s)", path, v.Elem().Type().Name()), addressable(v.Elem()))
	case kind == reflect.Map:
		for key, value := range v.Seq2() {
			c.collect(fmt.Sprintf("%s[%v]", path, key), addressable(value))
		}
	default:
		c.leaves[path] = v.Interface()
	}
}
