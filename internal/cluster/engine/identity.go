//go:build linux

package engine

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/platform/corosync"
)

// acceptedKey is a key in cmap, the in-memory database of corosync. It exists once a daemon has found that the running
// corosync matches cluster.conf. It is lost when corosync ends, so the next corosync is checked again.
const acceptedKey = "haobox.accepted"

// Accept writes down that the corosync of this node fits cluster.conf.
func Accept(ctx context.Context, cfg corosync.Config) error {
	c, err := corosync.DialCMap(ctx, cfg)
	if err != nil {
		return translate(err)
	}
	defer c.Close()
	return translate(c.Set(ctx, acceptedKey, corosync.Text("yes")))
}

// Identity returns the name of the cluster and the list of nodes that the corosync of this node uses, and whether
// Accept has been called since that corosync started.
func Identity(ctx context.Context, cfg corosync.Config) (id corosyncconf.Identity, accepted bool, err error) {
	c, err := corosync.DialCMap(ctx, cfg)
	if err != nil {
		return id, false, translate(err)
	}
	defer c.Close()
	mark, err := optional(ctx, c, acceptedKey)
	if err != nil {
		return id, false, translate(err)
	}
	id, err = steadyIdentity(ctx, c)
	return id, err == nil && mark != "", translate(err)
}

// steadyIdentity reads the identity until two readings in a row agree. Each key is a request of its own, so a reload
// of corosync during a reading mixes two lists of nodes. After the first reading, it tries statusTries more.
func steadyIdentity(ctx context.Context, c *corosync.CMap) (id corosyncconf.Identity, err error) {
	for i := range statusTries + 1 {
		before := id
		id, err = readIdentity(ctx, c)
		if err != nil {
			return id, err
		}
		if i > 0 && reflect.DeepEqual(id, before) {
			return id, nil
		}
	}
	return id, errors.New("corosync's list of nodes keeps changing")
}

// optional returns the value of a key, or "" if there is none.
func optional(ctx context.Context, c *corosync.CMap, key string) (string, error) {
	value, err := c.String(ctx, key)
	if errors.Is(err, corosync.ErrNotExist) {
		return "", nil
	}
	return value, err
}

// readIdentity reads the keys that cmap_keys(7) describes.
func readIdentity(ctx context.Context, c *corosync.CMap) (id corosyncconf.Identity, err error) {
	const list = "nodelist.node."
	if id.Cluster, err = optional(ctx, c, "totem.cluster_name"); err != nil {
		return id, err
	}
	keys, err := c.Keys(ctx, list)
	if err != nil {
		return id, err
	}
	// Each key has the form nodelist.node.ENTRY.KEY. index has the position in id.Nodes of each ENTRY.
	index := map[string]int{}
	for _, k := range keys {
		entry, key, _ := strings.Cut(strings.TrimPrefix(k, list), ".")
		if _, has := index[entry]; !has {
			index[entry] = len(id.Nodes)
			id.Nodes = append(id.Nodes, corosyncconf.Node{})
		}
		value, err := optional(ctx, c, k) // A reload may have removed the key since it was listed.
		if err != nil {
			return id, err
		}
		id.Nodes[index[entry]].Set(key, value)
	}
	for i, n := range id.Nodes {
		status, err := optional(ctx, c, fmt.Sprintf("runtime.members.%d.status", n.ID))
		if err != nil {
			return id, err
		}
		id.Nodes[i].Member = status == "joined"
	}
	return id, nil
}
