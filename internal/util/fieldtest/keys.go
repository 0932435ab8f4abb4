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

// Keys fails the test for each field whose tag breaks the rules of package codec, in the types of the values and in
// all types that those contain. The types that an interface may hold must be among the values. It returns a line for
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

type schema struct {
	// structs has the listing of each struct by its name.
	structs map[string]string
	faults  []string
}

var keyTag = regexp.MustCompile(`^([1-9]\d*),keyasint,(\w+)$`)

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
	owners := map[string]string{}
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
		switch tag := keyTag.FindStringSubmatch(f.Tag.Get("cbor")); {
		case tag == nil || tag[2] != omit:
			s.faults = append(s.faults, name+` needs the tag cbor:"KEY,keyasint,`+omit+`", or cbor:"-" if it is local`)
		case !f.IsExported():
			s.faults = append(s.faults, name+" must be exported")
		case owners[tag[1]] != "":
			s.faults = append(s.faults, name+" has the same key as "+owners[tag[1]])
		case f.Tag.Get("since") != "" && neverEmpty(f.Type):
			s.faults = append(s.faults, name+" would change the bytes of older versions: make it a pointer")
		default:
			owners[tag[1]] = f.Name
			line := fmt.Sprintf("\t%s %s %s since %s", tag[1], f.Name, f.Type, f.Tag.Get("since"))
			s.structs[t.String()] += strings.TrimSuffix(line, " since ") + "\n"
			s.add(f.Type)
		}
	}
}

// neverEmpty reports whether the library writes a struct with a field of this type even if all of it is zero.
func neverEmpty(t reflect.Type) bool {
	if t.Kind() != reflect.Struct || t == timeType {
		return t == timeType || t.Kind() == reflect.Array
	}
	return slices.ContainsFunc(reflect.VisibleFields(t), func(f reflect.StructField) bool {
		return f.Tag.Get("cbor") != "-" && neverEmpty(f.Type)
	})
}
