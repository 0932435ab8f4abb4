package localnode

import (
	"errors"
	"io/fs"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestHasSecret(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"/>`))
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		key    string
		mode   fs.FileMode
		secret bool
	}{
		"a key":                  {strings.Repeat("k", 256), 0o400, true},
		"a key that others read": {strings.Repeat("k", 256), 0o444, false},
		"the public key":         {corosyncconf.PublicKey("c"), 0o400, false},
		"a short key":            {"k", 0o400, false},
	} {
		env := platformtest.NewEnv(t).Env
		if HasSecret(env, config.Decode(doc)) {
			t.Fatal("a node without a key has a secret")
		}
		err := errors.Join(env.FS.MkdirAll("/etc/corosync", 0o755),
			env.FS.WriteFile(corosyncconf.KeyPath, []byte(tc.key), tc.mode))
		if got := HasSecret(env, config.Decode(doc)); err != nil || got != tc.secret {
			t.Errorf("%s counts as a secret: %v (%v)", name, got, err)
		}
	}
}
