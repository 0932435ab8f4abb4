package selfcheck

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestFiles(t *testing.T) {
	t.Parallel()
	ca, zvm := secrets.ID{Kind: secrets.File, Name: secrets.FenceCAPath}, secrets.ID{Kind: secrets.Secret, Name: "zvm"}
	damaged, key := Restored{File: zvm.Path(), Copy: "/a"}, Restored{File: secrets.KeyPath, Copy: "/b", Undone: true}
	for _, tt := range []struct {
		got          []finding.Finding
		level        finding.Level
		text, remedy string
	}{
		{FilesChanged("a", []Edit{{ca, []string{"b", "c"}}}), finding.Bad,
			"/etc/cluster/fence-ca.pem was changed on a and differs from the file on b, c",
			`"haobox security secret set /etc/cluster/fence-ca.pem </etc/cluster/fence-ca.pem" on a`},
		{FilesChanged("a", []Edit{{ID: zvm}}), finding.Bad,
			"/etc/cluster/secrets/zvm was changed on a, but the cluster still uses the old value",
			`"haobox security secret set zvm </etc/cluster/secrets/zvm" on a`},
		{FilesRestored("a", []Restored{key, damaged}), finding.Bad,
			"a change of /etc/corosync/authkey on a was undone, and is kept in /b", `"haobox security key"`},
		{FilesRestored("a", []Restored{damaged}), finding.Good,
			"/etc/cluster/secrets/zvm on a was replaced with the cluster's version", `"rm /a" on a`},
	} {
		if x := tt.got[0]; x.Level != tt.level || x.Text != tt.text || !strings.Contains(x.Remedy, tt.remedy) {
			t.Errorf("got %+v, want %q with %s", x, tt.text, tt.remedy)
		}
	}
}
