//go:build linux

package machine

import (
	"testing"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform/platformtest"
)

// A question can have a command run as root, so it counts only if nobody can have forged or replayed it.
func TestQuestions_Authentic(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, engine, password string
		first, again           bool
	}{
		{"no secret", "corosync", "", false, false},
		{"a password", "corosync", "SECRET", true, false},
		{"no network", "local:/bus", "", true, true},
	} {
		doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><fencedevices>`+
			`<fencedevice name="d" agent="fence_test" passwd="`+tc.password+`"/></fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		env := platformtest.NewEnv(t).Env
		env.Getenv = func(key string) string { return map[string]string{localnode.EngineVariable: tc.engine}[key] }
		var seen questions
		ask := func(sealed string) bool { return seen.authentic(env, config.Decode(doc), []byte(sealed)) }
		first, again, other := ask("a"), ask("a"), ask("b")
		if first != tc.first || again != tc.again || other != first {
			t.Errorf("%s: a question is authentic: %t, its replay: %t, the next one: %t", tc.name, first, again, other)
		}
	}
}
