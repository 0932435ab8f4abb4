// This file undoes a takeover whose configuration has not stayed in force, so that an application is not left stopped
// by a change that was refused or rolled back.
//
// In a takeover, a node stops and disables the systemd units that a new cluster.conf puts under the control of the
// cluster. It first records how they were. A claim (rivals.Claim) names the units of one resource.

package preflight

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/rivals"
	"github.com/haobox/haobox/internal/util/severity"
)

// takeoverPath holds the last takeover of this node. It is in /run, like the record of the change itself.
const takeoverPath = "/run/haobox/takeover.json"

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
	// Stopped were running before, and Disabled were enabled.
	Stopped  []string `json:"stopped,omitempty"`
	Disabled []string `json:"disabled,omitempty"`
}

// GiveBack has all members start and enable the units that they have stopped and disabled for a version.
func GiveBack(ctx context.Context, version int, ask Ask) (api.PreflightResult, error) {
	q := Question{GiveBack: true, Version: version}
	answers, err := ask(ctx, q)
	var r report
	r.add(q, answers)
	return r.result(strict), err
}

// readTakeover returns the record for a version. It is empty if this node has taken nothing over for it.
func (n Node) readTakeover(version int) (t takeover, err error) {
	text, err := n.Env.FS.ReadFile(takeoverPath)
	if err == nil {
		err = json.Unmarshal(text, &t)
	}
	ofOtherVersion := err == nil && t.Version != version
	if errors.Is(err, fs.ErrNotExist) || ofOtherVersion {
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
	if err := n.rememberTriggers(ctx, claims); err != nil {
		return err
	}
	for _, c := range claims {
		r := takenResource{Resource: c.Resource, Units: c.Units, Own: c.Own}
		r.Stopped, r.Disabled, err = n.unitsInUse(ctx, r, current)
		if err != nil {
			return err
		}
		if r.Stopped != nil || r.Disabled != nil {
			t.Resources = append(t.Resources, r)
		}
	}
	text, _ := json.Marshal(t) // It has only texts and numbers.
	return n.Env.FS.WriteFile(takeoverPath, text, 0o600)
}

// unitsInUse returns the units of a resource that are running outside the cluster, and those that start at boot.
func (n Node) unitsInUse(
	ctx context.Context, r takenResource, current []rivals.Claim,
) (running, enabled []string, err error) {
	claim := rivals.Claim{Resource: r.Resource, Units: r.Units, Own: r.Own}
	// InspectNew says what a takeover would do now: "stop" a unit that is running, or "disable" one that is enabled.
	remedies, _, err := n.InspectNew(ctx, []rivals.Claim{claim}, current)
	for _, remedy := range remedies {
		if remedy.Verb == "stop" {
			running = append(running, remedy.Unit)
		} else {
			enabled = append(enabled, remedy.Unit)
		}
	}
	return running, enabled, err
}

// giveBack undoes this node's takeover for a version. It leaves out the units that the configuration in force has.
func (n Node) giveBack(ctx context.Context, version int) (found []api.Finding) {
	t, err := n.readTakeover(version)
	if err != nil {
		return []api.Finding{{
			Verdict: severity.Unknown, Fix: "start and enable them by hand",
			Text: fmt.Sprintf("cannot tell which units were taken over on %s: %v", n.Name, err),
		}}
	}
	current := rivals.Claims(n.Current, n.Name)
	for _, r := range t.Resources {
		sharesUnit := func(c rivals.Claim) bool { return len(without(c.Units, r.Units)) < len(c.Units) }
		if !slices.ContainsFunc(current, sharesUnit) {
			found = append(found, n.restoreUnits(ctx, r, current)...)
		}
	}
	if t.Resources != nil {
		// If the file stays, it still describes the units correctly, and the next takeover replaces it.
		_ = n.Env.FS.Remove(takeoverPath)
	}
	return found
}

// restoreUnits enables and starts the units of a resource, and then checks that they are as they were. It returns
// a finding for each unit that it had to change. The verdict "step" marks one that reports a success.
func (n Node) restoreUnits(ctx context.Context, r takenResource, current []rivals.Claim) (found []api.Finding) {
	running, enabled, err := n.unitsInUse(ctx, r, current)
	toStart, toEnable := without(r.Stopped, running), without(r.Disabled, enabled)
	var failure error
	if err == nil {
		failure = errors.Join(n.systemctl(ctx, "enable", toEnable), n.systemctl(ctx, "start", toStart))
		running, enabled, err = n.unitsInUse(ctx, r, current)
	}
	why := "systemctl had no effect"
	failure = errors.Join(err, failure)
	if failure != nil {
		why = strings.ReplaceAll(failure.Error(), "\n", "; ")
	}
	addFindings := func(verb, past string, units, done []string) {
		for _, unit := range units {
			f := api.Finding{Verdict: step, Text: fmt.Sprintf("%s %s on %s again", past, unit, n.Name)}
			if !slices.Contains(done, unit) {
				f = api.Finding{
					Verdict: severity.Problem,
					Text:    fmt.Sprintf("cannot %s %s on %s again: %s", verb, unit, n.Name, why),
					Fix:     fmt.Sprintf(`run "systemctl %s %s" there`, verb, unit),
				}
			}
			found = append(found, f)
		}
	}
	addFindings("enable", "enabled", toEnable, enabled)
	addFindings("start", "started", toStart, running)
	return found
}

// without returns the units of a list that another one lacks.
func without(units, others []string) []string {
	return slices.DeleteFunc(slices.Clone(units), func(unit string) bool { return slices.Contains(others, unit) })
}
