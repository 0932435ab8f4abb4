// Package keystoretest changes the keys of test nodes behind the back of their daemons.
package keystoretest

import (
	"testing"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// RemoveKey makes the node with this root folder one that has never had a key. A plain removal would be repaired.
func RemoveKey(t *testing.T, root string) {
	t.Helper()
	env := platformtest.NewEnv(t).Env
	env.FS, env.Clock = host.NewFS(root), platform.SystemClock{}
	err := keystore.Store{Env: env}.Update(t.Context(), func(r *secrets.Record) error {
		r.Forget(secrets.Key)
		return env.FS.Remove(secrets.KeyPath)
	})
	if err != nil {
		t.Fatal(err)
	}
}
