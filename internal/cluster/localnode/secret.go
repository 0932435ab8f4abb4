package localnode

import (
	"errors"
	"slices"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform"
)

// StagedKeyPath has the next key during a change of the key.
const StagedKeyPath = corosyncconf.KeyPath + ".new"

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
	return secretKeyIn(env, conf, name)
}

func secretKeyIn(env platform.Env, conf *config.Config, name string) []byte {
	if info, err := env.FS.Stat(name); err != nil || corosyncconf.CheckKey(name, info) != nil {
		return nil
	}
	key, err := env.FS.ReadFile(name)
	if err != nil || conf != nil && string(key) == corosyncconf.PublicKey(conf.Name) {
		return nil
	}
	return key
}

// HasSecret reports whether the cluster of conf has a secret, which calls between nodes need.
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

// Secrets returns all secrets that a member may have now, because the nodes do not change theirs at the same moment.
// That of conf comes first, and some may be equal. conf may be nil.
func Secrets(env platform.Env, conf *config.Config) (all [][]byte) {
	addKey := func(key []byte) {
		if key != nil {
			derived := DeriveKey(key)
			all = append(all, derived[:])
		}
	}
	addKey(SecretKey(env, conf))
	if all == nil && conf != nil {
		all = append(all, Secret(env, conf))
		for _, file := range []string{config.RunningPath, File(env)} {
			if other, err := ReadConfig(env, file, Running); err == nil && other.Name == conf.Name {
				all = append(all, Secret(env, other))
			}
		}
	}
	addKey(secretKeyIn(env, conf, StagedKeyPath))
	return slices.DeleteFunc(all, func(secret []byte) bool { return secret == nil })
}
