package fieldtest

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

type (
	shape interface{ isShape() }
	kind  uint8
	inner struct{ a, b int }
	outer struct {
		kind  kind
		Flag  bool
		text  string
		at    time.Time
		list  []inner
		byKey map[string]*inner
		value shape
		cache int
	}
)

func (inner) isShape() {}

func TestCheck_NamesLostFields(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		damage func(*outer)
		local  []string
		want   []string
	}{
		"nothing": {damage: func(*outer) {}},
		"a flag":  {damage: func(o *outer) { o.Flag = false }, want: []string{".Flag"}},
		"a kind":  {damage: func(o *outer) { o.kind = 0 }, want: []string{".kind"}},
		"a text":  {damage: func(o *outer) { o.text = "" }, want: []string{".text"}},
		"a time":  {damage: func(o *outer) { o.at = time.Time{} }, want: []string{".at"}},
		"a list":  {damage: func(o *outer) { o.list = nil }, want: []string{".list[0].a", ".list[0].b"}},
		"a map": {
			damage: func(o *outer) { clear(o.byKey) }, want: []string{".byKey[text10].a", ".byKey[text10].b"},
		},
		"an interface": {
			damage: func(o *outer) { o.value = inner{a: o.value.(inner).a} }, want: []string{".value.(inner).b"},
		},
		"a local one":  {damage: func(o *outer) { o.cache = 0 }, local: []string{"outer.cache"}},
		"a stale name": {damage: func(*outer) {}, local: []string{"outer.gone"}, want: []string{"outer.gone"}},
		"an exchange": {
			damage: func(o *outer) { o.list[0] = inner{o.list[0].b, o.list[0].a} },
			want:   []string{".list[0].a", ".list[0].b"},
		},
	} {
		faults, err := Codec[outer]{
			RoundTrip: func(o outer) (outer, error) { tc.damage(&o); return o, nil },
			Local:     tc.local, Values: []any{inner{}, kind(2)},
		}.faults()
		var got []string
		for _, fault := range faults {
			got = append(got, strings.TrimPrefix(strings.Fields(fault)[0], "fieldtest.outer"))
		}
		if diff := cmp.Diff(tc.want, got); diff != "" || err != nil {
			t.Errorf("%s: %v (-want +got):\n%s", name, err, diff)
		}
	}
}
