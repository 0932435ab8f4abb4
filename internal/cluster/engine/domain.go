//go:build linux

// This file keeps the list of the fence domain's nodes in corosync's memory (cmap). A fenced that is restarted finds
// it there, and so still knows which nodes it may have to fence. It also has the query for corosync's links.

package engine

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/corosync"
)

// domainKey holds the nodes of the fence domain for the next fenced of this node. It
// vanishes when corosync ends, so only a restart of fenced alone finds it.
const domainKey = "haobox.domain"

// SaveDomain writes down who is in the fence domain or failed in it.
func SaveDomain(ctx context.Context, cfg corosync.Config, ids []cluster.NodeID) error {
	c, err := corosync.DialCMap(ctx, cfg)
	if err != nil {
		return translate(err)
	}
	defer c.Close()
	text, err := json.Marshal(ids)
	if err != nil {
		return err
	}
	return translate(c.Set(ctx, domainKey, corosync.Text(string(text))))
}

// LoadDomain returns what SaveDomain wrote, or nil if it has not been called since corosync started.
func LoadDomain(ctx context.Context, cfg corosync.Config) (ids []cluster.NodeID, err error) {
	c, err := corosync.DialCMap(ctx, cfg)
	if err != nil {
		return nil, translate(err)
	}
	defer c.Close()
	text, err := c.String(ctx, domainKey)
	if errors.Is(err, corosync.ErrNotExist) {
		return nil, nil
	} else if err != nil {
		return nil, translate(err)
	}
	err = json.Unmarshal([]byte(text), &ids)
	return ids, err
}

// InDomain reports whether what SaveDomain wrote has this node.
func InDomain(ctx context.Context, cfg corosync.Config) (bool, error) {
	ids, err := LoadDomain(ctx, cfg)
	if len(ids) == 0 {
		return false, err
	}
	c, err := corosync.DialCfg(ctx, cfg)
	if err != nil {
		return false, translate(err)
	}
	defer c.Close()
	self, err := c.LocalNode(ctx)
	return slices.Contains(ids, cluster.NodeID(self)), translate(err)
}

// Linked returns the nodes that corosync of this node reaches on a link, sorted.
// Such a node need not be a member: its corosync may have another byte order, and
// then the two never form a cluster.
func Linked(ctx context.Context, cfg corosync.Config) ([]cluster.NodeID, error) {
	links, err := ConnectedLinks(ctx, cfg)
	return slices.Sorted(maps.Keys(links)), err
}

// ConnectedLinks returns the numbers of the links on which corosync of this node reaches each node. It leaves out a
// node that is reached on none.
func ConnectedLinks(ctx context.Context, cfg corosync.Config) (map[cluster.NodeID][]int, error) {
	c, err := dialStatistics(ctx, cfg)
	if err != nil {
		return nil, translate(err)
	}
	defer c.Close()
	keys, err := c.Keys(ctx, "stats.knet.node")
	if err != nil {
		return nil, translate(err)
	}
	links := map[cluster.NodeID][]int{}
	for _, k := range keys {
		var node cluster.NodeID
		var link int
		if !strings.HasSuffix(k, ".connected") {
			continue
		}
		if _, err := fmt.Sscanf(k, "stats.knet.node%d.link%d.", &node, &link); err != nil {
			continue
		}
		if up, err := c.Uint(ctx, k); err == nil && up == 1 {
			links[node] = append(links[node], link)
		}
	}
	return links, nil
}
