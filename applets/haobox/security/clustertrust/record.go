//go:build linux

// This file writes to the cluster's record of keys and secrets, and reads from it what a node has had. The record is
// shared by all members. It has the revocations, and the holder of each client: the node on which that client's
// certificate is kept. When a node is removed, its clients are revoked with it. A client is a console, such as luci or
// ccs, whose certificate the nodes trust. A holding is the entry that ties a client to its holder.

package clustertrust

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/qnetd"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
)

// record changes the record on all members in one transaction. change gets the record, the running configuration, and
// who makes the change.
func (c Cluster) record(
	ctx context.Context, change func(*secrets.Record, *config.Config, secrets.Origin) error,
) error {
	conf, err := localnode.RunningConfig(c.Env)
	if err != nil {
		return err
	}
	_, err = (&configapply.Node{Env: c.Env}).ChangeRecord(ctx, configapply.RecordChange{
		By: cmp.Or(rpc.OriginOf(ctx).User, "haobox"), Urgent: true,
		Commit: func(r *secrets.Record, by secrets.Origin) error { return change(r, conf, by) },
	})
	return err
}

// RecordClients asks the members which clients they trust and which they hold, and records that. Call it when a client
// has become trusted: a node may be off by the time that it is removed.
func (c Cluster) RecordClients(ctx context.Context) error {
	survey, err := c.inventory(ctx)
	if err != nil || survey.conf == nil { // A machine without a cluster has no record.
		return err
	}
	// Try the change on a copy first, to avoid a transaction that changes nothing. If the record is unreadable, the
	// copy lacks entries, so the transaction runs, reads the record again, and reports the error.
	trial, _ := secrets.Load(c.Env.FS)
	clientsDiffer := truststore.RecordClients(&trial, survey.conf, survey.Report, secrets.Origin{})
	if !clientsDiffer && len(survey.unrecorded) == 0 {
		return nil
	}
	return c.record(ctx, func(r *secrets.Record, conf *config.Config, by secrets.Origin) error {
		truststore.RecordClients(r, conf, survey.Report, by)
		for _, h := range survey.unrecorded {
			h.Record(r, by)
		}
		return nil
	})
}

// Deliver is the handler of truststore.Exchange. It carries out the revocations that a console has sent, first on this
// node and then, through the record, on all members. It returns this node's trusts and revocations.
func (c Cluster) Deliver(ctx context.Context, in truststore.Delivery) (trust.Records, error) {
	own, err := truststore.Host{Env: c.Env}.Exchange(ctx, in)
	if err != nil || len(in.Revocations) == 0 {
		return own, err
	}
	return own, c.record(ctx, (&truststore.Clients{FS: c.Env.FS}).Sync)
}

// revoke carries out revocations on all members, and returns the nodes that lack one afterwards. gone names removed
// nodes: the record stops listing them as the holders of clients.
func (c Cluster) revoke(
	ctx context.Context, survey *inventory, revocations []trust.Revocation, gone []string,
) ([]trust.Missed, error) {
	// lockOut revokes the clients on this node alone. It may safely be repeated.
	lockOut := func() error { return survey.clients.Revoke(survey.conf, c.Env.Clock.Now(), revocations...) }
	if survey.conf == nil {
		return nil, lockOut()
	}
	err := c.record(ctx, func(r *secrets.Record, conf *config.Config, by secrets.Origin) error {
		for _, h := range truststore.Holdings(*r, conf.Name) {
			if slices.Contains(gone, h.Node) {
				r.Remove(h.Entry(), by)
			}
		}
		lockErr := lockOut()
		syncErr := survey.clients.Sync(r, conf, by)
		return cmp.Or(lockErr, syncErr)
	})
	if err != nil { // A record that cannot be written must not keep a client trusted here.
		lockErr := lockOut()
		return nil, cmp.Or(lockErr, err)
	}
	// Ask the members again. Missed are those that do not answer, and behind those that still trust a revoked client.
	survey, err = c.inventory(ctx)
	if err != nil {
		return nil, err
	}
	return append(survey.Missed, survey.behind...), nil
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
		all = append(all, fmt.Sprintf(`certificate for the quorum device: run "haobox quorum device add %s --renew"`,
			conf.Qdevice.Host))
	}
	return append(all, "user ricci on the nodes, if that password was typed or used there")
}
