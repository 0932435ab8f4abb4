// This file chooses the triggers that start with a unit: the sockets, timers, paths and automounts that a boot would
// have started, had their guards not kept it from that.

package initsys

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

// triggerDir has a file for each unit whose triggers release 0.4 has disabled, with their names. systemd forgets a
// trigger that is disabled and stopped.
const triggerDir = "/var/lib/haobox/triggers"

// wantedTriggers returns the triggers that are enabled, or on record.
func (g *UnitGroup) wantedTriggers(files platform.FS) ([]string, error) {
	text, err := files.ReadFile(path.Join(triggerDir, g.Unit.Name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	all := strings.Fields(string(text))
	for _, t := range g.Triggers {
		enabledByPackage := t.File == "static" && len(t.WantedBy) > 0 // File is the state of the unit file.
		if (t.File == "enabled" || enabledByPackage) && !slices.Contains(all, t.Name) {
			all = append(all, t.Name)
		}
	}
	return all, nil
}

// triggersToStart returns the wanted triggers that are installed and stopped.
func (s systemdAgent) triggersToStart(ctx context.Context, c *agents.Call, f *UnitGroup) (names []string, err error) {
	if !f.Unit.Down() { // A socket cannot start after its service.
		return nil, nil
	}
	wanted, err := f.wantedTriggers(c.Env.FS)
	if len(wanted) == 0 { // It is also empty after an error.
		return nil, err
	}
	ctx, cancel := platform.WithLimit(ctx, agents.UnitQueryLimit)
	defer cancel()
	triggers, err := s.units.Describe(ctx, wanted...)
	for _, t := range triggers {
		if t.Load == "loaded" && t.Down() {
			names = append(names, t.Name)
		}
	}
	return names, err
}
