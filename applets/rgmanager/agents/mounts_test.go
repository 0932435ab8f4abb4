package agents

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParseMount(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		line string
		want Mount
	}{
		{"36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue",
			Mount{ID: 36, Parent: 35, Device: "98:0", Point: "/mnt2", Source: "/dev/root", Type: "ext3",
				Root: "/mnt1", Options: "rw,errors=continue"}},
		{`40 35 0:50 / /with\040blank\134 ro shared:2 master:1 - nfs4 srv:/a\040b rw`,
			Mount{ID: 40, Parent: 35, Device: "0:50", Point: `/with blank\`, Source: "srv:/a b", Type: "nfs4",
				ReadOnly: true,
				Root:     "/", Options: "rw", Peers: "2"}},
		{"41 35 0:51 / /x rw - tmpfs tmpfs ro",
			Mount{ID: 41, Parent: 35, Device: "0:51", Point: "/x", Source: "tmpfs", Type: "tmpfs", ReadOnly: true,
				Root: "/", Options: "ro"}},
		// A user can make a line as long as this, by moving the folders above a mount of FUSE.
		{"42 35 0:52 / " + strings.Repeat(`/a\040b`, 20000) + " rw - fuse x rw",
			Mount{ID: 42, Parent: 35, Device: "0:52", Point: strings.Repeat("/a b", 20000), Source: "x", Type: "fuse",
				Root: "/", Options: "rw"}},
		{"43 35 0:53 / /x rw - overlay x rw" + strings.Repeat(`,lowerdir+=/a\040b`, 5000) + "\n",
			Mount{ID: 43, Parent: 35, Device: "0:53", Point: "/x", Source: "x", Type: "overlay",
				Root: "/", Options: "rw" + strings.Repeat(`,lowerdir+=/a\040b`, 5000)}},
	} {
		got, err := parseMounts([]byte(tc.line))
		if diff := cmp.Diff([]Mount{tc.want}, got); err != nil || diff != "" {
			t.Errorf("%.100s: %v (-want +got):\n%.1000s", tc.line, err, diff)
		}
	}
	for _, bad := range []string{"\n", "36", "36 35 98:0 / /x rw", "a b c d e f - g h", "1 2 3 4 5 6 -", "- - -"} {
		if m, err := parseMounts([]byte(bad)); err == nil {
			t.Errorf("%q is read as %+v", bad, m)
		}
	}
}

func FuzzParseMount(f *testing.F) {
	f.Add("36 35 98:0 /mnt1 /mnt2 rw,noatime master:1 - ext3 /dev/root rw,errors=continue")
	f.Add(`1 2 3:4 / \0 rw - a \777`)
	f.Fuzz(func(t *testing.T, line string) {
		if m, err := parseMounts([]byte(line)); err == nil && len(m) > 0 && len(m[0].Point) > len(line) {
			t.Errorf("%q grows to %+v", line, m)
		}
	})
}
