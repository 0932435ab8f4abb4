// This file undoes a takeover whose configuration has not stayed in force, so that an application is not left stopped
// by a change that was refused or rolled back.
//
// In a takeover, a node guards and stops the systemd units that a new cluster.conf puts under the control of the
// cluster. It first records how they were. A claim (rivals.Claim) names the units of one resource.

package preflight

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/statefile"
)

// takeoverFile holds the last takeover of this node. It is in /run, like the record of the change itself.
var takeoverFile = statefile.JSON[takeover]{Path: "/run/haobox/takeover.json", Mode: statefile.Private}

// takeover is what a node has done to its units for one version of the configuration.
type takeover struct {
	Version   int             `json:"version"`
	Resources []takenResource `json:"resources"`
}

// takenResource is what a takeover has done for one resource.
type takenResource struct {
	// Resource, Units and Own are those of its rivals.Claim. Own says that the cluster starts the units itself.
	Resource string   `json:"resource"`
	Units    []string `json:"units"`
	Own      bool     `json:"own,omitempty"`
	// Stopped were running before.
	Stopped []string `json:"stopped,omitempty"`
}

// GiveBack has all members bring their guards up to date with the configuration in force, and start the units that
// they have stopped for a version, unless that configuration has them.
func GiveBack(ctx context.Context, version int, ask Ask) (api.PreflightResult, error) {
	answers, err := ask(ctx, Undo{version})
	var r report
	r.add(nil, answers)
	return r.result(strict), err
}

// readTakeover returns the record for a version. It is empty if this node has taken nothing over for it.
func (n Node) readTakeover(version int) (takeover, error) {
	t, err := takeoverFile.Read(n.Env.FS)
	if err == nil && t.Version != version {
		return takeover{Version: version}, nil
	}
	return t, err
}

// recordTakeover notes how the units of the new claims are, before anything is done to them. current are the claims of
// the configuration in force, whose units are never stopped.
func (n Node) recordTakeover(ctx context.Context, version int, claims, current []rivals.Claim) error {
	t, err := n.readTakeover(version)
	if err != nil {
		return err
	}
	for _, c := range claims {
		r := takenResource{Resource: c.Resource, Units: c.Units, Own: c.Own}
		r.Stopped, err = n.runningUnits(ctx, r, current)
		if err != nil {
			return err
		}
		if r.Units != nil {
			t.Resources = append(t.Resources, r)
		}
	}
	return takeoverFile.Write(n.Env.FS, t)
}

// runningUnits returns the units of a resource that are running outside the cluster.
func (n Node) runningUnits(ctx context.Context, r takenResource, current []rivals.Claim) ([]string, error) {
	running, _, err := n.InspectNew(ctx, []rivals.Claim{{Resource: r.Resource, Units: r.Units, Own: r.Own}}, current)
	return running, err
}

func (q Undo) answer(ctx context.Context, n Node) api.NodeAnswer {
	return api.NodeAnswer{Findings: n.giveBack(ctx, q.Version)}
}

// giveBack undoes this node's takeover for a version. It leaves out the units that the configuration in force has.
func (n Node) giveBack(ctx context.Context, version int) (found []finding.Finding) {
	t, err := n.readTakeover(version)
	if err != nil {
		return []finding.Finding{{
			Level: finding.Unknown, Remedy: "start them by hand",
			Text: fmt.Sprintf("cannot tell which units were taken over on %s: %v", n.Name, err),
		}}
	}
	if t.Resources == nil {
		return nil
	}
	current := rivals.Claims(n.Current, n.Name)
	if err := n.Unguard(ctx, unitguard.UntilBoot, current); err != nil {
		return []finding.Finding{{
			Level: finding.Bad, Remedy: "a boot ends them",
			Text: fmt.Sprintf("cannot remove the guards of the units on %s: %v", n.Name, err),
		}}
	}
	for _, r := range t.Resources {
		sharesUnit := func(c rivals.Claim) bool { return len(without(c.Units, r.Units)) < len(c.Units) }
		if !slices.ContainsFunc(current, sharesUnit) {
			found = append(found, n.restoreUnits(ctx, r, current)...)
		}
	}
	// If the file stays, it still describes the units correctly, and the next takeover replaces it.
	_ = n.Env.FS.Remove(takeoverFile.Path)
	return found
}

// restoreUnits starts the units of a resource, and then checks that they are as they were. It returns a finding for
// each unit that it had to start. One that reports a success is a step.
func (n Node) restoreUnits(ctx context.Context, r takenResource, current []rivals.Claim) (found []finding.Finding) {
	running, err := n.runningUnits(ctx, r, current)
	toStart := without(r.Stopped, running)
	var failure error
	if err == nil {
		failure = n.systemctl(ctx, "start", toStart)
		running, err = n.runningUnits(ctx, r, current)
	}
	why := "systemctl had no effect"
	failure = errors.Join(err, failure)
	if failure != nil {
		why = strings.ReplaceAll(failure.Error(), "\n", "; ")
	}
	for _, unit := range toStart {
		f := finding.Finding{Kind: api.KindStep, Text: fmt.Sprintf("started %s on %s again", unit, n.Name)}
		if !slices.Contains(running, unit) {
			f = finding.Finding{
				Level: finding.Bad, Text: fmt.Sprintf("cannot start %s on %s again: %s", unit, n.Name, why),
				Remedy: fmt.Sprintf(`run "systemctl start %s" there`, unit),
			}
		}
		found = append(found, f)
	}
	return found
}

// without returns the units of a list that another one lacks.
func without(units, others []string) []string {
	return slices.DeleteFunc(slices.Clone(units), func(unit string) bool { return slices.Contains(others, unit) })
}
