//go:build linux

package platform_test

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/mounttable"
)

// TestParse_LongLine has a line above the library's limit between two others.
func TestParse_LongLine(t *testing.T) {
	t.Parallel()
	root, source := strings.Repeat("/r", 40000), strings.Repeat("/s", 40000)
	mounts, err := mounttable.Parse([]byte("1 0 8:1 / / rw - ext4 /dev/sda1 rw\n" +
		"2 1 0:52 " + root + " /x rw - fuse " + source + " rw\n" +
		"3 1 8:2 / /data rw - xfs  rw\n"))
	if err != nil || len(mounts) != 3 {
		t.Fatalf("%d mounts, %v", len(mounts), err)
	}
	if mounts[1].Root != root || mounts[1].Source != source || mounts[2].Mountpoint != "/data" {
		t.Errorf("%.40v\n%.40v", *mounts[1], *mounts[2])
	}
}
