// This file finds the secret with which the members of a cluster prove themselves to each other. It is made from
// corosync's key. A cluster without a key uses the passwords in cluster.conf instead. While the key is being changed,
// the next key is "staged": it lies beside the present one, and both are accepted.
//
// The "record" is this node's list of the secrets that all nodes share (package secrets). If it has the key, it is
// authoritative, and corosync's key file is only a copy.

package localnode

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/platform"
)

const (
	// StagedKeyPath has the next key during a change of the key.
	StagedKeyPath = corosyncconf.KeyPath + ".new"
	// StagedIDPath has the KeyID of that key for as long as the change is under way. A key that is left over, or that
	// comes back from a backup, is worth nothing without it.
	StagedIDPath = "/run/haobox/staged-key"
)

// KeyID returns a name for a key that reveals nothing about it.
func KeyID(key []byte) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(append([]byte("haobox key ID "), key...)))
}

// ManagesKey reports whether "haobox security key" is in charge of corosync's key. It is not if cluster.conf
// names a key file or turns authentication off, or if the administrator maintains corosync.conf. Only a managed key is
// in the record. conf may be nil.
func ManagesKey(env platform.Env, conf *config.Config) bool {
	if conf != nil {
		if _, named := corosyncconf.KeyFile(conf, corosyncconf.Options{}); named || !conf.Totem.SecAuth {
			return false
		}
	}
	return !KeepsCorosyncConf(env)
}

// recordedKey returns the record's entry for corosync's key. Its Exists is false unless the cluster is known to have a
// key. Its Value may be nil even then, if this node has lost the key.
func recordedKey(env platform.Env, conf *config.Config) secrets.Entry {
	if !ManagesKey(env, conf) {
		return secrets.Entry{}
	}
	r, _ := secrets.Load(env.FS) // Without a record, the file is all that is known.
	return r.Get(secrets.KeyID)
}

// ErrNoSecret means that members have nothing to prove themselves with.
var ErrNoSecret = errors.New("the cluster has neither a secret key nor a password in cluster.conf: " +
	`start all nodes, which then create a key, or run "haobox security key"`)

// SecretKey returns corosync's key, or nil if this node has none that is secret. A key is
// no secret if other users can read it, or if it is made from the cluster's name. conf may be nil.
func SecretKey(env platform.Env, conf *config.Config) []byte {
	if e := recordedKey(env, conf); e.Exists() {
		return e.Value
	}
	name := corosyncconf.KeyPath
	if conf != nil { // cluster.conf may name another file.
		name, _ = corosyncconf.KeyFile(conf, corosyncconf.Options{})
	}
	return secretKeyIn(env, conf, name)
}

// secretKeyIn returns the key in a file, or nil if the file is missing, unreadable or not secret.
func secretKeyIn(env platform.Env, conf *config.Config, name string) []byte {
	if info, err := env.FS.Stat(name); err != nil || corosyncconf.CheckKey(name, info) != nil {
		return nil
	}
	key, err := env.FS.ReadFile(name)
	if err != nil {
		return nil
	}
	if conf != nil && string(key) == corosyncconf.PublicKey(conf.Name) {
		return nil
	}
	return key
}

// HasSecret reports whether the cluster of conf has a secret, which calls between nodes need.
func HasSecret(env platform.Env, conf *config.Config) bool { return Secret(env, conf) != nil }

// Secret returns the cluster's secret. It is made from corosync's key, or else from all passwords of conf. It is nil
// if there are none, or if this node has lost the key. conf must not be nil.
func Secret(env platform.Env, conf *config.Config) []byte {
	if key := SecretKey(env, conf); key != nil {
		derived := DeriveKey(key)
		return derived[:]
	}
	if recordedKey(env, conf).Exists() {
		return nil // The cluster has a key, so this node must not fall back to the weaker passwords.
	}
	return PasswordSecret(conf)
}

// PasswordSecret returns the secret that is made from all passwords that conf spells out, or nil if it has none.
func PasswordSecret(conf *config.Config) (all []byte) {
	// PublicKey is made from the cluster's name. It is not secret, and only ties the result to this cluster.
	for _, k := range PasswordKeys(DeriveKey([]byte(corosyncconf.PublicKey(conf.Name))), conf) {
		all = append(all, k[:]...)
	}
	return all
}

// Secrets returns all secrets that a member may have now, because the nodes do not change theirs at the same moment.
// Some may be equal. conf may be nil. They are, in this order:
//
//  1. The secret that is made from corosync's key.
//  2. Only without such a key, the secrets made from the passwords of conf, of the running configuration and of
//     cluster.conf. These differ while a change of a password is under way.
//  3. The secret of a staged key, if its change is under way.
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
	all = slices.DeleteFunc(all, func(secret []byte) bool { return secret == nil })
	if staged := secretKeyIn(env, conf, StagedKeyPath); staged != nil {
		id, _ := env.FS.ReadFile(StagedIDPath) // Without the file, no change is under way.
		if string(id) == KeyID(staged) {
			addKey(staged)
		}
	}
	return all
}
