package iucv

import (
	"testing"
)

func TestPadded(t *testing.T) {
	t.Parallel()
	tests := []struct {
		in, want string
		ok       bool
	}{
		{"VSMREQIU", "VSMREQIU", true},
		{"cnode1", "CNODE1  ", true},
		{"A  ", "A       ", true},
		{"A@#$+-:0", "A@#$+-:0", true},
		{"", "", false},
		{"   ", "", false},
		{"VSMREQIU1", "", false},
		{"A B", "", false},
		{"A\x00", "", false},
		{"É", "", false},
	}
	for _, tc := range tests {
		got, err := padded("guest", tc.in)
		if got != tc.want || (err == nil) != tc.ok {
			t.Errorf("padded(%q) = %q, %v; want %q, ok %v", tc.in, got, err, tc.want, tc.ok)
		}
	}
}
