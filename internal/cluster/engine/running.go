//go:build linux

package engine

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform/corosync"
)

// Running returns the values that the corosync of this node runs with.
func Running(ctx context.Context, cfg corosync.Config) (corosyncconf.Running, error) {
	c, err := corosync.DialCMap(ctx, cfg)
	if err != nil {
		return nil, translate(err)
	}
	defer c.Close()
	out := corosyncconf.Running{}
	for _, prefix := range corosyncconf.RunningKeys {
		keys, err := c.Keys(ctx, prefix)
		if err != nil {
			return nil, translate(err)
		}
		for _, key := range keys {
			if out[key], err = optional(ctx, c, key); err != nil {
				return nil, translate(err)
			}
		}
	}
	return out, nil
}

// Links asks for the state of corosync's links, on a connection that it keeps.
type Links struct{ stats *redialer[*corosync.CMap] }

// NewLinks does not connect before the first question.
func NewLinks(cfg corosync.Config) Links {
	return Links{newRedialer(cfg, func(ctx context.Context, cfg corosync.Config) (*corosync.CMap, error) {
		c, err := corosync.DialCMap(ctx, cfg)
		if err != nil {
			return nil, err
		}
		if err := c.Statistics(ctx); err != nil {
			c.Close()
			return nil, err
		}
		return c, nil
	})}
}

// Down returns those of the links on which knet has no contact with another node.
func (l Links) Down(ctx context.Context, node int, links []int) (down []int, err error) {
	err = l.stats.do(ctx, func(c *corosync.CMap) error {
		for _, link := range links {
			up, err := c.Uint(ctx, fmt.Sprintf("stats.knet.node%d.link%d.connected", node, link))
			if err != nil && !errors.Is(err, corosync.ErrNotExist) {
				return err
			}
			if up == 0 {
				down = append(down, link)
			}
		}
		return nil
	})
	return down, err
}

// Heartbeats returns how many of knet's heartbeats another node has answered on a link. It fails if the link does not
// exist, as with a transport other than knet.
func (l Links) Heartbeats(ctx context.Context, node cluster.NodeID, link int) (answered uint64, err error) {
	err = l.stats.do(ctx, func(c *corosync.CMap) error {
		answered, err = c.Uint(ctx, fmt.Sprintf("stats.knet.node%d.link%d.rx_pong_packets", node, link))
		return err
	})
	return answered, err
}

// Close ends the connection.
func (l Links) Close() { l.stats.close() }
