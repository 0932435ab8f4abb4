//go:build linux

// This file removes one node, or makes room for another machine in its place.

package retire

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/clustertrust"
	"github.com/haobox/haobox/internal/admin/maintenance"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/config/edit"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/systemd"
)

// leaveLimit bounds the wait until a node that has stopped its daemons has left the cluster. Our choice.
const leaveLimit = 2 * time.Minute

// markerOf names the file that exists from the change of the configuration until the trust in a node has ended.
func markerOf(node string) string { return "/var/lib/haobox/removing-" + url.PathEscape(node) }

// Remove takes a node out of the cluster. A running one hands its services over, leaves and is wiped. All trust in
// it ends, and the cluster gets a new key. After a failure, Remove may be called again.
func (c Cluster) Remove(ctx context.Context, node string, o api.ApplyOptions) (Result, error) {
	r := Result{Wiped: []string{}}
	conf, release, err := c.begin(ctx, "the removal of "+node)
	if err != nil {
		return r, err
	}
	defer release()
	_, unknown := operate.FindNode(conf, node)
	_, noMarker := c.Env.FS.Stat(markerOf(node))
	switch {
	case unknown == nil:
		err = c.takeOut(ctx, conf, node, o, &r)
	case noMarker == nil:
		err = c.Confirm([]string{node + " has left the configuration. All trust in it ends, and the key changes."})
	case c.wasRevoked(conf, node):
		return r, nil
	default:
		err = unknown
	}
	if err != nil {
		return r, err
	}
	err = c.endTrust(ctx, trust.RevocationRequest{Nodes: []string{node}}, &r)
	if err == nil && len(r.Left) == 0 {
		err = c.Env.FS.Remove(markerOf(node))
	}
	return r, err
}

// Replace makes room for another machine under the name of a node. It is Remove without a change of the
// configuration. The new machine needs an invitation afterwards.
func (c Cluster) Replace(ctx context.Context, node string) (Result, error) {
	r := Result{Wiped: []string{}}
	conf, release, err := c.begin(ctx, "the replacement of "+node)
	if err != nil {
		return r, err
	}
	defer release()
	d, err := c.examine(ctx, conf, node)
	if err != nil {
		return r, err
	}
	err = c.Confirm(d.plan(node + " keeps its name, id, fence entry and failover domains for the new machine."))
	if err == nil {
		err = c.depart(ctx, d, &r)
	}
	if err == nil {
		err = c.endTrust(ctx, trust.RevocationRequest{Nodes: []string{node}, Replaced: true}, &r)
	}
	return r, err
}

// begin keeps drills and other removals away until release is called. what names this command to them.
func (c Cluster) begin(ctx context.Context, what string) (conf *config.Config, release func(), err error) {
	conf, err = OwnConfig(c.Env)
	if err != nil {
		return nil, nil, err
	}
	_, err = c.status(ctx)
	if err != nil {
		return nil, nil, err
	}
	release, err = channel.Exclusive(ctx, c.Env, conf, what)
	return conf, release, err
}

func (c Cluster) wasRevoked(conf *config.Config, node string) bool {
	ends, _ := (&truststore.Clients{FS: c.Env.FS}).Revocations(conf.Name) // Without the folder there are none.
	return slices.ContainsFunc(ends, func(e trust.Revocation) bool { return e.Node == node })
}

// takeOut has a node leave, and removes it from the configuration.
func (c Cluster) takeOut(ctx context.Context, conf *config.Config, node string, o api.ApplyOptions, r *Result) error {
	d, err := c.examine(ctx, conf, node)
	if err != nil {
		return err
	}
	notes, err := c.checkWithout(ctx, d)
	if err != nil {
		return err
	}
	err = c.Confirm(d.plan(append([]string{node + " is removed from cluster.conf, with its fence entry and its " +
		"places in failover domains."}, notes...)...))
	if err != nil {
		return err
	}
	if device := lostDevice(conf); device != "" {
		c.progressf("Removing the %s from the configuration.", device)
		_, err = operate.Change(ctx, c.Local, o, removeDevice)
		if err != nil {
			return fmt.Errorf("remove the %s: %w; then repeat this command", device, err)
		}
		r.Changed = true
	}
	err = c.depart(ctx, d, r)
	if err != nil {
		return err
	}
	err = c.Env.FS.MkdirAll("/var/lib/haobox", 0o755)
	if err == nil {
		err = c.Env.FS.WriteFile(markerOf(node), nil, 0o600)
	}
	if err != nil {
		return err
	}
	c.progressf("Removing %s from the configuration.", node)
	_, err = operate.Change(ctx, c.Local, o, func(doc *xmldoc.Document) error { return edit.RemoveNode(doc, node) })
	if err != nil {
		return fmt.Errorf("remove %s from the configuration: %w; then repeat this command", node, err)
	}
	return nil
}

// lostDevice returns "quorum disk" or "quorum device" if the removal of a node leaves only one, which needs none, and
// otherwise "". It goes in a change of its own, in which two_node keeps the quorum.
func lostDevice(conf *config.Config) string {
	switch {
	case len(conf.Nodes) == 2 && conf.Quorumd != nil:
		return "quorum disk"
	case len(conf.Nodes) == 2 && conf.Qdevice != nil:
		return "quorum device"
	}
	return ""
}

func removeDevice(doc *xmldoc.Document) error {
	for _, e := range append(doc.Root.ChildrenNamed("quorumd"), doc.Root.ChildrenNamed("qdevice")...) {
		doc.Root.Remove(e)
	}
	edit.FitVotes(doc)
	return nil
}

// departure is what the checks have found out about a node that is to go.
type departure struct {
	conf *config.Config
	node api.Node
	// engine is the cluster at the time of the checks.
	engine cluster.Status
	// moves says for each service where it goes.
	moves []string
	// absent are the other nodes that are no members.
	absent []string
}

// plan returns the sentences for the question. more says what happens to the configuration.
func (d departure) plan(more ...string) (lines []string) {
	if d.moves != nil {
		lines = append(lines, "These services stop and move: "+strings.Join(d.moves, ", ")+".")
	}
	if d.node.Online {
		lines = append(lines, d.node.Name+" leaves the cluster, and loses its configuration, key and secrets.")
	}
	lines = append(lines, more...)
	if d.absent != nil {
		return append(lines, "All trust in the machine ends. The key cannot change until "+
			strings.Join(d.absent, ", ")+" is back, so this command will have to be repeated.")
	}
	return append(lines, "All trust in the machine ends, and the cluster gets a new key.")
}

// examine returns why a node cannot go now. It changes nothing.
func (c Cluster) examine(ctx context.Context, conf *config.Config, name string) (d departure, err error) {
	_, err = operate.FindNode(conf, name)
	if err != nil {
		return d, err
	}
	st, err := c.status(ctx)
	if err != nil {
		return d, err
	}
	node := st.Node(name)
	switch {
	case len(conf.Nodes) == 1:
		return d, fmt.Errorf(`%s is the only node: "haobox destroy" ends the cluster`, name)
	case node == nil || st.Error != "" && st.Quorate:
		return d, fmt.Errorf(`rgmanager does not know yet what runs on %s; see "haobox status"`, name)
	case node.Local:
		return d, fmt.Errorf("%s is this machine: run the command on a node that stays", name)
	case !st.Quorate:
		return d, errors.New(`the cluster has no quorum: start the other nodes, ` +
			`or go on without them with "haobox start --alone"`)
	case !st.DisarmedUntil.IsZero():
		return d, errors.New(`the cluster is disarmed, so it neither moves services nor fences: run "haobox arm"`)
	}
	d = departure{conf: conf, node: *node}
	for _, n := range st.Nodes {
		if !n.Online && !n.QDisk && !n.Estranged && n.Name != name {
			d.absent = append(d.absent, n.Name)
		}
	}
	domain, err := c.daemons().FenceDomain(ctx)
	if err != nil {
		return d, fmt.Errorf("ask fenced: %w", err)
	}
	if slices.Contains(domain.Victims, node.ID) {
		return d, notFenced(name)
	}
	d.moves, err = c.planMoves(ctx, st, node)
	if err != nil {
		return d, err
	}
	w, err := c.call(ctx, conf)
	if err != nil {
		return d, err
	}
	defer w.close()
	d.engine, err = w.engine.Status(ctx)
	if err != nil || !node.Online {
		return d, err
	}
	if loss := d.quorumLoss(); loss != "" {
		remedy := "start " + strings.Join(d.absent, ", ") + " first"
		if d.absent == nil && conf.Qdevice != nil {
			remedy = `see "haobox qdevice status"`
		} else if d.absent == nil {
			remedy = `correct the votes, or set two_node="1" and expected_votes="1", with "haobox config edit"`
		}
		return d, fmt.Errorf("%s: %s", loss, remedy)
	}
	replies, err := w.send(ctx, order{Check: true}, []string{name})
	if err == nil {
		err = replies[0].Err
	}
	if err != nil {
		return d, fmt.Errorf(`%s cannot be told to leave: %w; or run "haobox destroy --local" there first`, name, err)
	}
	return d, nil
}

// remaining returns the ids of the members that stay.
func (d departure) remaining() (ids []int) {
	for _, id := range d.engine.Members() {
		if id != d.node.ID && d.conf.NodeByID(int(id)) != nil {
			ids = append(ids, int(id))
		}
	}
	return ids
}

// deviceVotes returns the votes of the quorum disk or device. corosync-qdevice is also alive without corosync-qnetd,
// so its votes count only if all members that stay have them.
func (d departure) deviceVotes() int {
	for _, id := range d.remaining() {
		node, _ := d.engine.Node(cluster.NodeID(id))
		if d.conf.Qdevice != nil && !node.DeviceVote {
			return 0
		}
	}
	return d.engine.DeviceVotes
}

// remainingVotes returns the votes of the members that stay, with those of a quorum device.
func (d departure) remainingVotes() int {
	votes := d.deviceVotes()
	if d.conf.Quorumd != nil && d.conf.Quorumd.MasterWins && len(d.remaining()) == 1 {
		votes = d.conf.DeviceVotes() // The last node becomes the disk's master.
	}
	for _, id := range d.remaining() {
		votes += d.conf.NodeByID(id).Votes
	}
	return votes
}

// planMoves says where the services of a node go. It fails if one has nowhere to go.
func (c Cluster) planMoves(ctx context.Context, st *api.Status, node *api.Node) (moves []string, err error) {
	var plan api.Plan
	if node.RGManager {
		plan, err = c.daemons().Plan(ctx, "standby "+node.Name)
		if err != nil {
			return nil, fmt.Errorf("ask rgmanager what would move: %w", err)
		}
	}
	for _, s := range st.Services {
		name := status.Short(s.Name)
		if s.FailedOn(node.ID) {
			return nil, fmt.Errorf(`%s has failed on %s, and part of it may still run there: `+
				`clean up, then run "haobox service stop %[1]s"`, name, node.Name)
		}
		if s.Owner != node.ID {
			continue
		}
		i := slices.IndexFunc(plan.After, func(after api.Service) bool {
			return after.Name == s.Name && after.State == api.ServiceStarted && after.Owner != node.ID
		})
		switch {
		case s.CopyOf != "" && node.RGManager && s.Flags&api.FlagFrozen == 0:
			continue // A copy stops with its node.
		case i >= 0:
			moves = append(moves, name+" to "+st.NodeName(plan.After[i].Owner))
		case !node.RGManager:
			return nil, fmt.Errorf(`%s may still run on %s, whose rgmanager does not answer; `+
				`"haobox why %[1]s" says what to do`, name, node.Name)
		case s.Flags&api.FlagFrozen != 0:
			return nil, fmt.Errorf(`%s is frozen on %s: run "haobox service thaw %[1]s" first`, name, node.Name)
		case st.Locked:
			return nil, errors.New(`services are locked, so none can move: run "haobox start" first`)
		case s.State != api.ServiceStarted:
			return nil, fmt.Errorf("%s is %s on %s: try again when that has ended", name, s.State, node.Name)
		default:
			return nil, fmt.Errorf(`no other node can run %s: let one ("haobox why %[1]s" tells more), `+
				`or run "haobox service stop %[1]s" first`, name)
		}
	}
	return moves, nil
}

// checkWithout returns why the members that stay would refuse the configuration without the node, or else what
// they have to say about it.
func (c Cluster) checkWithout(ctx context.Context, d departure) (notes []string, err error) {
	if device := lostDevice(d.conf); device != "" {
		doc := d.conf.Doc.Clone()
		_ = removeDevice(doc) // It never fails.
		_, err = edit.Finish(d.conf.Doc, doc)
		if err != nil {
			return nil, fmt.Errorf("one node needs no %s, but it cannot be removed: %w", device, err)
		}
		notes = []string{"The " + device + " is removed too, because one node needs none."}
		d.conf = config.Decode(doc)
		d.engine.Needed = d.conf.Quorum(0)
	}
	doc := d.conf.Doc.Clone()
	err = edit.RemoveNode(doc, d.node.Name)
	if err != nil {
		return nil, err
	}
	_, err = edit.Finish(d.conf.Doc, doc)
	if err != nil {
		return nil, err
	}
	next := config.Decode(doc) // It has a new version now.
	live := confchange.Cluster{
		Members: d.remaining(), Quorate: true, Needed: d.engine.Needed, Systemd: systemd.Running(),
		DiskAlive: next.Quorumd != nil || next.Qdevice != nil && d.deviceVotes() > 0,
	}
	if next.Quorumd != nil {
		live.DiskFault = c.QuorumDisk.CheckSettings(next)
	}
	plan := confchange.Compare(d.conf, next, live)
	err = plan.Err()
	if err != nil {
		return nil, err
	}
	for _, n := range plan.Notes() {
		notes = append(notes, "Note: "+n+".")
	}
	return notes, c.checkOthersAnswer(ctx, d)
}

// checkOthersAnswer fails if a member that stays could not take a new configuration.
func (c Cluster) checkOthersAnswer(ctx context.Context, d departure) error {
	w, err := c.call(ctx, d.conf)
	if err != nil {
		return err
	}
	defer w.close()
	var names []string
	for _, id := range d.remaining() {
		if cluster.NodeID(id) != d.engine.Local {
			names = append(names, d.conf.NodeByID(id).Name)
		}
	}
	replies, err := w.send(ctx, order{Check: true}, names)
	for _, reply := range replies {
		if errors.Is(reply.Err, channel.ErrNoAnswer) || errors.Is(reply.Err, channel.ErrOtherSecret) {
			return fmt.Errorf("%s could not take the change: %w", reply.Node, reply.Err)
		}
	}
	return err
}

// depart has a node hand over its services, leave and wipe itself. One that is off only gets a note.
func (c Cluster) depart(ctx context.Context, d departure, r *Result) error {
	name := d.node.Name
	// The question may have been open for long.
	now, err := c.examine(ctx, d.conf, name)
	if err != nil {
		return err
	}
	r.Changed = true
	if now.node.Online {
		err = c.moveAway(ctx, now)
		if err == nil {
			err = c.leave(ctx, now, r)
		}
		if err != nil {
			return fmt.Errorf("%w; then repeat this command", err)
		}
	} else {
		r.Notes = append(r.Notes, fmt.Sprintf("%s is not running, so it was not wiped. If that machine comes back, "+
			`run "haobox destroy --local" there.`, name))
	}
	// The standby must not wait for the next machine of that name or id.
	_, err = maintenance.SetStandby(ctx, c.Env, name, false, 0)
	return err
}

// moveAway puts a node on standby, and waits until its services run elsewhere.
func (c Cluster) moveAway(ctx context.Context, d departure) error {
	if d.moves != nil {
		c.progressf("Moving %s (at most %v).", strings.Join(d.moves, ", "), c.MoveLimit)
	}
	_, err := maintenance.SetStandby(ctx, c.Env, d.node.Name, true, c.MoveLimit)
	if err != nil {
		return err
	}
	st, err := c.status(ctx)
	if err != nil {
		return err
	}
	_, err = c.planMoves(ctx, st, &d.node) // A stop may have failed.
	return err
}

// leave has a member retire, and waits until the cluster has taken note.
func (c Cluster) leave(ctx context.Context, d departure, r *Result) error {
	name := d.node.Name
	c.progressf("Stopping the cluster on %s, and wiping it (at most %v).", name, reportLimit)
	w, err := c.call(ctx, d.conf)
	if err != nil {
		return err
	}
	failures, err := w.retire(ctx, []string{name}, r)
	w.close()
	if err != nil {
		return err
	}
	if len(failures) > 0 {
		return fmt.Errorf("%s has not left: %w", name, failures[0].Err)
	}
	return c.await(ctx, leaveLimit, func() string {
		st, err := c.Status(ctx)
		switch {
		case err != nil:
			return "rgmanager does not answer"
		case st.Node(name) != nil && st.Node(name).Online:
			return name + ` is still a member: run "systemctl stop corosync" there`
		case !st.Quorate || st.Error != "":
			return "the cluster has no quorum"
		}
		return ""
	})
}

// endTrust revokes the old machine on all members, and changes the key.
func (c Cluster) endTrust(ctx context.Context, what trust.RevocationRequest, r *Result) error {
	c.progressf("Ending all trust in %s, and changing the cluster's key.", what.Nodes[0])
	r.Changed = true
	report, err := clustertrust.Cluster{Env: c.Env, Rollout: c.Node}.Revoke(ctx, what)
	if err != nil {
		return fmt.Errorf("revoke the trust in %s: %w; then repeat this command", what.Nodes[0], err)
	}
	r.Done, r.Left, r.Passwords = report.Done, report.Left, report.Change
	for _, m := range report.Missed {
		if !slices.Contains(what.Nodes, m.Node) {
			r.Notes = append(r.Notes, fmt.Sprintf("%s learns of the revocation when it next joins: %s", m.Node, m.Why))
		}
	}
	return nil
}
