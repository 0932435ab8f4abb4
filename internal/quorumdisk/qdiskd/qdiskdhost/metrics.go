//go:build linux

package qdiskdhost

import (
	"net/http"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// serveMetrics answers GET /v1/metrics.
func (s *shell) serveMetrics(w http.ResponseWriter, r *http.Request) {
	var a api.DiskStatus
	var interval, age time.Duration
	err := s.d.Loop.Do(r.Context(), func() {
		a = s.Status(s.d.Conf())
		interval = s.Setup().Interval
		age = s.Now().Mono - s.publishedAt
	})
	if err == nil {
		// While the disk hangs, no new report comes.
		a.LastRead += age.Seconds()
		a.LastWrite += age.Seconds()
		metrics(a, interval).Reply(w)
	}
}

func metrics(a api.DiskStatus, interval time.Duration) *unixhttp.Metrics {
	p := new(unixhttp.Metrics)
	p.Family("haobox_qdisk_voting", "Whether the quorum disk gives this node its votes.").Sample(a.Vote)
	p.Family("haobox_qdisk_master", "Whether this node is the master of the quorum disk.").Sample(a.Master == a.Node)
	p.Family("haobox_qdisk_nodes", "Nodes whose heartbeat this node sees on the disk.").Sample(len(a.Visible))
	p.Family("haobox_qdisk_score", "The score of this node's heuristics.").Sample(a.Score)
	p.Family("haobox_qdisk_score_needed", "The score that this node needs.").Sample(a.Needed)
	p.Family("haobox_qdisk_bad_cycles", "Cycles in a row with a disk error.").Sample(a.BadCycles)
	p.Family("haobox_qdisk_interval_seconds", "The time between heartbeats.").Sample(interval.Seconds())
	p.Family("haobox_qdisk_read_age_seconds", "Time since the last good read.").Sample(a.LastRead)
	p.Family("haobox_qdisk_write_age_seconds", "Time since the last good write.").Sample(a.LastWrite)
	p.Family("haobox_qdisk_watchdog_seconds", "The timeout of the armed watchdog; 0 without one.").Sample(a.Watchdog)
	// By number: anybody may read this page, and a command line can hold a password.
	p.Family("haobox_qdisk_heuristic_up", "Whether a heuristic succeeds; 1 is the first in cluster.conf.")
	for i, h := range a.Heuristics {
		p.Sample(h.Up, "heuristic", strconv.Itoa(i+1))
	}
	return p
}
