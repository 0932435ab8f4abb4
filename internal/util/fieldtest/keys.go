package fieldtest

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// Keys checks the types of the messages that daemons send each other, and all types that those contain. It fails the
// test for each field that breaks the rules of package codec: a field is either local, with the tag cbor:"-", or
// "travels" under a number that is unique in its struct. The tag since:"N" marks a field that the protocol has only
// from version N on.
//
// Keys cannot look behind an interface, so the types that one may hold must be among the values. It returns a line for
// each field that travels, for a golden file.
func Keys(t testing.TB, values ...any) string {
	t.Helper()
	s := schema{structs: map[string]string{}}
	for _, v := range values {
		s.add(reflect.TypeOf(v))
	}
	for _, fault := range s.faults {
		t.Error(fault)
	}
	return strings.Join(slices.Sorted(maps.Values(s.structs)), "")
}

// schema collects the listings and the faults of the types that were added.
type schema struct {
	// structs has the listing of each struct by its name.
	structs map[string]string
	faults  []string
}

// keyTag matches the tag of a field that travels. It captures the key, and the option that omits an empty value.
var keyTag = regexp.MustCompile(`^([1-9]\d*),keyasint,(\w+)$`)

// add checks a type. Each struct is visited once. time.Time is encoded as a whole, so its fields do not matter.
func (s *schema) add(t reflect.Type) {
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice:
		s.add(t.Elem())
	case reflect.Map, reflect.Func, reflect.Chan:
		s.faults = append(s.faults, t.String()+" cannot travel")
	case reflect.Struct:
		if t != timeType && s.structs[t.String()] == "" {
			s.addStruct(t)
		}
	}
}

func (s *schema) addStruct(t reflect.Type) {
	s.structs[t.String()] = t.String() + "\n"
	owners := map[string]string{} // the name of the field that has each key
	for f := range t.Fields() {
		if f.Tag.Get("cbor") == "-" {
			continue
		}
		// With omitzero, an empty list would differ from nil. With omitempty, a zero time would be sent.
		omit := "omitempty"
		if f.Type == timeType {
			omit = "omitzero"
		}
		name := t.String() + "." + f.Name
		var key, option string
		tag := keyTag.FindStringSubmatch(f.Tag.Get("cbor"))
		if tag != nil {
			key, option = tag[1], tag[2]
		}
		since := f.Tag.Get("since")
		switch {
		case option != omit:
			s.faults = append(s.faults, name+` needs the tag cbor:"KEY,keyasint,`+omit+`", or cbor:"-" if it is local`)
		case !f.IsExported():
			s.faults = append(s.faults, name+" must be exported")
		case owners[key] != "":
			s.faults = append(s.faults, name+" has the same key as "+owners[key])
		case since != "" && neverEmpty(f.Type):
			// For an older version, codec zeroes the field and relies on it being omitted.
			s.faults = append(s.faults, name+" would change the bytes of older versions: make it a pointer")
		default:
			owners[key] = f.Name
			line := fmt.Sprintf("\t%s %s %s", key, f.Name, f.Type)
			if since != "" {
				line += " since " + since
			}
			s.structs[t.String()] += line + "\n"
			s.add(f.Type)
		}
	}
}

// neverEmpty reports whether the CBOR library may write a zero value of this type in spite of omitempty. That is so
// for a time, an array, and a struct in which one of those travels.
func neverEmpty(t reflect.Type) bool {
	if t.Kind() != reflect.Struct || t == timeType {
		return t == timeType || t.Kind() == reflect.Array
	}
	return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Tag.Get("cbor") != "-" && neverEmpty(f.Type)
	})
}
