//go:build linux

package engine

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/corosync"
)

// Running returns the settings that the corosync of this node runs with, from its key-value store (cmap).
func Running(ctx context.Context, cfg corosync.Config) (corosyncconf.Running, error) {
	c, err := corosync.DialCMap(ctx, cfg)
	if err != nil {
		return nil, translate(err)
	}
	defer c.Close()
	running, err := readRunning(ctx, c)
	return running, translate(err)
}

func readRunning(ctx context.Context, c *corosync.CMap) (corosyncconf.Running, error) {
	out := corosyncconf.Running{}
	for _, prefix := range corosyncconf.RunningKeys {
		keys, err := c.Keys(ctx, prefix)
		if err != nil {
			return nil, err
		}
		for _, key := range keys {
			if out[key], err = optional(ctx, c, key); err != nil {
				return nil, err
			}
		}
	}
	return out, nil
}

// ConfigCache keeps the results of Identity and Running until corosync reports a change, or the connection ends.
// Only Close is safe for concurrent use.
type ConfigCache struct {
	cmap *redialer[*corosync.CMap]
	// readOn is the connection that has given id and running. It is nil if they must be read again.
	readOn  *corosync.CMap
	id      corosyncconf.Identity
	running corosyncconf.Running
}

// NewConfigCache does not connect before the first question.
func NewConfigCache(cfg corosync.Config) *ConfigCache {
	return &ConfigCache{cmap: newRedialer(cfg, dialTracking)}
}

// dialTracking returns a connection on which corosync reports each change of the keys that a ConfigCache holds. That
// includes runtime.members, because the identity says which nodes are members.
func dialTracking(ctx context.Context, cfg corosync.Config) (*corosync.CMap, error) {
	c, err := corosync.DialCMap(ctx, cfg)
	if err != nil {
		return nil, err
	}
	for _, prefix := range append([]string{"runtime.members."}, corosyncconf.RunningKeys...) {
		err := c.Track(ctx, prefix)
		if err != nil {
			c.Close()
			return nil, err
		}
	}
	return c, nil
}

// Read returns what corosync runs with. The caller must not change the results, nor use them after an error.
func (c *ConfigCache) Read(ctx context.Context) (corosyncconf.Identity, corosyncconf.Running, error) {
	err := c.cmap.do(ctx, func(m *corosync.CMap) (err error) {
		// Changed also clears the changes that have arrived, so it must be called each time, and before the keys are
		// read. A new connection has missed all changes since the old one ended.
		current := !m.Changed() && m == c.readOn
		if current {
			return nil
		}
		c.readOn = nil
		c.id, err = steadyIdentity(ctx, m)
		if err != nil {
			return err
		}
		c.running, err = readRunning(ctx, m)
		if err == nil {
			c.readOn = m
		}
		return err
	})
	return c.id, c.running, err
}

// Close ends the connection.
func (c *ConfigCache) Close() { c.cmap.close() }

// Links asks for the state of corosync's links, on connections that it keeps.
type Links struct {
	ctl   *redialer[*corosync.Cfg]
	stats *redialer[*corosync.CMap]
}

// NewLinks does not connect before the first question.
func NewLinks(cfg corosync.Config) Links {
	return Links{newRedialer(cfg, corosync.DialCfg), newRedialer(cfg, dialStatistics)}
}

func dialStatistics(ctx context.Context, cfg corosync.Config) (*corosync.CMap, error) {
	c, err := corosync.DialCMap(ctx, cfg)
	if err != nil {
		return nil, err
	}
	if err := c.Statistics(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// LinkState is what knet knows of a link to another node. It is zero for a link that does not exist.
type LinkState struct {
	Connected bool
	// Pings counts the heartbeats that were sent, and Pongs their answers.
	Pings, Pongs uint64
}

// State returns the state of a link to another node.
func (l Links) State(ctx context.Context, node, link int) (LinkState, error) {
	values := map[string]uint64{}
	err := l.stats.do(ctx, func(c *corosync.CMap) (err error) {
		for _, key := range []string{"connected", "tx_ping_retries", "tx_ping_packets", "rx_pong_packets"} {
			values[key], err = c.Uint(ctx, fmt.Sprintf("stats.knet.node%d.link%d.%s", node, link, key))
			if err != nil && !errors.Is(err, corosync.ErrNotExist) {
				return err
			}
		}
		return nil
	})
	// knet counts each retry of a ping as another packet, and retries often while the other node has stopped its
	// corosync. So the retries are subtracted. tools/findings/knet-counts-a-retried-ping-twice.sh shows this.
	attempts, retries := values["tx_ping_packets"], values["tx_ping_retries"]
	pings := attempts - min(retries, attempts)
	return LinkState{Connected: values["connected"] != 0, Pings: pings, Pongs: values["rx_pong_packets"]}, err
}

// Addresses returns the addresses of a node, one for each link.
func (l Links) Addresses(ctx context.Context, node int) (all []netip.Addr, err error) {
	err = l.ctl.do(ctx, func(c *corosync.Cfg) error {
		all, err = c.Addresses(ctx, uint32(node))
		return err
	})
	return all, err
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

// Close ends the connections.
func (l Links) Close() {
	l.stats.close()
	l.ctl.close()
}
