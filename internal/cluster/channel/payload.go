//go:build linux

package channel

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"fmt"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
)

// Cipher seals and opens a payload that travels in a daemon's own group. It chooses its nonces itself. conf is the
// running configuration. Without the cluster's secret, nobody can read or forge such a payload. Unlike a request of
// Tell, it can be replayed, until the version of the configuration changes.
//
// In a cluster with neither a key nor a password it protects nothing. Anybody can set the key of such a cluster.
func Cipher(env platform.Env, conf *config.Config, topic string) (cipher.AEAD, error) {
	info := fmt.Sprintf("haobox payload %q %d %q", conf.Name, conf.Version, topic)
	key, err := hkdf.Key(sha256.New, localnode.Secret(env, conf), nil, info, sha256.Size)
	if err != nil {
		return nil, err
	}
	return gcm(key)
}
