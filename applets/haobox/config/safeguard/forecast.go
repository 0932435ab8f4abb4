//go:build linux

package safeguard

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/config/explain"
	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/platform"
)

// Forecast implements configapply.Safeguards. rgmanager simulates the change with the code that will carry it out, so
// a dry run cannot disagree with the real change.
func (Checks) Forecast(ctx context.Context, env platform.Env, old, next *config.Config) (f confchange.Forecast) {
	next = confchange.UnderOldNames(old, next)
	before, after := old.Set(resource.Builtin()), next.Set(resource.Builtin())
	stopped := stoppedFirst(old, next)
	simulated, err := api.ForecastChange.Call(ctx, api.NewClient(env.FS).WithLimit(configapply.AskLimit),
		api.ChangeForecastRequest{Config: next.Doc.UTF8(), Stopped: stopped})
	if err != nil { // Without a simulation, the two files still show what may be interrupted.
		f.Interruptions = explain.MayInterrupt(before, after)
		for _, id := range stopped {
			f.Interruptions = append(f.Interruptions, "this stops "+id+" first, because its storage changes")
		}
		if touchesServices(old, next) && !api.IsNotRunning(err) {
			f.Interruptions = append(f.Interruptions, "could not find out which services this moves: "+err.Error())
		}
		return f
	}
	f.Interruptions, f.Interrupted = explain.ResourceChanges(before, after, simulated.Running)
	for _, x := range simulated.Effects {
		line := describeEffect(x)
		if slices.Contains(stopped, x.Service) {
			line += ", because its storage changes"
		}
		if x.From == "" { // The service is not running now.
			f.Starts = append(f.Starts, line)
			continue
		}
		f.Interruptions = append(f.Interruptions, line)
		if configured, _, _ := strings.Cut(x.Service, "@"); !slices.Contains(f.Interrupted, configured) {
			f.Interrupted = append(f.Interrupted, configured)
		}
	}
	return f
}

// stoppedFirst returns the full names of the services that are stopped before the change, because their storage
// changes.
func stoppedFirst(old, next *config.Config) []string {
	if !touchesServices(old, next) {
		return nil
	}
	// A donor is a service that loses a disk while another one gets a disk.
	ids := confchange.Donors(old.Set(resource.Builtin()), next.Set(resource.Builtin()))
	for id, e := range effects(old, next) {
		if e.needsStop {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func describeEffect(x api.ChangeEffect) string {
	// The outcome is uncertain if it depends on the order in which the cluster happens to handle several services.
	const race = "; that depends on which of several services is first"
	switch {
	case x.Uncertain && x.From == "":
		return "this may start " + x.Service + race
	case x.Uncertain:
		return "this may move, restart or stop " + x.Service + race
	case x.From == "":
		return fmt.Sprintf("this starts %s on %s", x.Service, x.To)
	case x.To == "":
		return fmt.Sprintf("this stops %s on %s", x.Service, x.From)
	case x.To == x.From:
		return fmt.Sprintf("this restarts all of %s on %s", x.Service, x.From)
	}
	return fmt.Sprintf("this moves %s from %s to %s", x.Service, x.From, x.To)
}
