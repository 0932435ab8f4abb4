//go:build linux

package engine

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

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
type Links struct {
	cfg   corosync.Config
	stats *redialer[*corosync.CMap]
}

// NewLinks does not connect before the first question.
func NewLinks(cfg corosync.Config) Links {
	return Links{cfg, newRedialer(cfg, func(ctx context.Context, cfg corosync.Config) (*corosync.CMap, error) {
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

// LinkState is what knet knows of a link to another node. It is zero for a link that does not exist.
type LinkState struct {
	Connected bool
	// Pings counts the heartbeats that were sent, and Pongs their answers.
	Pings, Pongs uint64
}

// State returns the state of a link to another node.
func (l Links) State(ctx context.Context, node, link int) (LinkState, error) {
	var values [4]uint64
	err := l.stats.do(ctx, func(c *corosync.CMap) (err error) {
		for i, key := range []string{"connected", "tx_ping_retries", "tx_ping_packets", "rx_pong_packets"} {
			values[i], err = c.Uint(ctx, fmt.Sprintf("stats.knet.node%d.link%d.%s", node, link, key))
			if err != nil && !errors.Is(err, corosync.ErrNotExist) {
				return err
			}
		}
		return nil
	})
	// knet counts each attempt to send one, and needs many while another node has stopped its corosync:
	// findings/knet-counts-a-retried-ping-twice.sh.
	pings := values[2] - min(values[1], values[2])
	return LinkState{Connected: values[0] != 0, Pings: pings, Pongs: values[3]}, err
}

// Addresses returns the addresses of a node, one for each link.
func (l Links) Addresses(ctx context.Context, node int) ([]netip.Addr, error) {
	c, err := corosync.DialCfg(ctx, l.cfg)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Addresses(ctx, uint32(node))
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
