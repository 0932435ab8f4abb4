//go:build linux

package fencedhost

import (
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/statefile"
)

// logonFile has the nodes that this one has yet to switch on. The last node of a pair has nobody else to remember it.
var logonFile = statefile.JSON[savedLogons]{Path: "/run/haobox/fenced.logons", Mode: statefile.Public}

// savedLogons is the content of logonFile.
type savedLogons struct {
	Cluster string           `json:"cluster"`
	Nodes   []cluster.NodeID `json:"nodes"`
	At      time.Time        `json:"at"`
}

func (h *daemonHost) saveLogons(owed fencing.OwedLogons) {
	saved := savedLogons{Cluster: h.d.Conf().Name, Nodes: owed.Nodes, At: h.Now()}
	save(h, &h.logonWrites, logonFile, saved, "which nodes it has to switch on")
}

// loadLogons tells the core what an earlier daemon has left undone.
func (h *daemonHost) loadLogons() {
	saved, err := logonFile.Read(h.d.Env.FS)
	if err != nil {
		h.d.Warnf("read %s: %v; a node that was fenced may stay off", logonFile.Path, err)
	}
	if saved.Cluster == h.d.Conf().Name && h.Now().Sub(saved.At) < fencing.LogonLife {
		h.Step(fencing.OwedLogons{Nodes: saved.Nodes})
	}
}
