package platform

import "testing"

func TestUnescapePath(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{
		"/a": "/a", `/a\040b`: "/a b", `/a\134040`: `/a\040`, `/a\0`: `/a\0`, `\999x`: `\999x`,
	} {
		if got := UnescapePath(in); got != want {
			t.Errorf("%s: %q, want %q", in, got, want)
		}
	}
}

func TestParentPID(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]int{"": 0, "7 (x) S": 0, "7 (x) S 5 7\n": 5, "7 (x) S 1 y) S 5 7\n": 5} {
		if got := ParentPID(in); got != want {
			t.Errorf("%q: %d, want %d", in, got, want)
		}
	}
}

func TestCgroup(t *testing.T) {
	t.Parallel()
	for in, want := range map[string]string{"": "", "10::/a\n": "", "0::/a\n": "/a", "1:cpu:/\n0::/a:b\n": "/a:b"} {
		if got := Cgroup(in); got != want {
			t.Errorf("%q: %q, want %q", in, got, want)
		}
	}
}
