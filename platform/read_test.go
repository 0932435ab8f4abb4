package platform_test

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/google/go-cmp/cmp"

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

func TestReadKernelFile_IsLikeReadFile(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	names := []string{dir, filepath.Join(dir, "missing")}
	for _, size := range []int{0, 1, 511, 512, 513, 100_000} {
		name := filepath.Join(dir, fmt.Sprint(size))
		if err := os.WriteFile(name, []byte(strings.Repeat("0123456", size)[:size]), 0o600); err != nil {
			t.Fatal(err)
		}
		names = append(names, name)
	}
	show := func(data []byte, err error) string { return fmt.Sprintf("%q, %#v", data, err) }
	for _, name := range names {
		if diff := cmp.Diff(show(os.ReadFile(name)), show(platform.ReadKernelFile(name))); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
