//go:build linux && system

package appdata

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/platform/host"
)

func shell(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// attach returns the file "disk" in dir as a file system for the folder "data" there.
func attach(t *testing.T, dir string) Mount {
	device := shell(t, dir, "losetup --find --show disk")
	t.Cleanup(func() { shell(t, dir, "losetup --detach "+device) })
	f := storage.FileSystem{Type: "fs", Params: map[string]string{"device": device}}
	return Mount{FileSystem: f, Dir: dir + "/data"}
}

// acl is u::rwx,u:77:r-x,g::r-x,m::r-x,o::--- as the kernel stores it.
const acl = "\x02\x00\x00\x00\x01\x00\x07\x00\xff\xff\xff\xff\x02\x00\x05\x00\x4d\x00\x00\x00" +
	"\x04\x00\x05\x00\xff\xff\xff\xff\x10\x00\x05\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff"

func TestCopy_KeepsAttributes(t *testing.T) {
	xattrs := map[string]string{
		"user.note": "x", "security.selinux": "system_u:object_r:var_lib_t:s0\x00",
		"system.posix_acl_access": acl, "system.posix_acl_default": acl,
	}
	for _, c := range []struct{ fstype, folders string }{{"ext4", ". sub"}, {"xfs", ". sub"}, {"ext4", "."}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			dir, n := t.TempDir(), Node{Env: host.Env()}
			shell(t, dir, "truncate -s 320M disk; mkfs."+c.fstype+" -q disk; mkdir data; cd data; mkdir -p "+c.folders)
			m := attach(t, dir)
			defer n.Record(t.Context(), RecordRequest{Dir: m.Dir})
			unix.Mknod(m.Dir+"/sub/socket", unix.S_IFSOCK|0o600, 0)
			shell(t, dir, "chown -R 70:71 data")
			for folder := range strings.FieldsSeq(c.folders) {
				for name, value := range xattrs {
					unix.Setxattr(m.Dir+"/"+folder, name, []byte(value), 0)
				}
			}
			if _, err := n.Copy(t.Context(), CopyRequest{Mount: m}); err != nil {
				t.Fatal(err)
			}
			err := m.Visit(t.Context(), n.Env, machine(), storage.Write, func(root string) error {
				const list = `find . -printf '%p %y %m %U %G\n' | sort`
				if got, want := shell(t, root, list), shell(t, m.Dir, list); got != want {
					t.Errorf("got\n%s\nwant\n%s", got, want)
				}
				for name, want := range xattrs {
					got := make([]byte, len(want))
					if _, err := unix.Getxattr(root, name, got); string(got) != want {
						t.Errorf("%s of the root is %q: %v", name, got, err)
					}
				}
				removed := unix.Removexattr(root+"/sub", "user.note") == nil
				if removed && treeAt(m.Dir).Verify(t.Context(), root) == nil {
					t.Error("the verification misses a lost attribute")
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// The disk is that of a machine that has crashed: it has a journal to replay, and a deleted file that was still open.
func TestInspect_WritesNothing(t *testing.T) {
	for _, fstype := range []string{"ext4", "xfs"} {
		dir := t.TempDir()
		shell(t, dir, `truncate -s 320M live; mkfs.`+fstype+` -q live; mkdir m; mount -o loop live m
echo 1 >m/kept; echo 2 >m/open; exec 3<m/open; rm m/open; fsfreeze -f m; fsfreeze -u m; echo 3 >>m/kept; sync -f m
cp live disk; cp disk before; exec 3<&-; umount m`)
		m := attach(t, dir)
		if d, err := (Node{Env: host.Env()}).Inspect(t.Context(), m); err != nil || d.Files != 1 {
			t.Errorf("%s: %+v, %v", fstype, d, err)
		}
		shell(t, dir, "cmp before disk; test $(blockdev --getro "+m.Source()+") = 0")
	}
}
