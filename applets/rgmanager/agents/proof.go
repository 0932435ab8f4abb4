// This file asks the cluster manager for the name of this node, and whether another node may still use a resource. The
// agent lvm needs that. It leaves a mark with the owner's name on a volume group, and must not replace the mark of
// another node without a proof that the group is inactive there. An agent that is run by hand or by rg_test asks the
// same questions.

package agents

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

const (
	// OffVariable is set by rgmanager when it starts a service before corosync has noticed
	// that its last owner failed. It holds the name of that node, which is proven off.
	OffVariable = "OCF_RESKEY_RGMANAGER_meta_node_off"
	// OnNodeVariable holds the name of this node if Pacemaker's cluster runs the agent.
	OnNodeVariable = "OCF_RESKEY_CRM_meta_on_node"
	// proofLimit bounds one question to rgmanager. Our choice: another node may have to run
	// two LVM programs for the answer.
	proofLimit = 2*QueryLimit + 10*time.Second
	// proofWait is how long a start repeats that question while the cluster is changing.
	// Our choice: an rgmanager joins within a few seconds.
	proofWait = 10 * time.Second
)

// underPacemaker reports whether Pacemaker's cluster runs the agent.
func (c *Call) underPacemaker() bool { return c.Dialect == OCF && c.Env.Getenv(OnNodeVariable) != "" }

// LocalNodeName returns the name of this node in the cluster. That need not be its host name. The first of these
// sources that knows the name counts:
//  1. Pacemaker's variable.
//  2. rgmanager. If it is there but gives no answer, the result is an error, because it may know another name.
//  3. crm_node, for an OCF agent that is run by hand.
//  4. The node of cluster.conf that has the host name or an address of this machine.
//  5. The host name, also if there is no readable cluster.conf, as under Pacemaker.
func (m Machine) LocalNodeName(ctx context.Context, c *Call) (string, error) {
	if c.underPacemaker() {
		return c.Env.Getenv(OnNodeVariable), nil
	}
	self, err := api.GetSelf.Call(ctx, m.Manager(c.Env))
	switch {
	case err == nil:
		return self.Name, nil
	case errors.Is(err, context.DeadlineExceeded), platform.Unknown(err):
		return "", platform.NoAnswer(fmt.Errorf("ask rgmanager for the name of this node: %w", err))
	}
	if c.Dialect == OCF {
		if out, err := c.Query(ctx, QueryLimit, "crm_node", "-n"); err == nil {
			return strings.TrimSpace(out), nil
		}
	}
	host, err := c.Env.Hostname()
	doc, confErr := ReadCluster(c)
	if err != nil || confErr != nil {
		return host, err
	}
	conf := config.Decode(doc)
	if name := conf.LocalNode(host); name != "" {
		return name, nil
	}
	for _, n := range conf.Nodes {
		if m.IsLocalHost(ctx, c.Env, n.Host()) {
			return n.Name, nil
		}
	}
	return host, nil
}

// ProveInactive returns the proof that the resource is not active on another node, or an error that says why there is
// none. A name that is empty, or not that of a node, never counts as a proof.
func (m Machine) ProveInactive(ctx context.Context, c *Call, node string) (proof string, err error) {
	switch {
	case node == "":
		return "", errNoNode
	case c.underPacemaker():
		return proveInactiveByPacemaker(ctx, c, node)
	case node == c.Env.Getenv(OffVariable):
		return "it is off", nil
	}
	client := m.Manager(c.Env).WithLimit(proofLimit)
	var a api.Answer
	// Await only repeats the question while the cluster is changing. The last answer is in a and err.
	_ = c.Await(ctx, proofWait, func() error {
		a, err = api.ConfirmInactive.Call(ctx, client, api.ConfirmInactiveRequest{Node: node, Resource: c.Instance()})
		inFlux := a.Code == api.ResultAgain || a.Code == api.ResultFencePending
		var refusal *unixhttp.Error
		switch {
		case errors.As(err, &refusal), errors.Is(err, context.DeadlineExceeded):
			return err // rgmanager is starting, or the other node has gone meanwhile
		case err == nil && inFlux:
			return fmt.Errorf("%s has %s: %s", node, c.Instance(), cmp.Or(a.Reason, a.Text))
		}
		return nil // The answer or the error is final.
	})
	switch {
	case err != nil:
		return "", fmt.Errorf("only rgmanager can tell whether that node still uses it: %w", err)
	case a.Code == api.ResultNoNode:
		return "", errNoNode
	case a.Code != api.ResultOK:
		return "", errors.New(cmp.Or(a.Reason, a.Text))
	}
	return a.Reason, nil
}

// errNoNode is the reason for leaving a mark whose name is not that of a node. It could be anything, even the host
// name of a running node.
var errNoNode = errors.New(
	"no cluster node has that name; if no machine uses it, remove that mark as lvm.sh(8) shows")

// proveInactiveByPacemaker is ProveInactive for Pacemaker, which starts a resource only when all lost nodes are
// fenced.
func proveInactiveByPacemaker(ctx context.Context, c *Call, node string) (proof string, err error) {
	known, err := c.Query(ctx, QueryLimit, "crm_node", "-l") // lines of "ID NAME STATE"
	if err != nil {
		return "", err
	}
	if !slices.ContainsFunc(strings.Split(known, "\n"), func(line string) bool {
		f := strings.Fields(line)
		return len(f) > 1 && f[1] == node
	}) {
		return "", errNoNode
	}
	out, err := c.Query(ctx, QueryLimit, "crm_node", "-p")
	switch members := strings.Fields(out); {
	case err != nil:
		return "", err
	case len(members) == 0:
		return "", errors.New("crm_node -p lists no members")
	case !slices.Contains(members, node):
		return "it is not in the cluster", nil
	}
	// The query fails if the attribute is not set. Any failure leaves the node without a proof.
	out, _ = c.Query(ctx, QueryLimit, "attrd_updater", "-n", c.stoppedAttribute(), "-Q", "-N", node)
	if !strings.Contains(out, `host="`+node+`" value="stopped"`) {
		return "", errors.New("it is a member of the cluster")
	}
	return "it has stopped the resource, but could not remove its ownership mark", nil
}

// stoppedAttribute is the node attribute of Pacemaker that SetStoppedAttribute sets.
func (c *Call) stoppedAttribute() string { return "haobox-" + c.Type + "-" + c.Name }

// SetStoppedAttribute tells the other nodes of a Pacemaker cluster that the resource is stopped here, although it may
// still carry this node's mark. rgmanager does not need this, because it can ask the node.
func (c *Call) SetStoppedAttribute(ctx context.Context) {
	if c.underPacemaker() {
		c.Warn(c.ExecChecked(ctx, QueryLimit, "attrd_updater", "-n", c.stoppedAttribute(), "-p", "-U", "stopped"))
	}
}

// ClearStoppedAttribute undoes SetStoppedAttribute.
func (c *Call) ClearStoppedAttribute(ctx context.Context) {
	if c.underPacemaker() {
		c.Warn(c.ExecChecked(ctx, QueryLimit, "attrd_updater", "-n", c.stoppedAttribute(), "-p", "-D"))
	}
}
