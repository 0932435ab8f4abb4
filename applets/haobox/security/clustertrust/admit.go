//go:build linux

// This file makes all members trust a web console (luci), so that nobody has to enter the password of each node. A
// console manages a node through the daemon ricci, and identifies itself there with a certificate.

package clustertrust

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

// unitLimit bounds the start or stop of a unit. It leaves a member the time to answer within the limit of Grant.
const unitLimit = rpc.DefaultLimit - 5*time.Second

// Admission is the answer of one node to Admit.
type Admission struct {
	config.Node
	// Local marks this node.
	Local bool
	// Fingerprint is that of the certificate of the node's ricci, for the console to pin. It is set unless Err is.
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
// each node of cluster.conf. The answers may come with an error, if the new trust could not be recorded.
func (c Cluster) Admit(ctx context.Context, certificate []byte) ([]Admission, error) {
	conf, err := c.runningConfig()
	if err != nil {
		return nil, err
	}
	local, err := localnode.LocalName(ctx, c.Env, conf)
	if err != nil {
		return nil, err
	}
	// The operation Grant runs the method Grant on each node, and without the network on this one. The results are in
	// the order of conf.Nodes.
	members := peer.Client{Env: c.Env, Conf: conf, Local: rpc.Table{Grant.Handle(c.Grant)}}
	var all []Admission
	for i, r := range peer.CallMembers(ctx, members, configapply.NodeNames(conf), Grant, Console{certificate}) {
		all = append(all, Admission{Node: conf.Nodes[i], Local: r.Node == local, Fingerprint: r.Out, Err: r.Err})
	}
	return all, c.RecordClients(ctx)
}

// Grant is Admit on this node. Root of a member is root on all of them already, so this gives it no new power.
func (c Cluster) Grant(ctx context.Context, in Console) (fingerprint string, err error) {
	if from := rpc.OriginOf(ctx).Node; from != "" {
		c.Env.Log.Warn(fmt.Sprintf("node %s asks this node to start ricci and trust the client %s",
			from, trust.Short(in.Target())))
	}
	if err := Systemctl(ctx, c.Env, "enable", "--now", "haobox-ricci.service"); err != nil {
		return "", err
	}
	if fingerprint, err = identity.NodeFingerprint(c.Env.FS); err != nil {
		return "", err
	}
	if err := (&truststore.Clients{FS: c.Env.FS}).Grant(in.Certificate, c.Env.Clock.Now()); err != nil {
		return "", fmt.Errorf("make ricci trust luci: %w", err)
	}
	return fingerprint, nil
}

// Systemctl runs "systemctl --quiet" with args, for at most unitLimit. It is for the units of the console.
func Systemctl(ctx context.Context, env platform.Env, args ...string) error {
	return systemd.Ctl{Runner: env.Runner, Limit: unitLimit}.Run(ctx, append([]string{"--quiet"}, args...)...)
}
