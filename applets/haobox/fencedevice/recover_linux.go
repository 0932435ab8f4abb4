// This file lets "haobox fence set" work on a machine that differs from the one that its fence devices control, such
// as a guest that was moved or cloned. Such a machine stays out of the cluster, so the usual change is not possible.

package fencedevice

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/node/lifecycle"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/util/rpc"
)

// recovery is a change on a machine that differs from its node. No cluster need be running.
type recovery struct {
	*change
	node *configapply.Node
	// old is this machine's cluster.conf, and local the node that it claims to be.
	old   *config.Config
	local string
}

// runAnywhere makes the change in the cluster, or only on this machine if that is what keeps it from starting.
//
// The usual change, runAndProve, is taken unless this machine is known to differ from its node and corosync does not
// answer. The usual change also reports a cluster.conf that cannot be read.
func (c *change) runAnywhere(ctx context.Context) (DeviceResult, error) {
	env := c.Cluster.Env
	old, err := localnode.ReadConfig(env, config.Path, localnode.Running) // Running parses without validating.
	if err != nil {
		return c.runAndProve(ctx)
	}
	local, _ := localnode.LocalName(ctx, env, old) // Without a name there is nothing to compare.
	verdict := machineid.Check(env.FS, old, local)
	if verdict.Err() == nil { // Nothing shows that this machine differs from its node.
		return c.runAndProve(ctx)
	}
	doc := old.Doc.Clone()
	passwords, err := c.edit(doc)
	if err != nil {
		return DeviceResult{}, err
	}
	r := recovery{change: c, node: c.Cluster.Node, old: old, local: local}
	// With --force, an edit that changes nothing says that the devices are still right after a move of the machine.
	confirmsMove := verdict.Moved && c.Options.Force && !confchange.Differs(old.Doc, doc)
	if confirmsMove {
		return r.confirmMove(ctx)
	}
	if _, err := localnode.Status(ctx, env); err == nil { // corosync answers, so the usual change is possible.
		return c.runAndProve(ctx)
	}
	config.Bump(doc)
	return r.editFile(ctx, config.Decode(doc), passwords)
}

// confirmMove takes the person's word that the devices, as they are, still control the machines that have moved.
func (r recovery) confirmMove(ctx context.Context) (DeviceResult, error) {
	out := DeviceResult{Change: api.Change{Version: r.old.Version}}
	if r.Options.Check {
		return out, nil
	}
	result, err := lifecycle.Handlers{Node: r.Cluster}.ConfirmMove(ctx, r.Options.By)
	out.Note = strings.Join(append([]string{result.Text}, result.Notes...), "\n")
	return out, err
}

// editFile makes next this machine's cluster.conf. The other nodes fetch it when this one has started. fresh are
// the new passwords, which next still has in plain text.
func (r recovery) editFile(ctx context.Context, next *config.Config, fresh []password) (DeviceResult, error) {
	if err := r.check(ctx, next); err != nil {
		return DeviceResult{}, err
	}
	out := DeviceResult{Change: api.Change{
		Changed: true, Version: next.Version, Diff: clusterops.Diff(r.old.Doc, next.Doc),
	}}
	if r.Options.Check {
		return out, nil
	}
	r.Secrets = clusterops.MemberSecrets{Node: r.node, MayBeAlone: true}
	// If a later step fails, the new secrets stay, unused. A repetition of the command takes the same ones.
	if err := r.store(ctx, next.Doc, fresh); err != nil {
		return DeviceResult{}, err
	}
	release, err := configapply.Lock(ctx, r.node.Env, config.Path)
	if err != nil {
		return DeviceResult{}, err
	}
	defer release()
	if err := r.node.Store(ctx, next.Doc, configapply.StoreOptions{Replaces: &r.old.Version}); err != nil {
		return DeviceResult{}, err
	}
	verdict := machineid.Check(r.node.Env.FS, next, r.local)
	if verdict.Err() != nil { // The machine still differs from its node.
		rpc.Progress(ctx, "Warning: "+verdict.Err().Error())
	}
	out.Note = fmt.Sprintf(`No cluster is running, so only this node has version %d. Run "haobox cluster start": `+
		"the other nodes then fetch it, and fencing is proven.", next.Version)
	return out, nil
}

// check returns why next must not become this machine's cluster.conf, or nil.
func (r recovery) check(ctx context.Context, next *config.Config) error {
	if !confchange.Differs(r.old.Doc, next.Doc) {
		return fmt.Errorf("that changes nothing, and %w", machineid.Check(r.node.Env.FS, next, r.local).Err())
	}
	for _, sign := range r.node.SignsOfLife(ctx, r.old) {
		if sign.Quorate {
			return errors.New(sign.Text + ", and has quorum: make the change there, and this node fetches it")
		}
	}
	// This machine may be a clone of a node. If the edit corrected only its own guest name, it would start, miss the
	// other nodes, and fence the guests of the original cluster. So the edit must name all nodes of the device.
	named := func(node string) bool {
		return slices.ContainsFunc(r.spec.Nodes, func(u Use) bool { return u.Node == node })
	}
	if !named(r.local) {
		return nil
	}
	for _, n := range next.Nodes {
		uses := slices.ContainsFunc(n.Devices(), func(d config.Device) bool { return d.Name == r.spec.Name })
		if uses && !named(n.Name) {
			return fmt.Errorf("this machine may be a cloned guest, which would still fence the original of %s: "+
				"also use --node %[1]s=GUEST, even if that guest stays the same", n.Name)
		}
	}
	return nil
}
