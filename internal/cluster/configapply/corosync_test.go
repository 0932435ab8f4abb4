//go:build linux

package configapply

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestInstallCorosync_KeepsAnEdit(t *testing.T) {
	t.Parallel()
	conf := func(setting string) []byte { return []byte(corosyncconf.Marker + "\ntotem {\n" + setting + "\n}\n") }
	undone := []keystore.Copy{{Of: corosyncconf.Path, Undone: true}}
	for name, tt := range map[string]struct {
		file     string
		staysOut bool
		want     []keystore.Copy
	}{
		"no edit":                    {"token: 1", false, nil},
		"an edit that is lost":       {"token: 3", false, undone},
		"while the node stayed out":  {"token: 3", true, undone},
		"an edit that is now active": {"  token:  2", false, []keystore.Copy{{Of: corosyncconf.Path}}},
	} {
		n := &Node{Env: platformtest.NewEnv(t).Env}
		check := func(err error) {
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
		}
		check(n.begin(Options{}).installCorosync(t.Context(), conf("token: 1")))
		check(n.write(corosyncconf.Path, conf(tt.file), 0o644))
		if tt.staysOut {
			check(stayout.Begin(n.Env.FS, &stayout.Reason{Text: "why"}))
		}
		check(n.begin(Options{}).installCorosync(t.Context(), conf("token: 2")))
		copies := keystore.Store{Env: n.Env}.Copies()
		if edited, _ := localnode.CorosyncEdit(n.Env); edited != nil || !slices.Equal(copies, tt.want) {
			t.Errorf("%s: the copies are %v, and the edit is %q", name, copies, edited)
		}
		for _, c := range copies {
			if text, _ := n.Env.FS.ReadFile(c.Path()); !slices.Equal(text, conf(tt.file)) {
				t.Errorf("%s: the copy has %q", name, text)
			}
		}
	}
}
