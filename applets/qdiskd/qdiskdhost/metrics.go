//go:build linux

package qdiskdhost

import (
	"context"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// serveMetrics answers GET /v1/metrics.
func (s *shell) serveMetrics(ctx context.Context) ([]byte, error) {
	return daemon.Ask(ctx, s.d.Loop, func() []byte {
		disk := s.Status(s.d.Conf())
		// LastRead and LastWrite are ages as of the last report from the disk. While the disk hangs, no new report
		// comes, so the age of the report is added.
		age := s.Now().Mono - s.publishedAt
		disk.LastRead += age.Seconds()
		disk.LastWrite += age.Seconds()
		return metrics(disk, s.Setup().Interval).Bytes()
	})
}

// metrics returns the status in the text format of Prometheus. interval is the time between two heartbeats.
func metrics(disk api.DiskStatus, interval time.Duration) *unixhttp.Metrics {
	p := new(unixhttp.Metrics)
	p.Family("haobox_qdisk_voting", "Whether the quorum disk gives this node its votes.").Sample(disk.Vote)
	isMaster := disk.Master == disk.Node
	p.Family("haobox_qdisk_master", "Whether this node is the master of the quorum disk.").Sample(isMaster)
	p.Family("haobox_qdisk_nodes", "Nodes whose heartbeat this node sees on the disk.").Sample(len(disk.Visible))
	p.Family("haobox_qdisk_score", "The score of this node's heuristics.").Sample(disk.Score)
	p.Family("haobox_qdisk_score_needed", "The score that this node needs.").Sample(disk.Needed)
	p.Family("haobox_qdisk_bad_cycles", "Cycles in a row with a disk error.").Sample(disk.BadCycles)
	p.Family("haobox_qdisk_interval_seconds", "The time between heartbeats.").Sample(interval.Seconds())
	p.Family("haobox_qdisk_read_age_seconds", "Time since the last good read.").Sample(disk.LastRead)
	p.Family("haobox_qdisk_write_age_seconds", "Time since the last good write.").Sample(disk.LastWrite)
	p.Family("haobox_qdisk_watchdog_seconds", "The timeout of the armed watchdog; 0 without one.").
		Sample(disk.Watchdog)
	// A heuristic is labelled by its number and not by its command line, which can hold a password: anybody may read
	// this page.
	p.Family("haobox_qdisk_heuristic_up", "Whether a heuristic succeeds; 1 is the first in cluster.conf.")
	for i, h := range disk.Heuristics {
		p.Sample(h.Up, "heuristic", strconv.Itoa(i+1))
	}
	return p
}
