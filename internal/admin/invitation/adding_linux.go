// This file adds the entry of a new node to cluster.conf, and withdraws it if the node does not come.

package invitation

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/qdisk"
	"github.com/haobox/haobox/internal/admin/runner"
	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/config/secrets"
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
	// Votes are what setup.Withdraw needs.
	Votes *edit.Votes `json:"votes,omitempty"`
	// By and Force are those of the invitation.
	By    string `json:"by"`
	Force bool   `json:"force,omitempty"`

	run *runner.Run
	// Only the first leader has these steps, because they need the guest.
	add, arrive func(context.Context) error
}

// Adding is the inviting node's part in the join of a new node. If that loses its leader, the entry is withdrawn.
var Adding = runner.Kind[addition]{
	Policy: runner.Policy{
		Name: "join", Permission: access.Administer, OnLoss: runner.Fail, Repeatable: true, Offline: true,
	},
	Plan: func(run *runner.Run, a *addition) runner.Plan {
		a.run = run
		return runner.Plan{Steps: []runner.Step{
			{Name: "the start of the new node", Do: a.add, Check: a.settle, Undo: a.withdraw},
		}}
	},
}

// add brings an entry into force, and withdraws it unless arrive succeeds.
func (v *visit) add(ctx context.Context, e setup.Entry, arrive func(context.Context) error) error {
	if !v.guest.New {
		return fmt.Errorf("the token is for node %s with its existing settings in cluster.conf", v.guest.Node)
	}
	name := trust.Clean(e.Name)
	_, err := Adding.Start(ctx, v.Local, "the join of "+name, func(_ context.Context, a *addition) error {
		a.By, a.Force, a.arrive = v.guest.By, v.guest.Force, arrive
		a.add = func(step context.Context) error {
			return a.change(step, "haobox join "+name, func(doc *xmldoc.Document) error {
				a.Added, a.Votes = nil, setup.OwnVotes(config.Decode(doc))
				if err := v.addTo(ctx, doc, e); err != nil {
					return err
				}
				a.Added = &setup.Entry{Name: e.Name, Address: e.Address}
				return a.run.Save(step)
			})
		}
		return nil
	})
	return err
}

// addTo puts an entry into a document, tries its fencing, and stores its passwords.
func (v *visit) addTo(ctx context.Context, doc *xmldoc.Document, e setup.Entry) error {
	passwords, err := setup.AddNode(doc, e, v.inviter)
	if err != nil {
		return err
	}
	f, err := setup.ReadFiles(v.Env.FS, config.Decode(doc))
	if err != nil {
		return err
	}
	f.Keep(passwords)
	err = setup.Try(ctx, v.Env, f, e.Name)
	for name, value := range passwords {
		if err == nil {
			_, _, err = daemon.ChangeSecret(ctx, v.Node, secrets.Change{Name: name, Value: value})
		}
	}
	return err
}

// settle waits for the node, and then gives the watchdogs the timeout for the new number of nodes. The node has joined
// even if that fails, and status names each qdiskd that still needs a restart.
func (a *addition) settle(ctx context.Context) error {
	if a.arrive == nil {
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
	if a.Added == nil || a.arrive == nil && awaitMember(ctx, a.run.Node.Env, a.Added.Name) == nil {
		return nil
	}
	name := a.Added.Name
	err := a.change(ctx, "haobox join: "+name+" did not join", func(doc *xmldoc.Document) error {
		return setup.Withdraw(doc, *a.Added, a.Votes)
	})
	if err != nil {
		return fmt.Errorf(`%s %w: %w; join again, or run "haobox node remove %[1]s"`, name, errStays, err)
	}
	return nil
}

func (a *addition) change(ctx context.Context, reason string, amend func(*xmldoc.Document) error) error {
	// An activation that is cut off would leave the members with different files.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeLimit)
	defer cancel()
	_, err := operate.Change(ctx, a.run.Node, api.ApplyOptions{By: a.By, Reason: reason, Force: a.Force}, amend)
	return err
}
