package client

import (
	"context"
	"errors"
	"io/fs"

	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
)

// FingerprintTopic is a topic of the members' channel. The reply is the fingerprint of the node's ricci, or
// nothing if that has never run.
const FingerprintTopic = "fingerprint"

// FingerprintHandler answers FingerprintTopic.
func FingerprintHandler(env platform.Env) channel.Handler {
	return func(context.Context, string, []byte) ([]byte, error) {
		print, err := identity.NodeFingerprint(env.FS)
		if errors.Is(err, fs.ErrNotExist) {
			return nil, nil
		}
		return []byte(print), err
	}
}

// memberFingerprint asks a running member for the fingerprint of its ricci.
func memberFingerprint(ctx context.Context, env platform.Env, host string) (print string, answered bool) {
	conf, err := localnode.ReadConfig(env, config.RunningPath, localnode.Running) // only root can
	if err != nil || conf.Node(host) == nil {
		return "", false
	}
	r := channel.TellIfMember(ctx, env, conf, []string{host}, FingerprintTopic, nil)
	if len(r) == 1 && r[0].Err == nil {
		return string(r[0].Data), true
	}
	return "", false
}
