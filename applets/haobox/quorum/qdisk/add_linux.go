// This file has the checks and the steps of "haobox quorum disk add". It formats the disk with a unique label, and has
// every node find that label, which proves that they share the disk. It then adds the disk to cluster.conf, and waits
// until the disk votes. After a failure, both steps are rolled back.

package qdisk

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// addition is the state of the long operation Adding. Its exported fields are recorded, so that another node can roll
// the operation back if the leading node is lost.
type addition struct {
	Settings
	By string `json:"by"`
	// Label is that of the new disk. It is "" if Device is the cluster's quorum disk already.
	Label string `json:"label,omitempty"`
	// Before is what revert needs.
	Before before `json:"before"`

	h Handlers
	// replaces is the label of an earlier quorum disk of this cluster that Device has, or "".
	replaces string
	// change is the result for the caller: what preflight predicts, and later what activate has done.
	change api.Change
}

// isNewDisk reports whether Device has to be formatted. Otherwise only the settings of the quorum disk change.
func (a *addition) isNewDisk() bool { return a.Label != "" }

// before is what cluster.conf has said before an addition.
type before struct {
	Votes    edit.Votes `json:"votes"`
	Site     string     `json:"site,omitempty"`
	Watchdog string     `json:"watchdog,omitempty"`
	// Lacking are the nodes that have had no method with fence_qdisk.
	Lacking []string `json:"lacking,omitempty"`
}

// Adding formats a quorum disk and brings it into use. A failure, Ctrl-C or the loss of its leader rolls it back.
var Adding = longop.Kind[addition]{
	Policy: longop.Policy{Name: "qdisk", Permission: access.Root, OnLoss: longop.Fail, Repeatable: true},
	Plan: func(run *longop.Run, a *addition) (p longop.Plan) {
		a.h = Handlers{run.Node}
		if a.isNewDisk() {
			p.Steps = []longop.Step{{Name: "the formatting", Do: a.format, Check: a.checkShared, Undo: a.erase}}
		}
		p.Steps = append(p.Steps,
			longop.Step{Name: "the change of the configuration", Do: a.activate, Check: a.prove, Undo: a.rollBack})
		return p
	},
}

// newLabel returns a label that no other disk has. So a node that reads it has this very disk, under whatever name.
func newLabel(cluster string) string { return fmt.Sprintf("%.32s-%.12s", cluster, rand.Text()) }

// uniqueLabel matches the results of newLabel.
var uniqueLabel = lazyregexp.New(`-[A-Z2-7]{12}$`)

// Add adds a quorum disk. If the cluster has that disk already, it adds what is missing, and does not format it.
func (h Handlers) Add(ctx context.Context, in Settings) (api.Change, error) {
	relativeWatchdog := in.Watchdog != "" && !path.IsAbs(in.Watchdog)
	if !path.IsAbs(in.Device) || relativeWatchdog {
		return api.Change{}, rpc.Errorf(rpc.Invalid, "name each device by its full path, such as /dev/sdb")
	}
	asked := addition{Settings: in, By: rpc.OriginOf(ctx).User, h: h}
	if in.Check {
		_, err := asked.preflight(ctx)
		return asked.change, err
	}
	a, err := Adding.Start(ctx, h.Node, "the addition of a quorum disk", func(ctx context.Context, a *addition) error {
		*a = asked
		plan, err := a.preflight(ctx)
		if err != nil || !a.change.Changed {
			return err
		}
		return rpc.Confirm(ctx, rpc.Question{Plan: plan, Text: "Continue?"})
	})
	if err != nil {
		return api.Change{}, err
	}
	return a.change, nil
}

// preflight checks all that needs no write to the disk, and returns the plan for a person. It fills in what the steps
// need: a.Label, a.Before, a.replaces and a.change.
func (a *addition) preflight(ctx context.Context) (plan []string, err error) {
	conf, err := a.h.Node.ConfigWith(ctx, "")
	if err != nil {
		return nil, err
	}
	if conf.Quorumd == nil {
		a.Label = newLabel(conf.Name)
	}
	doc := conf.Doc.Clone()
	a.Before, err = a.edit(doc)
	if err != nil {
		return nil, err
	}
	next := config.Decode(doc)
	if err := a.h.Node.CheckVoter("a quorum disk", conf.Doc, doc); err != nil {
		return nil, err
	}
	if err := a.h.Node.QuorumDisk.CheckSettings(next); err != nil {
		return nil, err
	}
	if err := a.h.checkAllMembers(ctx, conf); err != nil {
		return nil, err
	}
	warnings, err := a.h.inspectAll(ctx, Inspection{Watchdog: next.Quorumd.Watchdog})
	err = errors.Join(a.checkDevice(ctx, conf), err)
	if err != nil {
		return nil, err
	}
	a.change.Version = conf.Version
	if confchange.SaysMore(conf.Doc, doc) { // The two differ in more than comments, layout and version.
		plan = append(a.describe(next), warnings...)
		a.change = api.Change{
			Changed: true, Version: conf.Version + 1, Diff: clusterops.Diff(conf.Doc, doc), Notes: plan,
		}
	}
	return plan, nil
}

// describe returns the plan for the user. It must not name the new label: the handler runs again with the user's
// answer, and makes a new random label then.
func (a *addition) describe(next *config.Config) (plan []string) {
	q := next.Quorumd
	if !a.isNewDisk() {
		plan = append(plan, a.Device+" is already the quorum disk, so only its settings change.")
	} else {
		plan = append(plan, fmt.Sprintf("%s will be formatted. If all nodes can read it, it gets %d of %d votes.",
			a.Device, q.Votes, next.ExpectedVotes()))
	}
	if a.Before.Lacking != nil {
		plan = append(plan, fmt.Sprintf("%s will be armed (timeout %.0f s), as the last fence method of %s.",
			q.Watchdog, q.WatchdogTimeout.Seconds(), strings.Join(a.Before.Lacking, ", ")))
	}
	return plan
}

// checkDevice checks the disk on this node. If the cluster has a quorum disk, Device must be that disk. Otherwise it
// must hold nothing that anybody may need, and an iSCSI disk must not be known to be missing after a boot.
func (a *addition) checkDevice(ctx context.Context, conf *config.Config) (err error) {
	d := disk{a.h.Node.Env, a.Device}
	if conf.Quorumd != nil {
		return d.checkIs(conf.Quorumd)
	}
	a.replaces, err = d.checkVacant(ctx, func(label string) bool { return a.h.hasMade(ctx, label) })
	if err != nil {
		return err
	}
	return d.checkLogin(ctx)
}

// hasMade reports whether a label is known to be this cluster's, so that its disk may be formatted again. That is so
// for the label of the last addition, and for one from newLabel that an earlier cluster.conf has had. Any other label
// may be in use by another cluster too.
func (h Handlers) hasMade(ctx context.Context, label string) bool {
	if _, last, err := Adding.Last(h.Node.Env); err == nil && last.Label == label {
		return label != "" // An addition that has only changed settings has no label.
	}
	history, _ := h.Node.History(ctx) // Without it, the disk counts as another cluster's.
	return uniqueLabel().MatchString(label) && slices.ContainsFunc(history, func(r api.Revision) bool {
		doc, err := h.Node.Revision(ctx, r.Version)
		return err == nil && doc.Root.Child("quorumd").Get("label") == label
	})
}

// inspectAll returns the warnings of all nodes, and an error with a line for each node that objects.
func (h Handlers) inspectAll(ctx context.Context, in Inspection) (warnings []string, err error) {
	conf, err := h.Node.ConfigWith(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, r := range peer.CallMembers(ctx, h.peers(conf), configapply.NodeNames(conf), Inspect, in) {
		if r.Err != nil {
			err = errors.Join(err, fmt.Errorf("node %s: %v", r.Node, r.Err))
		}
		for _, text := range r.Out {
			warnings = append(warnings, "warning: node "+r.Node+": "+text)
		}
	}
	return warnings, err
}

// edit puts the disk, its votes and its fence method into doc. It returns what revert needs to undo that.
func (a *addition) edit(doc *xmldoc.Document) (was before, err error) {
	conf := config.Decode(doc)
	switch {
	case conf.Qdevice != nil:
		return was, errors.New("corosync supports either a quorum disk or a quorum device; " +
			`run "haobox quorum device remove" first, which interrupts no service`)
	case len(conf.Nodes) < 2:
		return was, errors.New(`a quorum disk needs at least two nodes; add one with "haobox node invite" first`)
	case (conf.Quorumd == nil) != a.isNewDisk(): // A quorum disk has been added or removed since preflight.
		return was, errors.New("somebody else has just changed the quorum disk; run the command again")
	}
	if err := conf.CheckSiteName(a.Site); err != nil && a.Site != "" {
		return was, err
	}
	e := doc.Root.Ensure("quorumd")
	was = before{Votes: edit.VotesOf(conf), Site: e.Get("site"), Watchdog: e.Get("watchdog")}
	if a.isNewDisk() {
		e.SetAttr("label", a.Label)
		edit.FitVotes(doc)
	}
	setAttr(e, "site", cmp.Or(a.Site, was.Site))
	setAttr(e, "watchdog", cmp.Or(a.Watchdog, was.Watchdog))
	was.Lacking = edit.AddDiskFencing(doc)
	return was, nil
}

// revert undoes edit, if doc has its result.
func (a *addition) revert(doc *xmldoc.Document) {
	switch e := doc.Root.Child("quorumd"); {
	case e != nil && !a.isNewDisk():
		setAttr(e, "site", a.Before.Site)
		setAttr(e, "watchdog", a.Before.Watchdog)
		edit.RemoveDiskFencing(doc, a.Before.Lacking)
	case e != nil && a.Label == e.Get("label"):
		edit.RemoveQuorumDevice(doc)
		edit.SetVotes(doc, a.Before.Votes)
	}
}

func setAttr(e *xmldoc.Element, name, value string) {
	if value == "" {
		e.RemoveAttr(name)
	} else {
		e.SetAttr(name, value)
	}
}

// format checks the disk again, because time has passed since preflight, and then writes the label.
func (a *addition) format(ctx context.Context) error {
	d := disk{a.h.Node.Env, a.Device}
	_, err := d.checkVacant(ctx, func(label string) bool { return label != "" && label == a.replaces })
	if err != nil {
		return err
	}
	rpc.Progress(ctx, "Formatting "+a.Device+" with the label "+a.Label+".")
	return d.format(a.Label)
}

// checkShared has every node look for the new label.
func (a *addition) checkShared(ctx context.Context) error {
	warnings, err := a.h.inspectAll(ctx, Inspection{Label: a.Label})
	for _, line := range warnings {
		rpc.Progress(ctx, line)
	}
	return err
}

// erase undoes format. It finds the disk by its label, so it touches nothing but what format has written, on whichever
// node it runs. The label is unique, so several matches are paths to the same disk, and the first will do.
func (a *addition) erase(ctx context.Context) error {
	env := a.h.Node.Env
	conf, err := localnode.RunningConfig(env)
	if err != nil {
		return err
	}
	if conf.Quorumd != nil && conf.Quorumd.Label == a.Label {
		return errors.New(`the quorum disk stays in cluster.conf; see "haobox quorum disk status"`)
	}
	found, err := labelled(env, a.Label)
	if len(found) == 0 {
		return err
	}
	rpc.Progress(ctx, "Rolling back: erasing the label from "+found[0].path+".")
	return found[0].erase(ctx)
}

// apply changes cluster.conf with amend, and appends note to the reason in the history. It ignores the cancellation of
// ctx, so that a rollback knows what it has to undo.
func (a *addition) apply(ctx context.Context, note string, amend func(*xmldoc.Document) error) (api.Change, error) {
	o := clusterops.ChangeOptions{Reason: "haobox quorum disk add " + a.Device + note}.Options(ctx)
	o.By = a.By
	return clusterops.Change(context.WithoutCancel(ctx), a.h.Node, o, amend)
}

func (a *addition) activate(ctx context.Context) (err error) {
	a.change, err = a.apply(ctx, "", func(doc *xmldoc.Document) error {
		if _, err := a.edit(doc); err != nil {
			return err
		}
		return a.h.checkAllMembers(ctx, config.Decode(doc))
	})
	return err
}

func (a *addition) prove(ctx context.Context) error {
	rpc.Progress(ctx, "Checking that the disk votes, and that all nodes can fence each other through it.")
	_, err := a.h.awaitWorking(ctx)
	return err
}

// rollBack leaves an active disk alone if a node has been lost meanwhile, because the others may need its votes.
func (a *addition) rollBack(ctx context.Context) error {
	_, err := a.apply(ctx, " (rolled back)", func(doc *xmldoc.Document) error {
		active := doc.Clone()
		a.revert(doc)
		if !confchange.SaysMore(active, doc) {
			return nil
		}
		rpc.Progress(ctx, "Rolling back the configuration.")
		return a.h.checkAllMembers(ctx, config.Decode(doc))
	})
	return err
}
