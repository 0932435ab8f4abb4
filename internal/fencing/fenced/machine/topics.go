//go:build linux

package machine

import (
	"maps"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/daemon"
)

// ChannelUser is a higher subject that uses the members' channel, which fenced serves for the whole node.
type ChannelUser interface {
	// Topics returns its handlers. Like fenced's own, they run outside the daemon's loop, and inside its sandbox.
	Topics(d *daemon.Daemon) map[string]channel.Handler
	// Serving is called once the channel is served with the engine e.
	Serving(d *daemon.Daemon, e cluster.Engine)
}

// serveMembers serves the members' channel until the daemon ends.
func (m *machine) serveMembers() {
	m.d.ServeChanges()
	topics := map[string]channel.Handler{
		rollout.CheckTopic:   m.d.FileHandler(rollout.CheckTopic),
		rollout.StoreTopic:   m.d.FileHandler(rollout.StoreTopic),
		rollout.ProposeTopic: m.d.FileHandler(rollout.ProposeTopic),
	}
	for _, user := range m.opts.ChannelUsers {
		maps.Copy(topics, user.Topics(m.d))
	}
	stop, err := channel.Serve(m.d.Env, m.engine, m.Conf, topics)
	if err != nil {
		m.d.Warnf("other members cannot send files and requests to this node: %v", err)
		return
	}
	m.d.OnStop(stop)
	for _, user := range m.opts.ChannelUsers {
		user.Serving(m.d, m.engine)
	}
}
