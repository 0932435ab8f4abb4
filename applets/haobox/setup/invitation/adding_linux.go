// This file adds the entry of a new node to cluster.conf, and withdraws it if the node does not come. It runs on the
// inviting node, as a long operation. The "guest" is the machine that joins. The leader is the process that runs the
// operation; if that is lost, a later leader on any member only withdraws the entry.

package invitation

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/haobox/quorum/qdisk"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// errStays follows the name of a node whose entry could not be withdrawn.
var errStays = errors.New("stays in cluster.conf")

// addition is the recorded state of the join of a new node.
type addition struct {
	// Added has the name and the address of the node, from the moment at which cluster.conf may have them.
	Added *setup.Entry `json:"added,omitempty"`
	// Votes is set only for a cluster of two nodes that did without two_node. setup.Withdraw restores them, because
	// the removal of the third node would otherwise turn two_node on.
	Votes *edit.Votes `json:"votes,omitempty"`
	// CA is what was appended to [config.FenceCAFile] for the node.
	CA []byte `json:"ca,omitempty"`
	// By and Force are those of the invitation.
	By    string `json:"by"`
	Force bool   `json:"force,omitempty"`

	run *longop.Run
	// Only the first leader has these steps, because they need the guest. For a later one they are nil: longop skips a
	// nil Do, and goes straight to the undo after the loss of a leader.
	add, arrive func(context.Context) error
}

// Adding is the inviting node's part in the join of a new node. If that loses its leader, the entry is withdrawn.
var Adding = longop.Kind[addition]{
	Policy: longop.Policy{
		Name: "join", Permission: access.Administer, OnLoss: longop.Fail, Repeatable: true, Offline: true,
	},
	Plan: func(run *longop.Run, a *addition) longop.Plan {
		a.run = run
		return longop.Plan{Steps: []longop.Step{
			{Name: "the start of the new node", Do: a.add, Check: a.settle, Undo: a.withdraw},
		}}
	},
}

// add brings an entry into force, and withdraws it unless arrive succeeds, which waits for the new node to join. ctx
// is that of the guest's call, so the test of the fencing ends if the guest hangs up. The step has its own context,
// which outlasts the call.
func (v *visit) add(ctx context.Context, e setup.Entry, arrive func(context.Context) error) error {
	if !v.guest.New {
		return fmt.Errorf("the token is for node %s with its existing settings in cluster.conf", v.guest.Node)
	}
	name := trust.Clean(e.Name)
	_, err := Adding.Start(ctx, v.Local, "the join of "+name, func(_ context.Context, a *addition) error {
		a.By, a.Force, a.arrive = v.guest.By, v.guest.Force, arrive
		a.add = func(step context.Context) error { return v.addEntry(ctx, step, e, a) }
		return nil
	})
	return err
}

// addEntry is the step that changes cluster.conf. call and step are the two contexts that add describes. It saves what
// it is about to add before the change takes effect, so that a later leader can withdraw it.
func (v *visit) addEntry(call, step context.Context, e setup.Entry, a *addition) error {
	return a.change(step, "haobox join "+trust.Clean(e.Name), func(doc *xmldoc.Document) error {
		// The edit may run more than once, so it first resets what an earlier run has noted.
		a.Added, a.Votes = nil, setup.OwnVotes(config.Decode(doc))
		if err := v.addTo(call, doc, e, a); err != nil {
			return err
		}
		a.Added = &setup.Entry{Name: e.Name, Address: e.Address}
		return a.run.Save(step)
	})
}

// addTo puts an entry into a document, tries its fencing, and stores its passwords and certificates.
func (v *visit) addTo(ctx context.Context, doc *xmldoc.Document, e setup.Entry, a *addition) error {
	passwords, err := setup.AddNode(doc, e, v.inviter)
	if err != nil {
		return err
	}
	f, err := setup.ReadFiles(v.Env.FS, config.Decode(doc))
	if err != nil {
		return err
	}
	f.Keep(passwords)
	newCA, err := f.AddCA(e)
	if err != nil {
		return fmt.Errorf("read the certificates of %s: %w", trust.Clean(e.Name), err)
	}
	// The test uses f, so nothing has to be stored before it has passed.
	if err := setup.Try(ctx, v.Env, f, e.Name); err != nil {
		return err
	}
	for name, value := range passwords {
		if _, _, err := daemon.ChangeSecret(ctx, v.Node, secrets.Change{Name: name, Value: value}); err != nil {
			return err
		}
	}
	if newCA == nil {
		return nil
	}
	a.CA = newCA
	return daemon.DistributeSecret(ctx, v.Node,
		secrets.Change{Name: config.FenceCAFile, Value: string(f.Certificates[config.FenceCAFile]), By: a.By})
}

// settle waits for the node, and then gives the watchdogs the timeout for the new number of nodes. The node has joined
// even if that fails, and status names each qdiskd that still needs a restart.
func (a *addition) settle(ctx context.Context) error {
	if a.arrive == nil { // This is a later leader.
		return nil
	}
	if err := a.arrive(ctx); err != nil {
		return err
	}
	err := qdisk.Handlers{Node: a.run.Node}.RestartOutdated(ctx)
	if err != nil {
		a.run.Sayf(`warning: %v; see "haobox status"`, err)
	}
	return nil
}

// withdraw takes the entry out again. A later leader first gives the node time, because it may be starting.
func (a *addition) withdraw(ctx context.Context) error {
	if a.Added == nil {
		a.distrust(ctx)
		return nil
	}
	laterLeader := a.arrive == nil
	if laterLeader && awaitMember(ctx, a.run.Node.Env, a.Added.Name) == nil {
		return nil // The node has joined after all, so its entry stays.
	}
	name := a.Added.Name
	err := a.change(ctx, "haobox join: "+name+" did not join", func(doc *xmldoc.Document) error {
		return setup.Withdraw(doc, *a.Added, a.Votes)
	})
	if err != nil {
		return fmt.Errorf(`%s %w: %w; join again, or run "haobox node remove %[1]s"`, name, errStays, err)
	}
	a.distrust(ctx)
	return nil
}

// distrust removes the certificates that were added for a node that has not come.
func (a *addition) distrust(ctx context.Context) {
	has, _ := secrets.ReadFile(a.run.Node.Env.FS, config.FenceCAFile) // Without it, nothing is trusted.
	if len(a.CA) == 0 || !bytes.Contains(has, a.CA) {
		return
	}
	rest := bytes.Replace(has, a.CA, nil, 1)
	err := daemon.DistributeSecret(context.WithoutCancel(ctx), a.run.Node.Node,
		secrets.Change{Name: config.FenceCAFile, Value: string(rest), Remove: len(rest) == 0, By: a.By, Force: true})
	if err != nil {
		a.run.Sayf("warning: %s may still have the certificates of the new node: %v", config.FenceCAFile, err)
	}
}

// change edits cluster.conf with amend, and activates the result on all members.
func (a *addition) change(ctx context.Context, reason string, amend func(*xmldoc.Document) error) error {
	// An activation that is cut off would leave the members with different files.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeLimit)
	defer cancel()
	_, err := clusterops.Change(ctx, a.run.Node, api.ApplyOptions{By: a.By, Reason: reason, Force: a.Force}, amend)
	return err
}
