package remote

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/admin/logs"
	"github.com/haobox/haobox/internal/console/webapi"
	"github.com/haobox/haobox/platform"
)

// logAge is how far back luci's API has the logs.
const logAge = 24 * time.Hour

// Logs returns the logs.Source behind luci. It has the lines of the cluster's daemons, and asks each node's ricci.
func (c *Cluster) Logs(clock platform.Clock) logs.Source {
	return func(ctx context.Context, nodes []string, q logs.Query) (r logs.Report, err error) {
		age := clock.Now().Sub(q.Since).Truncate(time.Second)
		if age > logAge+time.Minute {
			return r, errors.New("luci has only the lines of the last 24 hours; run this on a node for older ones")
		}
		minutes := min(max(age/time.Minute+1, 1), logAge/time.Minute)
		for _, node := range nodes {
			values := url.Values{"minutes": {strconv.Itoa(int(minutes))}, "words": {q.Words}, "node": {node}}
			got, err := get[webapi.Logs](ctx, c, "/logs?"+values.Encode())
			if err != nil {
				return r, err
			}
			for _, l := range got.Lines {
				r.Lines = append(r.Lines, logs.Line{Time: l.Time, Node: l.Node, Program: l.Program, Text: l.Text})
			}
			for _, n := range got.Notices {
				if slices.Contains([]string{"unknown", "bad"}, n.Level) {
					r.Missing = append(r.Missing, logs.Gap{Node: node, Reason: n.Text})
				} else {
					r.Warnings = append(r.Warnings, n.Text)
				}
			}
		}
		r.Select(q)
		return r, nil
	}
}
