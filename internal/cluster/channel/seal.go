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

// GroupCipher returns the cipher for the messages of a group that only members may read and write. It makes its own
// nonces. Unlike a request of Tell, such a message can be played again, so that must do no harm. The error is
// localnode.ErrNoSecret if the cluster has no secret.
func GroupCipher(env platform.Env, conf *config.Config, group string) (cipher.AEAD, error) {
	secret := localnode.Secret(env, conf)
	if secret == nil {
		return nil, localnode.ErrNoSecret
	}
	return groupCipher(secret, conf, group)
}

// Cipher is GroupCipher for messages that can be replayed only until the version of conf changes. It also works in a
// cluster without a secret, where it protects nothing: anybody can set the key of such a cluster.
func Cipher(env platform.Env, conf *config.Config, topic string) (cipher.AEAD, error) {
	return groupCipher(localnode.Secret(env, conf), conf, fmt.Sprintf("%s %d", topic, conf.Version))
}

func groupCipher(secret []byte, conf *config.Config, group string) (cipher.AEAD, error) {
	key, err := hkdf.Key(sha256.New, secret, nil, fmt.Sprintf("haobox group %q %q", conf.Name, group), sha256.Size)
	if err != nil {
		return nil, err
	}
	return gcm(key)
}
