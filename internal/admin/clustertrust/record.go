//go:build linux

// This file writes to the cluster's record of keys and secrets, and reads from it what a node has had.

package clustertrust

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/qnetd"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/util/rpc"
)

// record changes the record, and exchanges it with the members. It does not wait for a turn, because a client that is
// to be revoked may hold that.
func (c Cluster) record(ctx context.Context, change func(*secrets.Record, secrets.Origin) error) error {
	store := keystore.Store{Env: c.Env}
	by := store.Origin(ctx, rpc.OriginOf(ctx).User)
	if err := store.Update(ctx, func(r *secrets.Record) error { return change(r, by) }); err != nil {
		return err
	}
	if conf, err := c.runningConfig(); err == nil {
		_, _ = store.Exchange(ctx, conf) // fenced tries again, and an inventory shows who lacks a revocation.
	}
	return nil
}

// RecordHolders asks the members which of the trusted clients they hold, and records that. Call it when a client has
// become trusted: a node may be off by the time that it is removed.
func (c Cluster) RecordHolders(ctx context.Context) error {
	s, err := c.inventory(ctx)
	if err != nil || len(s.unrecorded) == 0 {
		return err
	}
	return c.record(ctx, func(r *secrets.Record, by secrets.Origin) error {
		for _, h := range s.unrecorded {
			h.Record(r, by)
		}
		return nil
	})
}

// shareRevocations brings this node's revocations into the record, and returns the nodes that lack one afterwards.
// The nodes gone no longer count as holders.
func (c Cluster) shareRevocations(ctx context.Context, s *inventory, gone []string) ([]trust.Missed, error) {
	if s.conf == nil {
		return nil, nil
	}
	conf, err := c.runningConfig()
	if err != nil {
		conf = s.conf
	}
	err = c.record(ctx, func(r *secrets.Record, by secrets.Origin) error {
		for _, h := range truststore.Holdings(*r, conf.Name) {
			if slices.Contains(gone, h.Node) {
				r.Remove(h.Entry(), by)
			}
		}
		return s.clients.Sync(r, conf, by)
	})
	if err == nil {
		s, err = c.inventory(ctx)
	}
	if err != nil {
		return nil, err
	}
	return append(s.Missed, s.behind...), nil
}

// exposed names the passwords and keys that every node of the cluster has known, and how each is replaced. entries
// are those of the record. corosync's key is not among them, because a removal changes that.
func exposed(conf *config.Config, entries []secrets.Entry) []string {
	all, certificate := trust.Passwords(conf.Doc), qnetd.CertificateOf(conf)
	for _, e := range entries {
		name := e.Name
		if users := conf.UsersOf(e.ID); users != nil {
			name += ", used by " + strings.Join(users, ", ")
		}
		switch {
		case e.Kind == secrets.Secret && !slices.Contains(config.CertificateSecrets(certificate), e.Name):
			all = append(all, fmt.Sprintf("secret %s: %s", name, secrets.Remedy(e.Name)))
		case e.Name == config.FenceKeyFile:
			all = append(all, fmt.Sprintf(`ssh key %s: run "haobox fence rekey"`, name))
		}
	}
	if certificate != "" {
		all = append(all, fmt.Sprintf(`certificate for the quorum device: run "haobox qdevice add %s --renew"`,
			conf.Qdevice.Host))
	}
	return append(all, "user ricci on the nodes, if that password was typed or used there")
}
