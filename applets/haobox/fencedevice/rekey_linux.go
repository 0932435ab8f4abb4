// This file has the work of "haobox fence rekey", which replaces the ssh key for the libvirt hosts.

package fencedevice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Rekey replaces the ssh key that all nodes share, on the nodes and on the hosts.
func (h Handlers) Rekey(ctx context.Context, none rpc.None) (rpc.None, error) {
	conf, err := h.Node.ConfigWith(ctx, "")
	if err != nil {
		return none, err
	}
	var agent driver.Agent // Only libvirt's agent can replace a key, so all accepted devices have the same one.
	replacement := driver.KeyReplacement{
		Progress: func(line string) { rpc.Progress(ctx, line) },
		Share:    func(key []byte) error { return h.shareKey(ctx, key) },
	}
	namesKey := func(a config.Arg) bool { return strings.Contains(a.Value, config.FenceKeyFile) }
	for _, n := range conf.Nodes {
		for _, d := range n.Devices() {
			if !slices.ContainsFunc(conf.FenceOptions(d), namesKey) {
				continue
			}
			_, agent = hypervisor.Find(conf.Agent(d))
			if agent.ReplaceKey == nil {
				return none, fmt.Errorf(`haobox cannot change the key of the fence device %s: authorize a new key `+
					`on all hosts, and give it to "haobox security secret set %s"`, d.Name, config.FenceKeyFile)
			}
			replacement.Devices = append(replacement.Devices, conf.FenceOptions(d))
		}
	}
	if replacement.Devices == nil {
		return none, fmt.Errorf(`no fence device uses %s; "haobox fence set" changes a password`, config.FenceKeyFile)
	}
	if err := (keystore.Store{Env: h.Node.Env}).Repair(ctx); err != nil {
		return none, err
	}
	return none, agent.ReplaceKey(ctx, h.Node.Env, replacement)
}

// shareKey gives the new key to the nodes, and fails unless all of them have it. A node that is down would come back
// with only the old key, and may have to fence before it can get the new one from another node.
func (h Handlers) shareKey(ctx context.Context, key []byte) error {
	id := secrets.ID{Kind: secrets.File, Name: config.FenceKeyFile}
	survey, err := h.Node.ChangeRecord(ctx, configapply.RecordChange{
		By: rpc.OriginOf(ctx).User, Command: "haobox fence rekey",
		Commit: func(r *secrets.Record, by secrets.Origin) error {
			r.Set(id, key, by)
			return nil
		},
	})
	// The survey says which secrets each node has now. It is nil if this node is not a member.
	if err == nil && survey == nil {
		err = errors.New("the cluster is not running on this node")
	}
	for _, answer := range survey { // A node that has not answered has an empty record, so it fails too.
		if !slices.Equal(answer.Out.Record.Get(id).Value, key) || slices.Contains(answer.Out.Damaged, id) {
			err = fmt.Errorf("%s does not have the new one", answer.Node)
		}
	}
	if err != nil {
		return fmt.Errorf("the hosts still accept the old key, because %w; "+
			"repeat this command on this node when all nodes are members", err)
	}
	return nil
}
