//go:build linux

package machine

import (
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/alert"
)

// alerts reports what happens to nodes, to quorum and in the fence domain.
type alerts struct {
	*daemon.Alerts
	members alert.Members
	domain  alert.Domain
}

// startAlerts sets them up. restarted says that this node is in the fence domain already.
func (m *machine) startAlerts(restarted bool) {
	self := m.engine.Local().ID
	name := func(id cluster.NodeID) string {
		if n := m.d.Conf().NodeByID(int(id)); n != nil {
			return n.Name
		}
		return fmt.Sprint("node ", id)
	}
	m.alerts = alerts{
		Alerts:  m.d.Alerts(m.engine, m.agents),
		members: alert.Members{Self: self, Name: name},
		domain:  alert.Domain{Self: cluster.Node{ID: self, Name: name(self)}, Member: restarted},
	}
	m.refresh()
}

// refreshEvery is how often fenced looks for new alerts in the running configuration.
// Fencing does not depend on it: each attempt looks for itself. Ours.
const refreshEvery = 3 * time.Second

func (m *machine) refresh() {
	m.After(refreshEvery, func() {
		m.d.Refresh()
		m.refresh()
	})
}
