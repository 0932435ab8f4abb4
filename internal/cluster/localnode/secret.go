package localnode

import (
	"errors"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform"
)

// ErrNoSecret means that members have nothing to prove themselves with.
var ErrNoSecret = errors.New(`the cluster has neither a secret key nor a password in cluster.conf: ` +
	`make a key with "haobox key"`)

// SecretKey returns corosync's key, or nil if this node has none that is secret. A key is
// no secret if other users can read it, or if it is made from the cluster's name. conf may be nil.
func SecretKey(env platform.Env, conf *config.Config) []byte {
	name := corosyncconf.KeyPath
	if conf != nil {
		name, _ = corosyncconf.KeyFile(conf, corosyncconf.Options{})
	}
	if info, err := env.FS.Stat(name); err != nil || corosyncconf.CheckKey(name, info) != nil {
		return nil
	}
	key, err := env.FS.ReadFile(name)
	if err != nil || conf != nil && string(key) == corosyncconf.PublicKey(conf.Name) {
		return nil
	}
	return key
}

// HasSecret reports whether the cluster of conf has a secret, which channel.Tell needs.
func HasSecret(env platform.Env, conf *config.Config) bool { return Secret(env, conf) != nil }

// Secret returns the cluster's secret. It is made from corosync's key, or else from all passwords of conf. It is nil
// if there are none.
func Secret(env platform.Env, conf *config.Config) (all []byte) {
	if key := SecretKey(env, conf); key != nil {
		derived := DeriveKey(key)
		return derived[:]
	}
	for _, k := range PasswordKeys(DeriveKey([]byte(corosyncconf.PublicKey(conf.Name))), conf) {
		all = append(all, k[:]...)
	}
	return all
}
