//go:build linux

// This file lets one command, typed on one node, bring back all nodes that "stay out". A node stays out if it refuses
// to join at its start, because it has booted at a new location, or because its configuration is in doubt. Only an
// administrator can resolve that. The decision is sent to all nodes, and each checks for itself whether it applies.

package lifecycle

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/parallel"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Readmit is called on all nodes, by the one on which a person has answered a refusal.
var Readmit = rpc.Operation[Decision, Readmission]{
	Name: "machine.readmit", Permission: access.Root, Limit: leaveLimit,
	Summary: "Apply an administrator's decision, and start the cluster on this machine if it stays out.",
}

// Decision is a person's answer to a refusal. Each node applies it only to that refusal, and repeats all its checks.
type Decision struct {
	// Moved says that the fence devices still control the nodes that have booted at a new location.
	Moved bool `json:"moved,omitempty"`
	// By is the person who says so.
	By string `json:"by,omitempty"`
	// Choice says whose configuration counts.
	Choice configapply.Choice `json:"choice,omitzero"`
	// Start says that the person has asked for the start of this very node, so it starts even if it was stopped.
	Start bool `json:"start,omitempty"`
}

// Target implements rpc.Targeted.
func (in Decision) Target() string {
	if in.Moved {
		return "the new location"
	}
	return "the configuration of " + in.Choice.From
}

// Readmission is the output of Readmit.
type Readmission struct {
	// Started says that the node was kept out, and is starting now.
	Started bool `json:"started"`
	// Quorate says that it had quorum before.
	Quorate bool `json:"quorate"`
	// Note names the location that was confirmed, or is "".
	Note string `json:"note,omitempty"`
}

// Readmit applies a decision to this machine. It does not start a node that somebody has stopped.
func (h Handlers) Readmit(ctx context.Context, in Decision) (out Readmission, err error) {
	j, err := h.newJob(ctx, clusterops.Waiting{})
	if err != nil {
		return out, err
	}
	engine, member := membership(ctx, j.Env)
	out.Quorate = member && engine.Quorate
	name := j.ownName(ctx)
	identity := machineid.Check(j.Env.FS, j.conf, name)
	// identity.Moved says that only the location differs. Any other difference, such as the guest's name, remains.
	moved := in.Moved && identity.Moved
	if moved {
		if err := machineid.ConfirmMove(j.Env.FS); err != nil {
			return out, err
		}
		location := machineid.LocationOf(identity.Machine)
		j.Env.Log.Warn(fmt.Sprintf("%s confirms that %s has moved to %v", in.By, name, location))
		out.Note = fmt.Sprintf("%s now belongs in %v.", name, location)
	}
	if !moved && stayout.Current(j.Env.FS) == nil { // Nothing keeps it out.
		return out, nil
	}
	if !in.Start && wantedUnit(ctx, j.Env) == "" { // Somebody has stopped it.
		return out, nil
	}
	out.Started = true
	return out, j.launchWith(ctx, in.Choice)
}

// launchWith records whose configuration counts, and starts this node. If the start fails, it clears that choice
// again. With an empty c it leaves the recorded choice alone, because a restore may have made one.
func (j job) launchWith(ctx context.Context, c configapply.Choice) error {
	if c == (configapply.Choice{}) {
		return j.launch(ctx, here)
	}
	err := j.Choose(c)
	if err == nil {
		err = j.launch(ctx, here)
	}
	if err != nil {
		return errors.Join(err, j.Choose(configapply.Choice{}))
	}
	return nil
}

// ConfirmMove starts all nodes that have booted at a new location. by is the person who confirms that the fence
// devices still control them.
func (h Handlers) ConfirmMove(ctx context.Context, by string) (r Result, err error) {
	j, err := h.newJob(ctx, clusterops.Waiting{})
	if err != nil {
		return r, err
	}
	const wait = true
	err = j.readmitAll(ctx, Decision{Moved: true, By: by}, wait, &r)
	return r, err
}

// startWithChoice starts this node, and all others that stay out, with the configuration of the node in.ConfigFrom.
func (j job) startWithChoice(ctx context.Context, in NodeStart) (r Result, err error) {
	choice := configapply.Choice{From: in.ConfigFrom, Overrule: in.ConfigFrom == in.Node}
	switch {
	case !j.isHere(ctx, in.Node):
		return r, fmt.Errorf("only %s itself can choose its configuration: run this command there", in.Node)
	case stayout.Current(j.Env.FS) == nil:
		return r, errors.New("nothing prevents this node from joining, so there is nothing to choose: " +
			`run "haobox node start"`)
	case choice.Overrule: // Taking the file of another node loses nothing, so only this case needs a question.
		err = r.confirm(ctx,
			"All nodes that stay out continue with this node's cluster.conf and key, although those are out of date.",
			"If a machine with the newer ones is running or starts later, services can run twice and destroy data.")
	}
	if err == nil {
		err = j.readmitAll(ctx, Decision{Choice: choice}, !in.NoWait, &r)
	}
	return r, err
}

// readmitAll passes a decision to all nodes at once, because none may be fenced for starting late. It holds the
// cluster's lock meanwhile. Only a failure of this node is an error; those of the others become notes in r.
func (j job) readmitAll(ctx context.Context, d Decision, wait bool, r *Result) error {
	names := append([]string{here}, j.peers().Others(ctx)...) // This node has the index 0.
	var answers []Readmission
	var errs []error
	start := longop.Step{Name: "the start of the nodes", Do: func(ctx context.Context) error {
		rpc.Progress(ctx, "Starting all nodes that stay out.")
		answers, errs = j.readmitEach(ctx, d, names)
		return errs[0]
	}}
	steps := func(*longop.Run) []longop.Step { return []longop.Step{start} }
	err := j.lead(ctx, Starting, "the start of the nodes that stay out", nil, steps) // There is nothing to prepare.
	if err != nil {
		return err
	}
	var started []string
	wasDown := true // No node had quorum.
	for i, name := range names {
		wasDown = wasDown && !answers[i].Quorate
		if answers[i].Note != "" {
			r.Notes = append(r.Notes, answers[i].Note)
		}
		if errs[i] != nil {
			r.Notes = append(r.Notes, fmt.Sprintf("%s was not started: %v.", name, errs[i]))
		} else if answers[i].Started {
			started = append(started, name)
		}
	}
	r.Changed, r.Text = true, "The nodes are starting."
	switch {
	case !answers[0].Started:
		r.Text = `The cluster is stopped on this node; "haobox cluster start" starts it.`
		return nil
	case !wait:
		return nil
	}
	return j.awaitReadmitted(ctx, started, wasDown, r)
}

// readmitEach calls Readmit on some nodes in parallel, and returns an answer and an error for each. The first node
// must be this one.
func (j job) readmitEach(ctx context.Context, d Decision, names []string) (answers []Readmission, errs []error) {
	answers = make([]Readmission, len(names))
	errs = parallel.Run(len(names), func(i int) (err error) {
		own := d
		// A decision that is not about a move comes from "haobox node start" on this node, so this node must start.
		own.Start = i == 0 && !d.Moved
		answers[i], err = Readmit.Call(ctx, j.machine(ctx, names[i]), own)
		return err
	})
	return answers, errs
}

// awaitReadmitted waits for the nodes, and also for the services if the whole cluster was down.
func (j job) awaitReadmitted(ctx context.Context, names []string, wasDown bool, r *Result) error {
	startErrs := make([]error, len(names)) // All of these nodes were started without an error.
	joined, notJoined, err := j.awaitMembers(ctx, names, startErrs)
	if err == nil {
		err = j.awaitNodes(ctx, j.localPage, joined...)
	}
	r.Text = "The cluster is running on this node."
	if err == nil && wasDown {
		r.Text = "The cluster and its services are running."
		err = j.awaitServices(ctx, failIfLocked, r)
	}
	return errors.Join(append(notJoined, err)...)
}
