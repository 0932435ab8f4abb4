//go:build linux

package clustertrust

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// inventory is what this node and the members that answer know.
type inventory struct {
	trust.Report
	clients *truststore.Clients
	// conf is this node's cluster.conf. It is nil on a machine without one.
	conf *config.Config
}

// runningFunc returns the running configuration, or why the members cannot be asked.
type runningFunc func() (*config.Config, error)

// takeInventory gives this node's revocations to the other members, and collects the records of all.
func takeInventory(ctx context.Context, env platform.Env, running runningFunc) (*inventory, error) {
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
	replies, noReply := sendEnds(ctx, env, running, len(conf.Nodes), own.Revocations)
	for _, n := range conf.Nodes {
		var theirs trust.Records
		err := noReply
		if i := slices.IndexFunc(replies, func(r channel.Reply) bool { return r.Node == n.Name }); i >= 0 {
			err = replies[i].Err
			if err == nil {
				err = json.Unmarshal(replies[i].Data, &theirs)
			}
		}
		if err != nil && n.Name != local {
			s.Missed = append(s.Missed, trust.Missed{Node: n.Name, Why: err.Error()})
		}
		s.Trusts, s.Revocations = trust.Merge(s.Trusts, n.Name, theirs.Trusts),
			append(s.Revocations, theirs.Revocations...)
	}
	return s, nil
}

// sendEnds returns the replies of the other members. noReply is the reason for each node that has none.
func sendEnds(
	ctx context.Context, env platform.Env, running runningFunc, nodes int, ends []trust.Revocation,
) (replies []channel.Reply, noReply error) {
	conf, err := running()
	if err != nil || nodes < 2 {
		return nil, err
	}
	e, err := localnode.OpenEngine(ctx, env, conf, corosync.Config{})
	if err != nil {
		return nil, err
	}
	defer e.Close()
	request, _ := json.Marshal(trust.Records{Revocations: ends}) // It has only texts and times.
	replies, err = channel.Tell(ctx, env, e, conf, trust.Topic, request)
	return replies, cmp.Or(err, errors.New("it is not in the running configuration"))
}

// exchangeEnds gives this node's revocations to the other members, and carries out theirs.
func exchangeEnds(ctx context.Context, env platform.Env, running runningFunc) (trust.Report, error) {
	s, err := takeInventory(ctx, env, running)
	if err != nil {
		return trust.Report{}, err
	}
	return trust.Report{Missed: s.Missed}, s.clients.Revoke(s.conf, env.Clock.Now(), s.Revocations...)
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
