package platform_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/haobox/haobox/platform"
)

func TestReadAtMost(t *testing.T) {
	t.Parallel()
	broken := errors.New("broken")
	for _, tc := range []struct {
		name, input string
		then        error // what the reader returns after input
		want        string
		err         error
	}{
		{"empty", "", io.EOF, "", nil},
		{"below the limit", "ab", io.EOF, "ab", nil},
		{"at the limit", "abc", io.EOF, "abc", nil},
		{"one byte too many", "abcd", io.EOF, "abc", platform.ErrTooLong},
		{"far too long", "abcdefgh", broken, "abc", platform.ErrTooLong},
		{"the reader fails", "ab", broken, "ab", broken},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			input := strings.NewReader(tc.input)
			got, err := platform.ReadAtMost(io.MultiReader(input, iotest.ErrReader(tc.then)), 3)
			if string(got) != tc.want || !errors.Is(err, tc.err) {
				t.Errorf("got %q, %v; want %q, %v", got, err, tc.want, tc.err)
			}
			if n := len(tc.input) - input.Len(); n > 4 {
				t.Errorf("read %d bytes, want at most 4", n)
			}
		})
	}
}
