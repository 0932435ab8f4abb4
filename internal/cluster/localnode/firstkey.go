// This file has the rules for a cluster whose nodes were given only cluster.conf, as on RHEL 6. They first meet with
// the key that is made from the cluster's name, and replace it with a random "first key" when all of them are members.
//
// A node that is added in the same way has only cluster.conf too. Until it has been a member, it is a "newcomer", and
// may fetch the first key. That ends for good with any later key: its nodes are invited, or get the key by hand.

package localnode

import (
	"bytes"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/platform"
)

// FirstKeyPrefix begins a first key. It is a part of the key, so that it stays with every copy and backup.
const FirstKeyPrefix = "first key "

// FirstContactSecret returns what a machine can prove that has only conf. Without passwords in conf, anybody can make
// it from the cluster's name.
func FirstContactSecret(conf *config.Config) []byte {
	public := DeriveKey([]byte(corosyncconf.PublicKey(conf.Name)))
	return append(public[:], PasswordSecret(conf)...)
}

// LacksKey reports whether haobox is in charge of the key, and the cluster has never had one.
func LacksKey(env platform.Env, conf *config.Config) bool {
	return ManagesKey(env, conf) && SecretKey(env, conf) == nil && !recordedKey(env, conf).Exists()
}

// FirstKeyID returns the KeyID of the cluster's key if that is a first key, and otherwise "".
func FirstKeyID(env platform.Env, conf *config.Config) string {
	key := SecretKey(env, conf)
	if !ManagesKey(env, conf) || !bytes.HasPrefix(key, []byte(FirstKeyPrefix)) {
		return ""
	}
	return KeyID(key)
}

// Newcomers returns the nodes that may fetch the key. There are none if conf names secrets: the key gives access to
// those, and so must not be had for knowing conf.
func Newcomers(env platform.Env, conf *config.Config) (names []string) {
	id := FirstKeyID(env, conf)
	record, err := secrets.Load(env.FS)
	if id == "" || err != nil || len(conf.NamedSecrets()) > 0 {
		return nil
	}
	for _, n := range conf.Nodes {
		if string(record.Get(secrets.ID{Kind: secrets.KeyHolder, Name: n.Name}).Value) != id {
			names = append(names, n.Name)
		}
	}
	return names
}

// KeyIsExposed reports whether a removed node still knows the cluster's key.
func KeyIsExposed(env platform.Env, conf *config.Config) bool {
	record, _ := secrets.Load(env.FS) // One that cannot be read is reported as damaged.
	exposed := record.Get(secrets.ExposedKeyID)
	return exposed.Exists() && ManagesKey(env, conf) && string(exposed.Value) == KeyID(SecretKey(env, conf))
}
