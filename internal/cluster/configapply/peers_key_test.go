//go:build linux

package configapply

import (
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestCorosyncKeyOf_Unreadable(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"/>`))
	if err != nil {
		t.Fatal(err)
	}
	env, conf := platformtest.NewEnv(t).Env, withVersion(doc, 1)
	if _, secret := corosyncKeyOf(env, conf); secret {
		t.Error("a node without a key file does not use the public key")
	}
	if err := env.FS.MkdirAll(corosyncconf.KeyPath, 0o700); err != nil { // Not even root can read that as a file.
		t.Fatal(err)
	}
	if _, secret := corosyncKeyOf(env, conf); !secret {
		t.Error("a node that cannot read its key file uses the public key")
	}
}
