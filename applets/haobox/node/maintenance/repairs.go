// This file has the operations of the node API that repair a problem of one node, such as a daemon that is down.
// docs/reference/problems.md lists the problems.

package maintenance

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/systemd"
)

// unitLimit bounds the start of a daemon, which may wait for quorum and for fencing. Our choice.
const unitLimit = 30 * time.Minute

// These operations must be sent to the node that they name.
var (
	JoinFenceDomain = rpc.Operation[Repair, rpc.None]{
		Name: "node.start-fenced", Permission: access.RunNodes, Limit: time.Minute,
		Summary: "Start fenced on a node, and join the fence domain.",
	}
	RestartDaemons = rpc.Operation[Repair, rpc.None]{
		Name: "node.restart-daemons", Permission: access.RunNodes, Limit: time.Minute,
		Summary: "Begin to restart the daemons of a node. Its services keep running.",
	}
	StartRGManager = rpc.Operation[Repair, rpc.None]{
		Name: "node.start-rgmanager", Permission: access.RunNodes, Limit: unitLimit,
		Summary: "Start rgmanager on a node.",
	}
	RestartFenced = rpc.Operation[Repair, rpc.None]{
		Name: "node.restart-fenced", Permission: access.RunNodes, Limit: unitLimit,
		Summary: "Restart fenced on a node. If it does not come back, the node is fenced.",
	}
	RestartQdiskd = rpc.Operation[Repair, rpc.None]{
		Name: "node.restart-qdiskd", Permission: access.RunNodes, Limit: unitLimit,
		Summary: "Restart qdiskd on a node. The quorum disk does not vote there in the meantime.",
	}
	RestoreFile = rpc.Operation[Repair, rpc.None]{
		Name: "node.restore-file", Permission: access.Configure, Limit: time.Minute,
		Summary: "Replace cluster.conf on a node with the active configuration.",
	}
)

// Repair names the node that has the problem.
type Repair struct {
	Node string `json:"node"`
}

// Target implements rpc.Targeted. It names the node for the audit log.
func (in Repair) Target() string { return in.Node }

// Recipient makes luci, the web console, send the request to that node and not to any member.
func (in Repair) Recipient() string { return in.Node }

// checkLocal refuses a request that is meant for another node.
func (h Handlers) checkLocal(ctx context.Context, name string) error {
	conf, err := h.Node.ConfigWith(ctx, name)
	if err != nil {
		return err
	}
	own, err := localnode.LocalName(ctx, h.Node.Env, conf)
	if err == nil && own != name {
		err = fmt.Errorf("this request has reached %s; send it to %s itself", own, name)
	}
	return err
}

// systemctl runs that command on a node, which must be this one.
func (h Handlers) systemctl(ctx context.Context, node string, args ...string) error {
	if err := h.checkLocal(ctx, node); err != nil {
		return err
	}
	return systemd.Ctl{Runner: h.Node.Env.Runner}.Run(ctx, append([]string{"--no-ask-password"}, args...)...)
}

// JoinFenceDomain starts fenced and has it join the fence domain. It does nothing if fenced has joined already.
func (h Handlers) JoinFenceDomain(ctx context.Context, in Repair) (none rpc.None, err error) {
	if err := h.systemctl(ctx, in.Node, "start", "haobox-fenced.service"); err != nil {
		return none, err
	}
	return none, api.JoinFenceDomain.Call(ctx, h.daemons().WithLimit(JoinFenceDomain.Limit))
}

// RestartDaemons starts the unit that restarts the daemons. It does not wait, because that also restarts this process.
func (h Handlers) RestartDaemons(ctx context.Context, in Repair) (rpc.None, error) {
	return rpc.None{}, h.systemctl(ctx, in.Node, "start", "--no-block", "haobox-restart.service")
}

// Daemon returns the handler of StartRGManager, RestartFenced or RestartQdiskd. It runs "systemctl verb" for the
// daemon of that name, and waits for the result.
func (h Handlers) Daemon(verb, name string) func(context.Context, Repair) (rpc.None, error) {
	return func(ctx context.Context, in Repair) (rpc.None, error) {
		rpc.Progress(ctx, "Waiting for "+name+" to "+verb+".")
		return rpc.None{}, h.systemctl(ctx, in.Node, verb, "haobox-"+name+".service")
	}
}

// RestoreFile replaces cluster.conf with the active configuration once the user has confirmed that. It keeps the old
// file. The lock is not held while the user decides: rpc.Confirm returns the question as an error, and the handler
// runs again with the answer.
func (h Handlers) RestoreFile(ctx context.Context, in Repair) (none rpc.None, err error) {
	if err := h.checkLocal(ctx, in.Node); err != nil {
		return none, err
	}
	release, err := configapply.Lock(ctx, h.Node.Env, config.Path)
	if err != nil {
		return none, err
	}
	defer release()
	running, err := config.Load(h.Node.Env.FS, config.RunningPath)
	if err != nil {
		return none, fmt.Errorf("read the active configuration: %w", err)
	}
	err = rpc.Confirm(ctx, rpc.Question{Text: "Restore cluster.conf on " + in.Node + "?", Plan: []string{
		"The file is replaced with the node's active configuration. The edited file is kept as cluster.conf.old.",
	}})
	if err != nil {
		return none, err
	}
	return none, h.Node.Store(ctx, running.Doc, configapply.StoreOptions{})
}
