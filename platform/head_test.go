package platform_test

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/platform"
)

func TestHead(t *testing.T) {
	t.Parallel()
	h := platform.Head{Limit: 5}
	for _, tc := range []struct {
		write, want string
		dropped     bool
	}{{"abc", "abc", false}, {"de", "abcde", false}, {"", "abcde", false}, {"fg", "abcde", true},
		{"h", "abcde", true}} {
		if n, err := fmt.Fprint(&h, tc.write); n != len(tc.write) || err != nil {
			t.Errorf("write %q: %d, %v", tc.write, n, err)
		}
		if h.String() != tc.want || h.Dropped() != tc.dropped {
			t.Errorf("after %q: %q, dropped %v; want %q, %v", tc.write, h.String(), h.Dropped(), tc.want, tc.dropped)
		}
	}
}
