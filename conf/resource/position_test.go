package resource

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func position(t *testing.T, text string) Position {
	t.Helper()
	p, ok := ParsePosition(text)
	if !ok || p.Text() != text {
		t.Fatalf("%q is read as %q, %v", text, p.Text(), ok)
	}
	return p
}

func TestPosition_Contains(t *testing.T) {
	t.Parallel()
	const own = "7 500 2:100 3:200 5:300"
	for _, tc := range []struct {
		name, own, other string
		want             bool
	}{
		{"itself", own, own, true},
		{"no data", own, "", true},
		{"no data lack everything", "", "7 1 1:0", false},
		{"up to the first fork", "7 500 1:0 2:100", "7 100 1:0", true},
		{"another database", own, "8 500 5:300", false},
		{"one byte more", own, "7 501 5:300", false},
		{"up to a fork", own, "7 300 3:200", true},
		{"beyond a fork", own, "7 301 3:200", false},
		{"a sibling", own, "7 310 3:200 4:300", false},
		{"a twin", own, "7 310 5:290", false},
		{"a child", own, "7 510 5:300 6:500", false},
		{"in the part that was cut off", own, "7 100 1:0", false},
		{"early in another database", own, "8 100 1:0", false},
		{"no data on either side", "", "", true},
		{"beyond the part that was cut off", own, "7 101 1:0", false},
		{"an early branch with a later number", own, "7 90 2:50", false},
	} {
		if got := position(t, tc.own).Contains(position(t, tc.other)); got != tc.want {
			t.Errorf("%s: %q contains %q: %v", tc.name, tc.own, tc.other, got)
		}
		unknown := position(t, tc.own).TooFarFrom(position(t, tc.other))
		if unknown != (tc.name == "in the part that was cut off") {
			t.Errorf("%s: unknown is %v", tc.name, unknown)
		}
	}
}

func TestPosition_Forms(t *testing.T) {
	t.Parallel()
	p := position(t, "7 4294967338 1:0 2:100")
	got := []string{p.String(), p.Tip().Text(), Position{}.String(), Position{}.Tip().Text(),
		NewPosition("7", p.History, 100).Text(), NewPosition("7", p.History, 101).Text(),
		NewPosition("7", p.History, 0).Text()}
	want := []string{"1/2A on timeline 2", "7 4294967338 2:100", "no data", "", "7 100 1:0", "7 101 1:0 2:100",
		"7 0 1:0"}
	if first := (Position{}).Timeline(); first.ID != 0 || (Position{System: "7"}).Contains(p) {
		t.Errorf("no data have the timeline %v, or contain some", first)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	for _, other := range []string{"8 4294967338 2:100", "7 4294967339 2:100", "7 4294967338 3:100"} {
		if p.Equal(position(t, other)) || !p.Equal(p.Tip()) {
			t.Errorf("Equal is wrong about %q, or about the tip", other)
		}
	}
	long := append(make([]Timeline, MaxTimelines), Timeline{ID: 9})
	if p := NewPosition("7", long, 1); len(p.History) != MaxTimelines || p.Timeline().ID != 9 {
		t.Errorf("a long history becomes %v", p.History)
	}
	for _, bad := range []string{"7", "7 1", "7 x 1:0", "7 1 1", "7 1 x:0", "7 1" + strings.Repeat(" 1:0", 65)} {
		if p, ok := ParsePosition(bad); ok || !p.Empty() {
			t.Errorf("%q is read as %v", bad, p)
		}
	}
}

func FuzzParsePosition(f *testing.F) {
	f.Add("7 500 2:100 3:200")
	f.Fuzz(func(t *testing.T, text string) {
		if p, ok := ParsePosition(text); ok && !position(t, p.Text()).Contains(p) {
			t.Errorf("%q does not contain itself", text)
		}
	})
}
