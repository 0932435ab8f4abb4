// This file remembers the triggers of a unit: the sockets, timers, paths and automounts that start it. They are
// disabled once the cluster manages the unit, so the agent must know which of them to start with it.

package initsys

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
)

// triggerDir has a file for each unit, which lists its triggers that have been enabled on this node. systemd forgets a
// trigger that is disabled and stopped.
const triggerDir = "/var/lib/haobox/triggers"

// RememberTriggers adds the enabled triggers of the unit to its file in triggerDir, so that the agent still starts
// them once they are disabled. It never removes a name.
func (g *UnitGroup) RememberTriggers(files platform.FS) error {
	known, all, err := g.wantedTriggers(files)
	if err == nil && len(all) > len(known) {
		err = writeFile(files, path.Join(triggerDir, g.Unit.Name), []byte(strings.Join(all, "\n")+"\n"))
	}
	if err != nil {
		return fmt.Errorf("record the triggers of %s: %w", g.Unit.Name, err)
	}
	return nil
}

// wantedTriggers returns the triggers that are on record, and those together with the ones that are enabled now.
func (g *UnitGroup) wantedTriggers(files platform.FS) (known, all []string, err error) {
	text, err := files.ReadFile(path.Join(triggerDir, g.Unit.Name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, nil, err
	}
	known = strings.Fields(string(text))
	all = slices.Clone(known)
	for _, t := range g.Triggers {
		enabled := t.File == "enabled" // File is the state of the unit file.
		if enabled && !slices.Contains(all, t.Name) {
			all = append(all, t.Name)
		}
	}
	return known, all, nil
}

// triggersToStart returns the wanted triggers that are installed and stopped.
func (s systemdAgent) triggersToStart(ctx context.Context, c *agents.Call, f *UnitGroup) (names []string, err error) {
	if !f.Unit.Down() { // A socket cannot start after its service.
		return nil, nil
	}
	_, wanted, err := f.wantedTriggers(c.Env.FS)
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
