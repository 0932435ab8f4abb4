//go:build linux

package mkqdisk

import "testing"

func TestContentOf(t *testing.T) {
	t.Parallel()
	for export, want := range map[string]string{
		"DEVNAME=/dev/a\nTYPE=ext4\nUSAGE=filesystem\n": "a file system (ext4)",
		"TYPE=LVM2_member\nUSAGE=raid\n":                "data (LVM2_member)",
		"PTTYPE=gpt\n":                                  "a partition table (gpt)",
		"DEVNAME=/dev/a1\nPART_ENTRY_TYPE=0x83\n":       "",
	} {
		if got := contentOf(export); got != want {
			t.Errorf("%q: got %q", export, got)
		}
	}
}
