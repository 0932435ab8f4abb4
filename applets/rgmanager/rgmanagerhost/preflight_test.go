//go:build linux

package rgmanagerhost

import (
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/platformtest"
)

// A question can have a command run as root, so it counts only if nobody can have forged or replayed it.
func TestTrustInGroup(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, engine, password string
		accepted, authentic    bool
	}{
		{"no secret", "corosync", "", true, false},
		{"a password", "corosync", "SECRET", false, false},
		{"no network", "local:/bus", "", true, true},
	} {
		doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><fencedevices>`+
			`<fencedevice name="d" agent="fence_test" passwd="`+tc.password+`"/></fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		env := platformtest.NewEnv(t).Env
		env.Getenv = func(key string) string { return map[string]string{localnode.EngineVariable: tc.engine}[key] }
		accepted, authentic := trustInGroup(env, config.Decode(doc))
		if accepted != tc.accepted || authentic != tc.authentic {
			t.Errorf("%s: a question is accepted: %t, and authentic: %t", tc.name, accepted, authentic)
		}
	}
}
