//go:build linux

package machine

import (
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/history"
	"github.com/haobox/haobox/internal/fencing"
)

// past is the history for people. The core never gets any of it back.
type past struct {
	*daemon.History
	ops map[api.FenceOp]bool // those of the domain that it has got
}

// witnessed keeps what has happened to a node.
func (m *machine) witnessed(w fencing.Witnessed) {
	var silence time.Duration // the embedded engine has no token
	if totem := m.d.Conf().Totem; localnode.OnCorosync(m.d.Env) {
		silence = totem.Token + totem.Consensus
	}
	m.past.Tell(history.OfWitness(w, m.Now(), silence))
}

// recordOps keeps the operations of the domain that are new.
func (m *machine) recordOps() {
	ops := m.Core().History()
	known := make(map[api.FenceOp]bool, len(ops))
	var news []api.Event
	for _, op := range ops {
		known[op] = true
		if !m.past.ops[op] {
			news = append(news, history.OfOp(op, m.d.Conf()))
		}
	}
	m.past.ops = known
	if len(news) > 0 {
		m.past.Record(news...)
	}
}
