//go:build linux

package rollout

import (
	"context"

	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform"
)

const (
	LocalKey  = "key"
	stagedKey = corosyncconf.KeyPath + ".new"
)

// StageKey keeps a key beside the one in use.
func StageKey(env platform.Env) func([]byte) error {
	return func(key []byte) error { return env.FS.WriteFile(stagedKey, key, 0o400) }
}

// UseKey installs the key and writes a matching corosync.conf. corosync keeps the
// old key until all nodes reload.
func UseKey(ctx context.Context, env platform.Env) func() error {
	return func() error {
		if err := env.FS.Rename(stagedKey, corosyncconf.KeyPath); err != nil {
			return err
		}
		return cmanTool(ctx, env, append(env.Environ(), LocalVariable+"="+LocalKey), "version", "-r", "-S")
	}
}
