//go:build linux

package machine

import (
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/rollout"
)

// serveMembers serves the members' channel until the daemon ends.
func (m *machine) serveMembers() {
	m.d.ServeChanges()
	m.d.KeepDrills(m.engine)
	topics := map[string]channel.Handler{
		rollout.CheckTopic:   m.d.FileHandler(rollout.CheckTopic),
		rollout.StoreTopic:   m.d.FileHandler(rollout.StoreTopic),
		rollout.ProposeTopic: m.d.FileHandler(rollout.ProposeTopic),
	}
	stop, err := channel.Serve(m.d.Env, m.engine, m.Conf, topics)
	if err != nil {
		m.d.Warnf("other members cannot send files and requests to this node: %v", err)
		return
	}
	m.d.OnStop(stop)
}
