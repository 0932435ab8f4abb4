//go:build linux

package machine

import (
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/console/ricci/client"
)

// topics are the requests that other members can make with channel.Tell. A handler
// runs outside the daemon's loop, and inside its sandbox.
func (m *machine) topics() map[string]channel.Handler {
	all := map[string]channel.Handler{}
	all[rollout.CheckTopic] = m.d.FileHandler(rollout.CheckTopic)
	all[rollout.StoreTopic] = m.d.FileHandler(rollout.StoreTopic)
	all[client.FingerprintTopic] = client.FingerprintHandler(m.d.Env)
	all[secretsTopic] = m.takeSecrets
	all[trust.Topic] = m.exchangeTrust
	return all
}

// hearMembers serves the members' channel until the daemon ends.
func (m *machine) hearMembers() {
	stop, err := channel.Serve(m.d.Env, m.engine, m.Conf, m.topics())
	if err != nil {
		m.d.Warnf("other members cannot send files and requests to this node: %v", err)
		return
	}
	m.d.OnStop(stop)
	m.passOnRevocations()
}
