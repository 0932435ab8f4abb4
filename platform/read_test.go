package platform_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
)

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
