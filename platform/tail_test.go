package platform

import "testing"

func TestTail(t *testing.T) {
	t.Parallel()
	tail := Tail{Limit: 3}
	for _, step := range []struct {
		write, kept string
		dropped     bool
	}{{"", "", false}, {"abc", "abc", false}, {"d", "bcd", true}, {"efghijk", "ijk", true}, {"l", "jkl", true}} {
		n, err := tail.Write([]byte(step.write))
		if n != len(step.write) || err != nil || string(tail.Bytes()) != step.kept || tail.Dropped() != step.dropped ||
			len(tail.buf) > 2*tail.Limit {
			t.Errorf("%+v: wrote %d (%v), and has %+v", step, n, err, tail)
		}
	}
}
