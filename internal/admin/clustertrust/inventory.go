//go:build linux

package clustertrust

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
)

// inventory is what this node and the members that answer know.
type inventory struct {
	trust.Report
	clients *truststore.Clients
	// conf is this node's cluster.conf. It is nil on a machine without one.
	conf *config.Config
}

// inventory gives this node's revocations to the other members, and collects the records of all.
func (c Cluster) inventory(ctx context.Context) (*inventory, error) {
	env := c.Env
	conf, err := config.Load(env.FS, config.File(env.Getenv))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	s := &inventory{clients: &truststore.Clients{FS: env.FS}, conf: conf}
	local := localnode.DisplayName(ctx, env, conf)
	own, err := s.clients.Records(conf, env.Clock.Now())
	if err != nil {
		return nil, fmt.Errorf("read whom this node trusts: %w", err)
	}
	s.Trusts, s.Revocations = trust.Merge(nil, local, own.Trusts), own.Revocations
	if conf == nil {
		return s, nil
	}
	others := slices.DeleteFunc(rollout.NodeNames(conf), func(name string) bool { return name == local })
	running, err := c.runningConfig()
	if err != nil {
		for _, name := range others {
			s.Missed = append(s.Missed, trust.Missed{Node: name, Why: err.Error()})
		}
		return s, nil
	}
	for _, r := range peer.CallMembers(ctx, peer.Client{Env: env, Conf: running}, others,
		truststore.Exchange, truststore.Delivery{Revocations: own.Revocations}) {
		if r.Err != nil {
			s.Missed = append(s.Missed, trust.Missed{Node: r.Node, Why: r.Err.Error()})
			continue
		}
		s.Trusts = trust.Merge(s.Trusts, r.Node, r.Out.Trusts)
		s.Revocations = append(s.Revocations, r.Out.Revocations...)
	}
	return s, nil
}

// find returns the whole ID that begins with start. A whole one need not be known
// if not all nodes have answered.
func (s *inventory) find(start string) (string, error) {
	var all []string
	for _, x := range s.Trusts {
		all = append(all, x.ID)
	}
	for _, e := range s.Revocations {
		if e.Node == "" {
			all = append(all, e.ID)
		}
	}
	if trust.IsID(start) && len(s.Missed) > 0 {
		all = append(all, start)
	}
	id, err := truststore.Select(all, start)
	if err == nil && id == "" {
		err = fmt.Errorf("no node that answers has a trust with the ID %s: \"haobox trust list\" shows them", start)
	}
	return id, err
}
