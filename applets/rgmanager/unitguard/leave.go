package unitguard

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

// RemoveAll removes all guards of this machine.
func RemoveAll(ctx context.Context, env platform.Env) (err error) {
	found := false
	for _, place := range Places() {
		guarded, failure := place.List(env.FS)
		err = errors.Join(err, failure)
		for unit := range guarded {
			found, err = true, errors.Join(err, place.Remove(env.FS, unit))
		}
	}
	if found {
		err = errors.Join(err, Reload(ctx, env.Runner))
	}
	if err != nil {
		return fmt.Errorf("remove the guards of the units: %w", err)
	}
	return nil
}

// Release gives the units of this machine back to its administrator, and says which of them a boot will start. If the
// cluster goes on without this machine, those would be second servers, so it disables them first.
func Release(ctx context.Context, env platform.Env, clusterGoesOn bool) (notes []string, err error) {
	guarded, err := Lasting.List(env.FS)
	if err != nil {
		return nil, fmt.Errorf("list the guarded units: %w", err)
	}
	ctl := systemd.Ctl{Runner: env.Runner, Limit: systemctlLimit}
	for _, unit := range slices.Sorted(maps.Keys(guarded)) {
		state, err := ctl.Output(ctx, "is-enabled", "--", unit)
		if err != nil && !errors.As(err, new(*systemd.ExitError)) { // An exit status only means "no".
			return notes, err
		}
		if state != "enabled" {
			continue
		}
		if !clusterGoesOn {
			notes = append(notes, unit+" is enabled, so the next boot starts it, with this machine's own files")
			continue
		}
		if err := ctl.Run(ctx, "disable", "--", unit); err != nil {
			return notes, err
		}
		notes = append(notes, unit+" is now disabled, because the cluster runs it on another node")
	}
	return notes, RemoveAll(ctx, env)
}
