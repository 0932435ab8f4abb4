package postgres

import (
	"math"
	"slices"
	"strings"
	"testing"
)

func TestHistory_Fork(t *testing.T) {
	t.Parallel()
	const first, second = "1\t0/3000\tno recovery target specified\n", "\n2\t1/10\tno recovery target specified\n"
	for name, tc := range map[string]struct {
		a, b      history
		at        lsn
		ambiguous bool
	}{
		"the same":        {parseHistory(2, first), parseHistory(2, first), math.MaxUint64, false},
		"an ancestor":     {parseHistory(1, ""), parseHistory(3, first+second), 0x3000, false},
		"the parent":      {parseHistory(2, first), parseHistory(3, first+second), 1<<32 + 0x10, false},
		"siblings":        {parseHistory(2, first), parseHistory(3, "# x\n1 0/2000\n"), 0x2000, false},
		"the same number": {parseHistory(2, "1 0/4000"), parseHistory(3, first+second), 0x3000, true},
	} {
		for _, pair := range [][2]history{{tc.a, tc.b}, {tc.b, tc.a}} {
			if at, ambiguous := pair[0].fork(pair[1]); at != tc.at || ambiguous != tc.ambiguous {
				t.Errorf("%s: %v, %v; want %v, %v", name, at, ambiguous, tc.at, tc.ambiguous)
			}
		}
	}
}

func TestHistory_WALFile(t *testing.T) {
	t.Parallel()
	h := parseHistory(11, "1 1/3000010")
	for at, want := range map[string]string{
		"1/2FFFFFF": "000000010000000100000002", "1/3000000": "0000000B0000000100000003",
		"2/FF000000": "0000000B00000002000000FF",
	} {
		if got := h.walFile(parseLSN(at), 16<<20); got != want {
			t.Errorf("%s: %s, want %s", at, got, want)
		}
	}
}

func FuzzParseHistory(f *testing.F) {
	f.Add("1\t0/3000\tx\n2 FFFFFFFF/FFFFFFFF")
	f.Fuzz(func(t *testing.T, file string) {
		h := parseHistory(7, file)
		at, _ := h.fork(parseHistory(1, ""))
		if name := h.until(at).walFile(at, 1<<20); !isWALFile(name) {
			t.Error(name)
		}
	})
}

// TestPostgres_Names: no two nodes share a slot or a name, although PostgreSQL allows few characters.
func TestPostgres_Names(t *testing.T) {
	t.Parallel()
	long, seen := strings.Repeat("n", 70), map[string]bool{}
	for _, node := range []string{"n1", "N1", "n-1", "n.1", "n_1", `n"1`, long + "1", long + "2"} {
		name := strings.ToLower(slotName(node))
		if seen[name] || len(name) > maxName || strings.Contains(name, `"`) {
			t.Errorf("%s gets the name %s", node, name)
		}
		seen[name] = true
	}
}

func TestLSN(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]lsn{"1/2A": 1<<32 + 0x2A, "x/2A": 0, "1/x": 0} {
		if got := parseLSN(text); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
	if ahead, behind := lsn(5).since(3), lsn(3).since(5); ahead != 2 || behind != 0 {
		t.Errorf("got %d and %d", ahead, behind)
	}
}

func TestParseHistory_SkipsOddLines(t *testing.T) {
	t.Parallel()
	if got := parseHistory(2, "7\n8 x\n# 0/10\n1 0/20\n"); !slices.Equal(got, history{{1, 0}, {2, 0x20}}) {
		t.Errorf("got %v", got)
	}
}

func TestHistory_Edges(t *testing.T) {
	t.Parallel()
	const size = 0x1000
	h := history{{2, 0x1000}, {3, 0x2FFF}, {4, 0x3000}}
	if at, ambiguous := h.fork(history{{1, 0}}); at != 0 || !ambiguous {
		t.Errorf("histories with nothing in common: %v, %t", at, ambiguous)
	}
	for at, want := range map[lsn]string{0: "00000002", 0x2000: "00000003", 0x3000: "00000004"} {
		if got := h.walFile(at, size); !strings.HasPrefix(got, want) {
			t.Errorf("%v is in %s", at, got)
		}
	}
	for at, want := range map[lsn]int{0: 1, 0x3000: 2, 0x3001: 3} {
		if got := h.until(at); len(got) != want {
			t.Errorf("until %v: %v", at, got)
		}
	}
}

func TestIsSpareSegment(t *testing.T) {
	t.Parallel()
	const name = "000000010000000000000002"
	old := string(newTestWAL().from(smallSegment))
	for file, want := range map[[2]string]bool{{name, old}: true, {name + ".partial", old}: false, {name, ""}: false} {
		if isSpareSegment(strings.NewReader(file[1]), file[0], smallSegment) != want {
			t.Errorf("%s with %d bytes: want %t", file[0], len(file[1]), want)
		}
	}
}
