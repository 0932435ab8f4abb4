package client

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/admin/monitor/nodeview"
	"github.com/haobox/haobox/internal/admin/monitor/status"
	"github.com/haobox/haobox/internal/config/sensitive"
)

// These times of Watch are ours.
const (
	// watchLimit is when a node counts as silent.
	watchLimit = nodeview.WatchWait + 5*time.Second
	// watchPause keeps a node that always has news from using up the console.
	watchPause = 50 * time.Millisecond
)

// Watch calls each with the present status and then with every change, until ctx
// ends or the connection fails. It never returns nil. A node that says nothing for
// 15 s has failed.
func (c *Client) Watch(ctx context.Context, each func(*status.Status)) error {
	for known := ""; ; {
		limited, cancel := context.WithTimeout(ctx, watchLimit)
		news, err := nodeview.Watch.Call(limited, c, nodeview.WatchQuery{Known: known})
		cancel()
		if err != nil {
			return shortenError(err)
		}
		if s := news.Status; s != nil {
			if err := c.checkCluster(s.Cluster, len(s.Nodes)); err != nil {
				return c.withAddress(err)
			}
			sensitive.Learn(news.Sensitive)
			known = news.Tag
			each(s)
		}
		if err := c.Clock.Sleep(ctx, watchPause); err != nil {
			return err
		}
	}
}
