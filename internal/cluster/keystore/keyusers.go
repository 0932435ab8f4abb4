// This file records who has corosync's key: the nodes that hold a first key, and that a removed node knows the key.
// Each entry has the ID of the key that it is about, so a new key ends it.

package keystore

import (
	"context"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// RenewKey has the worker replace a key that is public, or that a removed node knows. fenced calls it.
var RenewKey = rpc.Operation[rpc.None, rpc.None]{
	Name: "member.renew-key", Permission: access.Root, Limit: rpc.WaitLimit,
	Summary: "Replace a key that others than the nodes know.",
}

// ErrOwnKey is the answer to RenewKey if corosync was given a secret key that haobox is not in charge of.
var ErrOwnKey = rpc.Errorf("own_key", "corosync has a key of its own")

// NoteHolders records that the members have the first key, so that nobody can fetch it in their names. It forgets the
// nodes that have left conf, whose names a new machine may get.
func (s Store) NoteHolders(ctx context.Context, conf *config.Config, members []string) error {
	id := localnode.FirstKeyID(s.Env, conf)
	if id == "" {
		return nil
	}
	by := s.Origin(ctx, "haobox")
	return s.Update(ctx, func(r *secrets.Record) error {
		for _, e := range r.Of(secrets.KeyHolder) {
			if conf.Node(e.Name) == nil && !slices.Contains(members, e.Name) {
				r.Remove(e.ID, by)
			}
		}
		for _, name := range members {
			if holder := (secrets.ID{Kind: secrets.KeyHolder, Name: name}); string(r.Get(holder).Value) != id {
				r.Set(holder, []byte(id), by)
			}
		}
		return nil
	})
}

// NoteExposed records that a removed node knows the key, so that the cluster replaces it as soon as it can. It reports
// whether it has done so: haobox may not be in charge of the key.
func (s Store) NoteExposed(ctx context.Context, conf *config.Config) bool {
	key, by := s.key(conf), s.Origin(ctx, "haobox")
	return key != nil && s.Update(ctx, func(r *secrets.Record) error {
		r.Set(secrets.ExposedKeyID, []byte(localnode.KeyID(key)), by)
		return nil
	}) == nil
}
