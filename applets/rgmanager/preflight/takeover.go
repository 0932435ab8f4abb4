// This file takes over the systemd units of new resources: it guards them until the next boot, and stops them.
// rgmanager makes the guards last once the new cluster.conf is in force.

package preflight

import (
	"context"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform/systemd"
)

// unitsToStop returns the running units of new claims, and their other rivals. ok is false if nothing can or need be
// taken over.
func (n Node) unitsToStop(ctx context.Context, claims []rivals.Claim) (running []string, found finding.List, ok bool) {
	if len(claims) == 0 {
		return nil, nil, false
	}
	running, found, err := n.InspectNew(ctx, claims, rivals.Claims(n.Current, ""))
	if err != nil {
		return nil, n.unknown(err).Findings, false
	}
	if i := slices.IndexFunc(running, rivals.IsVital); i >= 0 {
		text := fmt.Sprintf("%s is needed on %s at all times, so no service can manage it", running[i], n.Name)
		return nil, finding.List{{Level: finding.Bad, Text: text, Remedy: "choose another unit"}}, false
	}
	return running, found, true
}

// steps returns a step for each unit. format takes the names of the unit and of this node.
func (n Node) steps(format string, units []string) (found finding.List) {
	for _, unit := range units {
		found = append(found, finding.Finding{Kind: api.KindStep, Text: fmt.Sprintf(format, unit, n.Name)})
	}
	return found
}

// answer does not repeat what the Check before it has reported.
func (q TakeOver) answer(ctx context.Context, n Node) (a api.NodeAnswer) {
	_, claims, _, err := n.load(q.Services)
	if err != nil {
		return n.unknown(err)
	}
	running, found, ok := n.unitsToStop(ctx, claims)
	if !ok {
		return api.NodeAnswer{Findings: found}
	}
	if err := n.takeOverUnits(ctx, q.Version, running, claims); err != nil {
		a.Findings.Add(finding.Bad, fmt.Sprintf("take over the units on %s: %v", n.Name, err),
			"stop them by hand, and repeat the command")
		return a
	}
	a.Findings = n.steps("stopped %s on %s; from now on it starts only where its service runs", running)
	return a
}

// takeOverUnits guards the units of the new claims, stops those that are running, and proves that. It first records
// how they were, so that they can be given back.
func (n Node) takeOverUnits(ctx context.Context, version int, running []string, claims []rivals.Claim) error {
	current := rivals.Claims(n.Current, "")
	if err := n.recordTakeover(ctx, version, claims, current); err != nil {
		return err
	}
	if err := n.Guard(ctx, unitguard.UntilBoot, claims); err != nil {
		return err
	}
	if err := n.systemctl(ctx, "stop", running); err != nil {
		return err
	}
	left, _, err := n.InspectNew(ctx, claims, current)
	if err == nil && len(left) > 0 {
		err = fmt.Errorf("systemctl stop %s had no effect", left[0])
	}
	return err
}

// systemctl does nothing without units.
func (n Node) systemctl(ctx context.Context, verb string, units []string) error {
	if len(units) == 0 {
		return nil
	}
	return systemd.Ctl{Runner: n.Env.Runner, Limit: takeOverLimit}.Run(ctx, append([]string{verb, "--"}, units...)...)
}
