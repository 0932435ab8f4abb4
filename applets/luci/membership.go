// This file adds and removes nodes, with the edits and the checks of "haobox join" and "haobox node remove". In a
// running cluster, a member removes the node. In a stopped one, luci edits cluster.conf itself. To wipe a removed node
// is to delete the cluster's configuration and secrets there. The other nodes then revoke their trust in it.

package luci

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/node/lifecycle"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// addNodesPage serves the form Add Nodes. "Particulars" are the settings that differ from node to node, such as the
// guest name. enroll adds the rows for the nodes, checks their certificates and passwords, and then calls the
// function.
func (r memberPages) addNodesPage() error {
	head := &section{} // enroll fills in the first section.
	options, particulars := setupSection(setup{}), r.particularsSection(setup{})
	p := &page{Title: "Add Nodes", Tab: "nodes",
		Lead: "This takes effect immediately. A new node is fenced in the same way as the others, " +
			"which is tested first.",
		Form: &form{Sections: []*section{head, options, particulars}, Button: "Add Nodes", Back: r.scope.url("nodes")}}
	oneEmptyRow := make([]Node, 1)
	return r.enroll(p, oneEmptyRow, func(all []*candidate) (string, error) {
		o, err := r.withParticulars(setup{}.with(options), particulars)
		if err != nil {
			return "", err
		}
		const noCluster = ""
		if err := belongTo(noCluster, all); err != nil {
			return "", err
		}
		hasParticulars := o.Guest != "" || len(o.AltNames) > 0 || len(o.FenceOptions) > 0
		if len(all) > 1 && hasParticulars {
			return "", errors.New("a guest name, addresses on further links and fence options " +
				"are for one node; add one at a time")
		}
		for _, n := range all {
			// luci stores nodes by name, so the new machine would replace the address of the real member.
			if r.scope.state.member(n.Name) {
				return "", fmt.Errorf("the cluster already has a member named %s", n.Name)
			}
		}
		if err := r.scope.c.store(func(rec *record) { rec.connect(all) }); err != nil {
			return "", err
		}
		return r.scope.url("nodes"), r.enrollment.setUp(r.scope.c, all, o)
	})
}

// submitNodes applies a changed list of nodes.
func (r memberPages) submitNodes(b basis, doc *xmldoc.Document) error {
	force, err := r.changes.forced()
	if err != nil {
		return err
	}
	if err := r.record(diffLines(b.doc, doc)...); err != nil {
		return err
	}
	return r.changes.submitAndNotify(submission{basis: b, next: doc, wait: longWait,
		options: api.ApplyOptions{Force: force, Reason: "luci: " + r.action}})
}

// deleteNodes removes the selected nodes. To remove all nodes is to destroy the cluster.
func (r memberPages) deleteNodes() error {
	names, err := r.scope.selectedNodes()
	switch {
	case err != nil:
		return err
	case len(names) == len(r.scope.state.conf.Nodes):
		err = r.checkStopped(names)
		if err != nil {
			return err
		}
		return r.deleteCluster(names)
	case r.scope.state.status.Member: // The cluster is running.
		return r.removeNodes(names)
	}
	return r.removeStopped(names)
}

// checkStopped refuses nodes that are not known to be out of the cluster.
func (r memberPages) checkStopped(names []string) error {
	for _, name := range names {
		if state := r.scope.state.nodeState(name); r.scope.state.member(name) || state.Level == unknown {
			return fmt.Errorf("node %s must be stopped before it is removed, but its status is %q; "+
				"choose Stop first", name, state.Text)
		}
	}
	return nil
}

// confirmRemoval asks before nodes are deleted. plan says in sentences what will happen.
func (r memberPages) confirmRemoval(names, plan []string) error {
	c := &card{Title: "What Will Happen"}
	for _, text := range plan {
		c.Notices = append(c.Notices, notice{busy, r.scope.redact(text)})
	}
	p := &page{Title: "Remove " + list(names) + "?", Tab: "nodes", Cards: []*card{c},
		Form: &form{Button: "Remove", Back: r.scope.url("nodes")}}
	return r.confirm(p, noWord)
}

// removeNodes has a member of the running cluster do "haobox node remove" for one node after the other.
func (r memberPages) removeNodes(names []string) error {
	force, err := r.changes.forced()
	if err != nil {
		return err
	}
	c, peers := r.scope.c, r.scope.state.peers
	i := slices.IndexFunc(peers, func(p *peer) bool {
		return p.runsCluster() && !slices.Contains(names, p.Name)
	})
	if i < 0 {
		return errors.New("none of the remaining members answers; start one, or stop the cluster on all nodes")
	}
	var inputs []lifecycle.RemovalRequest
	for _, name := range names {
		inputs = append(inputs, lifecycle.RemovalRequest{
			Node: name, Force: force, Reason: "luci: Remove node " + name,
		})
	}
	by := peers[i] // This member carries out the removals.
	finish := func(out lifecycle.Retirement) {
		if slices.Contains(names, out.Node) {
			r.finishRemoval(out.Node, by, out)
		}
	}
	// press runs the removals in a goroutine, which calls ended after each. It then calls finish for each success.
	// A removal may take the node out of the cluster, but leave steps undone. press treats that as a failure and does
	// not call finish, so the result is kept here. One slot is enough, because press stops at the first failure.
	incomplete := make(chan lifecycle.Retirement, 1)
	err = press(r.scope, lifecycle.RemoveNode, order[lifecycle.Retirement]{
		title: "Remove nodes " + strings.Join(names, ", ") + withForce(force), doing: "removing", button: "Remove",
		tab: "nodes", on: by, lasting: true, done: finish,
		explain: func(p *page) { p.Form.Sections = []*section{{Fields: r.dialogs.forceField()}} },
		ended: func(out lifecycle.Retirement, err error) {
			c.reload(by.Name)
			if errors.Is(err, lifecycle.ErrIncomplete) {
				incomplete <- out
			}
			removed := err == nil || out.Left != nil // With steps left to do, the node is still out of the cluster.
			if removed && slices.Contains(names, out.Node) {
				c.s.warn("forget a node", c.store(func(rec *record) { rec.forget([]string{out.Node}) }))
			}
		},
	}, inputs...)
	if err != nil && len(incomplete) > 0 {
		finish(<-incomplete)
		return r.redirect(r.scope.url("nodes"))
	}
	return err
}

// finishRemoval completes a removal with dismissMachine, and tells the user the result. Steps that are left undone go
// into r.failure.
func (r memberPages) finishRemoval(name string, by *peer, removal lifecycle.Retirement) {
	r.notify(good, "Node %s is removed.", name)
	for _, note := range removal.Notes {
		r.notify(busy, "%s", r.scope.redact(sentence(errors.New(note))))
	}
	if p := r.scope.state.peer(name); p != nil {
		r.dismissMachine(p, by, len(removal.Wiped) > 0)
	}
	// dismissMachine sets r.failure if a node may still trust the removed one.
	if r.failure == nil && len(removal.Left) == 0 {
		r.notify(good, "All members have revoked their trust in %s.", name)
	}
	for _, text := range removal.Done {
		r.notify(good, "%s", r.scope.redact(sentence(errors.New(text))))
	}
	for _, text := range removal.Left {
		r.failure = errors.New(r.scope.redact(text))
		r.notify(bad, `Left to do on %s, with "haobox node remove %s": %s.`, by.Name, name, r.failure)
	}
	if len(removal.Passwords) > 0 {
		r.notify(busy, "Change the passwords that %s has known: %s.", name, strings.Join(removal.Passwords, "; "))
	}
}

// dismissMachine completes the removal of node p, which the member by has carried out. If the members could not wipe
// p, luci does so, because it reaches ricci even where the cluster is stopped. It then has the members revoke those
// certificates of p that they still trust. If that fails, even in part, it tells the user and sets r.failure.
func (r memberPages) dismissMachine(p, by *peer, wiped bool) {
	ids := []string{p.Fingerprint}
	if !wiped && p.reachable() == nil {
		r.notify(idle, "luci can still reach %s, and wipes it directly.", p.Name)
		ids = r.enrollment.wipe(p.Name)
	}
	// If this question fails, stillTrusted is empty. Nothing is revoked then, and the error is reported below.
	stillTrusted, err := ask(r, by, (*client.Client).Trusts)
	ids = slices.DeleteFunc(ids, func(id string) bool {
		return !slices.ContainsFunc(stillTrusted, func(t trust.Trust) bool { return t.ID == id })
	})
	if len(ids) > 0 {
		err = r.enrollment.revoke([]string{by.Name}, ids, nil)
	}
	if err != nil {
		r.failure = err
		r.notify(bad, "The other nodes may still trust %s; see Config, Trust. %s", p.Name, sentence(err))
	}
}

// removeStopped deletes nodes from a stopped cluster, where "haobox node remove" cannot work. It makes the same edit.
func (r memberPages) removeStopped(names []string) error {
	if err := r.checkStopped(names); err != nil {
		return err
	}
	b, err := r.scope.c.basis(r.Context())
	if err != nil {
		return err
	}
	doc := b.doc.Clone()
	for _, name := range names {
		if err := edit.RemoveNode(doc, name); err != nil {
			return fmt.Errorf("cannot remove %s: %w", name, err)
		}
	}
	if !r.confirmed(noWord) {
		return r.confirmRemoval(names, []string{
			"The nodes are removed from cluster.conf, with their fence entries and their places in failover domains.",
			"They lose their copies of the cluster's secrets and all trust.",
			"The cluster changes its key by itself when all its other nodes are running again."})
	}
	r.action = "Remove nodes " + strings.Join(names, ", ")
	if err := r.submitNodes(b, doc); err != nil {
		return err
	}
	if err := r.enrollment.purge(names); err != nil {
		return err
	}
	return r.redirect(r.scope.url("nodes"))
}

func (r memberPages) deleteCluster(names []string) error {
	if !r.may(access.RemoveCluster) {
		return errForbidden
	}
	if !r.confirmed(r.scope.c.name) {
		return r.confirm(
			&page{Title: "Destroy the whole cluster?", Tab: "nodes", Form: &form{Button: "Destroy",
				Back:  r.scope.url("nodes"),
				Intro: "All nodes lose their cluster.conf and its history. This cannot be undone."}},
			r.scope.c.name)
	}
	r.action = "Destroy the cluster"
	if err := r.record("its nodes are " + strings.Join(names, ", ")); err != nil {
		return err
	}
	if err := r.enrollment.purge(names); err != nil {
		return err
	}
	return r.unregisterCluster("/")
}

// purge ends all trust in nodes, and removes them from luci.
func (r nodeEnrollment) purge(names []string) error {
	r.revokeDeletedNodes(names)
	return r.scope.c.store(func(rec *record) { rec.forget(names) })
}
