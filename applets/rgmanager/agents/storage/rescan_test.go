//go:build linux

package storage

import (
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

// The layers that the kernels of our tests lack. fsgrow_system_test.go has loop devices and partitions.
func TestCheckSizeOn(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	for file, text := range map[string]string{
		"sdb/device/rescan": "", "sdc/device/rescan": "", "sdb/size": "131072", "vdb/size": "131072",
		"dm-0/dm/name": "shop", "dm-0/dm/uuid": "mpath-36005", "dm-0/slaves/sdb": "", "dm-0/slaves/sdc": "",
		"dm-1/dm/name": "shop1", "dm-1/dm/uuid": "part1-mpath-36005", "dm-1/slaves/dm-0": "", "dm-1/size": "131072",
		"sdd/size": "196608", "drbd0/size": "0",
	} {
		file = sysBlock + file
		if err := errors.Join(env.FS.MkdirAll(path.Dir(file), 0o755),
			os.WriteFile(env.FS.Path(file), []byte(text+"\n"), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	const sdb, sdc = "echo 1 >/sys/class/block/sdb/device/rescan", "echo 1 >/sys/class/block/sdc/device/rescan"
	for device, want := range map[string]string{
		"/dev/sdb":          `/dev/sdb is 32 MiB smaller there than on n1; run "` + sdb + `" there`,
		"/dev/mapper/shop1": sdb + " && " + sdc + ` && multipathd resize map shop && kpartx -u /dev/mapper/shop"`,
		"/dev/vdb":          "attach the disk again",
		"/dev/sdd":          "<nil>",
		"/dev/drbd0":        "<nil>",
		"/dev/vg/inactive":  "<nil>",
		"LABEL=unknown":     "<nil>",
	} {
		f := FileSystem{Type: "fs", Params: map[string]string{"device": device}}
		if got := fmt.Sprint(f.CheckSizeOn(env.Env, "n1", 96<<20)); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %s", device, got, want)
		}
	}
}

func FuzzParseSuperblock(f *testing.F) {
	f.Add([]byte("XFSB"))
	f.Add(append([]byte("XFSB"), make([]byte, headSize)...))
	f.Fuzz(func(t *testing.T, head []byte) {
		if size := parseSuperblock(head); size != 0 && len(head) < headSize {
			t.Errorf("%d bytes give the size %d", len(head), size)
		}
	})
}
