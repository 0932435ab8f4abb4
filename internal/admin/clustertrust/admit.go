//go:build linux

// This file lets a luci in on all members, without their passwords (docs/adr/0131).

package clustertrust

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// admitTopic is a topic of the members' channel. The request is a client's certificate, and the reply the
	// fingerprint of the node's ricci.
	admitTopic = "admit"
	// unitLimit bounds the start or stop of a unit. It leaves a member the time to answer within channel.Limit.
	unitLimit = channel.Limit - 5*time.Second
)

// Admission is the answer of one node to Admit.
type Admission struct {
	config.Node
	// Local marks this node.
	Local bool
	// Fingerprint is that of the node's ricci. It is set unless Err is.
	Fingerprint string
	Err         error
}

// Name returns the name of the cluster. It fails unless that is running on this node.
func (c Cluster) Name() (string, error) {
	conf, err := c.runningConfig()
	if err != nil {
		return "", err
	}
	return conf.Name, nil
}

// Admit has all members start ricci, now and at each boot, and trust a client's certificate. It returns an answer for
// each node of cluster.conf.
func (c Cluster) Admit(ctx context.Context, certificate []byte) ([]Admission, error) {
	conf, err := c.runningConfig()
	if err != nil {
		return nil, err
	}
	local, err := localnode.LocalName(ctx, c.Env, conf)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, n := range conf.Nodes {
		names = append(names, n.Name)
	}
	own := channel.Reply{Node: local}
	own.Data, own.Err = admit(ctx, c.Env, certificate)
	replies := append([]channel.Reply{own}, channel.TellIfMember(ctx, c.Env, conf, names, admitTopic, certificate)...)
	all := make([]Admission, len(conf.Nodes))
	for i, n := range conf.Nodes {
		all[i] = Admission{Node: n, Local: n.Name == local, Err: channel.ErrNotMember}
		if at := slices.IndexFunc(replies, func(r channel.Reply) bool { return r.Node == n.Name }); at >= 0 {
			all[i].Fingerprint, all[i].Err = string(replies[at].Data), replies[at].Err
		}
	}
	return all, nil
}

// admitHandler answers admitTopic. Root of a member is root on all of them already, so this gives it no new power.
func admitHandler(d *daemon.Daemon) channel.Handler {
	return func(ctx context.Context, from string, certificate []byte) ([]byte, error) {
		d.Warnf("node %s has this node start ricci, and trust the client %s", from, trust.Short(trust.ID(certificate)))
		return admit(ctx, daemon.Unconfined(d), certificate)
	}
}

// admit does Admit on this node, and returns the fingerprint of its ricci.
func admit(ctx context.Context, env platform.Env, certificate []byte) ([]byte, error) {
	if err := Systemctl(ctx, env, "enable", "--now", "haobox-ricci.service"); err != nil {
		return nil, err
	}
	print, err := identity.NodeFingerprint(env.FS)
	if err != nil {
		return nil, err
	}
	if err := (&truststore.Clients{FS: env.FS}).Grant(certificate, env.Clock.Now()); err != nil {
		return nil, fmt.Errorf("have ricci trust luci: %w", err)
	}
	return []byte(print), nil
}

// Systemctl enables or disables a unit of the console.
func Systemctl(ctx context.Context, env platform.Env, args ...string) error {
	return systemd.Ctl{Runner: env.Runner, Limit: unitLimit}.Run(ctx, append([]string{"--quiet"}, args...)...)
}
