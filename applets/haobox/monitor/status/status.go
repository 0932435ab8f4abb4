// Package status collects the current state of a cluster and its recent history. It asks the daemons of this node,
// picks the best of the statuses of several nodes, and makes the timeline that luci shows.
package status

import (
	"cmp"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform"
)

// Status is the cluster as one node sees it.
type Status struct {
	// Page is what "haobox status" shows there. It lists no nodes unless Member.
	statuspage.Page
	// Node is the node that answered, or "" if it is not in its cluster.conf.
	Node string `json:"node"`
	// Release is the version of its haobox, or "" if that is unknown.
	Release string `json:"release"`
	// Booted is when its machine started, or zero if that is unknown.
	Booted time.Time `json:"booted"`
	// Member reports whether its cluster engine answers.
	Member bool `json:"member"`
	// Ring grows with each change of the membership.
	Ring uint64 `json:"ring"`
	// Votes is how many votes are present.
	Votes int `json:"votes"`
	// Expected is how many votes the whole cluster has.
	Expected int `json:"expected"`
	// Quorum is how many votes are needed.
	Quorum int `json:"quorum"`
	// ConfigVersion is the version of its cluster.conf, or 0 if it has none.
	ConfigVersion int `json:"config_version"`
	// ConfigSum identifies the content of that file, and is "" without one.
	ConfigSum string `json:"config_sum"`
	// RunningVersion is the version that its daemons use, or 0 if they do not run.
	RunningVersion int `json:"running_version"`
	// Standby lists the nodes that get no services.
	Standby []string `json:"standby,omitempty"`
	// Disk is nil unless a quorum disk is registered.
	Disk *Disk `json:"disk,omitempty"`
	// Events changes whenever the timeline may have news.
	Events uint64 `json:"events"`
}

// Disk is the quorum disk. Online means that it votes for the node that answered.
type Disk struct {
	Name   string `json:"name"`
	Online bool   `json:"online"`
}

// Best picks the status to believe, or nil if all are nil. A node that froze still
// looks healthy in its last status, so the newest ring wins among quorate ones.
// Among equals, the node that booted first has seen the most.
func Best(all []*Status) (best *Status) {
	for _, s := range all {
		if s == nil {
			continue
		}
		if best == nil || compareCredibility(s, best) > 0 {
			best = s
		}
	}
	return best
}

// compareCredibility is positive if a deserves more belief than b.
func compareCredibility(a, b *Status) int {
	return cmp.Or(
		compareBool(a.Quorate, b.Quorate),
		compareBool(a.Member, b.Member),
		cmp.Compare(a.Ring, b.Ring),
		compareBool(a.Complete, b.Complete), // rgmanager has said which nodes and services there are.
		cmp.Compare(a.ConfigVersion, b.ConfigVersion),
		b.Booted.Compare(a.Booted),
	)
}

// compareBool compares as cmp.Compare does, with true above false.
func compareBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

// Votes returns how many votes are present, with those of a quorum disk. st may be nil.
func Votes(conf *config.Config, st *api.Status) (votes int) {
	for _, n := range cmp.Or(st, new(api.Status)).Nodes {
		if n.Online && n.QDisk { // The status lists the quorum disk among the nodes.
			votes += conf.DeviceVotes()
		} else if configured := conf.Node(n.Name); n.Online && configured != nil {
			votes += configured.Votes
		}
	}
	return votes
}

// Short returns the name of a service without "service:".
func Short(service string) string { return strings.TrimPrefix(service, "service:") }

// Conf returns this node's cluster.conf, or nil if it has none that can be read. It does not validate the file.
func Conf(env platform.Env) *config.Config {
	conf, _ := config.Load(env.FS, config.File(env.Getenv))
	return conf
}
