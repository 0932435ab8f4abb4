// This file has the work of "haobox fence rekey", which replaces the ssh key for the libvirt hosts.

package fencedevice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/internal/hypervisor/driver"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Rekey replaces the ssh key that all nodes share, on the nodes and on the hosts.
func (h Handlers) Rekey(ctx context.Context, none rpc.None) (rpc.None, error) {
	conf, err := h.Node.ConfigWith(ctx, "")
	if err != nil {
		return none, err
	}
	var agent driver.Agent
	r := driver.KeyReplacement{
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
			r.Devices = append(r.Devices, conf.FenceOptions(d))
		}
	}
	if r.Devices == nil {
		return none, fmt.Errorf(`no fence device uses %s; "haobox fence set" changes a password`, config.FenceKeyFile)
	}
	if err := (keystore.Store{Env: h.Node.Env}).Repair(ctx); err != nil {
		return none, err
	}
	return none, agent.ReplaceKey(ctx, h.Node.Env, r)
}

// shareKey fails unless all nodes have the key. One that is down may have to fence before it meets another.
func (h Handlers) shareKey(ctx context.Context, key []byte) error {
	id := secrets.ID{Kind: secrets.File, Name: config.FenceKeyFile}
	survey, err := h.Node.ChangeRecord(ctx, configapply.RecordChange{
		By: rpc.OriginOf(ctx).User, Command: "haobox fence rekey",
		Commit: func(r *secrets.Record, by secrets.Origin) error {
			r.Set(id, key, by)
			return nil
		},
	})
	if err == nil && survey == nil {
		err = errors.New("the cluster is not running on this node")
	}
	for _, r := range survey {
		if !slices.Equal(r.Out.Record.Get(id).Value, key) || slices.Contains(r.Out.Damaged, id) {
			err = fmt.Errorf("%s does not have the new one", r.Node)
		}
	}
	if err != nil {
		return fmt.Errorf("the hosts still accept the old key, because %w; "+
			"repeat this command on this node when all nodes are members", err)
	}
	return nil
}
