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

// answerForUnits returns the rivals of the claims, and the steps that end them. A takeover does those steps.
func (n Node) answerForUnits(ctx context.Context, claims []rivals.Claim, q Question) []finding.Finding {
	if len(claims) == 0 {
		return nil
	}
	current := rivals.Claims(n.Current, "")
	running, found, err := n.InspectNew(ctx, claims, current)
	if err != nil {
		return n.unknown(err)
	}
	if i := slices.IndexFunc(running, rivals.IsVital); i >= 0 {
		return []finding.Finding{{
			Level: finding.Bad, Remedy: "choose another unit",
			Text: fmt.Sprintf("%s is needed on %s at all times, so no service can manage it", running[i], n.Name),
		}}
	}
	format := "stop %s on %s"
	if q.TakeOver {
		found = nil // The check before the takeover has reported the rivals.
		format = "stopped %s on %s; from now on it starts only where its service runs"
		if err := n.takeOverUnits(ctx, q.Version, running, claims, current); err != nil {
			return []finding.Finding{{
				Level: finding.Bad, Text: fmt.Sprintf("take over the units on %s: %v", n.Name, err),
				Remedy: "stop them by hand, and repeat the command",
			}}
		}
	}
	for _, unit := range running {
		found = append(found, finding.Finding{Kind: api.KindStep, Text: fmt.Sprintf(format, unit, n.Name)})
	}
	return found
}

// takeOverUnits guards the units of the new claims, stops those that are running, and proves that. It first records
// how they were, so that they can be given back. current are the claims of the configuration in force.
func (n Node) takeOverUnits(ctx context.Context, version int, running []string, claims, current []rivals.Claim) error {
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
