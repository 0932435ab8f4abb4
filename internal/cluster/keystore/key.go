// This file has what is special about corosync's key. The record is the list of the keys and secrets that all nodes
// share, and each new value in it is a generation. The nodes exchange their records, but a node cannot get this key
// in that way, because the exchange itself needs the key.

package keystore

import (
	"bytes"
	"context"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// SetKey records corosync's key on this node, and writes its file. A repeated call makes no new generation.
func (s Store) SetKey(ctx context.Context, key []byte, by secrets.Origin) error {
	return s.Update(ctx, func(r *secrets.Record) error {
		if bytes.Equal(r.Get(secrets.KeyID).Value, key) {
			// Update reports a file that it cannot write only for a new value, so it is written here.
			return s.write(secrets.KeyPath, key, secrets.KeyID.Mode())
		}
		r.Set(secrets.KeyID, key, by)
		return nil
	})
}

// missedWrite reports whether the file of e still has the key from before a change, because writing the new one has
// failed or was interrupted. found is its content. An earlier key that a person has put back is in a newer file.
func (s Store) missedWrite(e secrets.Entry, found []byte) bool {
	info, err := s.Env.FS.Stat(e.Path())
	return err == nil && e.Replaces(found) && info.ModTime().Before(e.Time)
}

// ReleaseKey takes the key out of this node's record if the administrator has taken charge of it, as by naming a key
// file in cluster.conf. The file stays.
func (s Store) ReleaseKey(ctx context.Context, conf *config.Config) error {
	r, err := secrets.Load(s.Env.FS) // After an error, r has no entries, so the error is returned below.
	if !r.Get(secrets.KeyID).Exists() || localnode.ManagesKey(s.Env, conf) {
		return err
	}
	return s.Update(ctx, func(r *secrets.Record) error {
		r.Forget(secrets.Key)
		return nil
	})
}

// OtherKey returns the content of the key file if that is neither the key of e nor a damaged copy of it, and otherwise
// nil. A person may have put it there, because this node has missed a change of the key.
func (s Store) OtherKey(e secrets.Entry) []byte {
	if e.ID != secrets.KeyID || !e.Exists() {
		return nil
	}
	key, err := e.OnDisk(s.Env.FS)
	if err != nil || !corosyncconf.KeyFits(int64(len(key))) {
		return nil
	}
	same := 0
	for i := range min(len(key), len(e.Value)) {
		if key[i] == e.Value[i] {
			same++
		}
	}
	// If more than a quarter of the bytes agree, this is a damaged copy. Two random keys agree in one byte of 256, or
	// in one of 16 if they are hexadecimal.
	if 4*same > len(e.Value) {
		return nil
	}
	return key
}
