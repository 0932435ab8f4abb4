package fieldtest

import (
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestKeys_NamesFaults(t *testing.T) {
	t.Parallel()
	type tagged struct {
		Good     int         `cbor:"1,keyasint,omitempty" since:"9"`
		Local    int         `cbor:"-"`
		Untagged int         `json:"untagged"`
		Twice    int         `cbor:"1,keyasint,omitempty"`
		hidden   int         `cbor:"2,keyasint,omitempty"`
		At       time.Time   `cbor:"3,keyasint,omitempty"`
		Deep     []*inner    `cbor:"4,keyasint,omitempty"`
		Map      map[int]int `cbor:"5,keyasint,omitempty"`
		Later    time.Time   `cbor:"6,keyasint,omitzero" since:"9"`
	}
	s := schema{structs: map[string]string{}}
	s.add(reflect.TypeOf(tagged{hidden: 1}))
	var got []string
	for _, fault := range s.faults {
		got = append(got, strings.TrimPrefix(strings.Fields(fault)[0], "fieldtest."))
	}
	want := "tagged.Untagged tagged.Twice tagged.hidden tagged.At inner.a inner.b map[int]int tagged.Later"
	if strings.Join(got, " ") != want {
		t.Errorf("the faults are %q", s.faults)
	}
	if listing := s.structs["fieldtest.tagged"]; !strings.Contains(listing, "\t1 Good int since 9\n") {
		t.Errorf("the listing is %q", listing)
	}
}
