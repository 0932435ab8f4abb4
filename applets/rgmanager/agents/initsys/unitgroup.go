package initsys

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/platform"
)

// UnitGroup is a unit of systemd with the units that belong to it, so that they can be checked and stopped together.
// systemd.sh(8) has the rules.
type UnitGroup struct {
	Unit platform.Unit
	// Parts stop with Unit.
	Parts []*platform.Unit
	// Triggers are the sockets, timers, paths and automounts that start Unit or a part.
	Triggers []*platform.Unit
}

// Describe asks systemd about some units. It returns one for each name, in the same order, even if no such unit
// exists.
type Describe func(ctx context.Context, names ...string) ([]platform.Unit, error)

// UnitGroupOf finds the group of a unit.
func UnitGroupOf(ctx context.Context, describe Describe, name string) (*UnitGroup, error) {
	first, err := describe(ctx, name)
	if err != nil {
		return nil, err
	}
	g := &UnitGroup{Unit: first[0]}
	every := func(*platform.Unit) bool { return true }
	// The loop visits the unit and then each part, including the parts that it adds.
	for i := 0; i < len(g.Members()); i++ {
		u := g.Members()[i]
		if err := g.addUnits(ctx, describe, &g.Triggers, u.TriggeredBy, every); err != nil {
			return nil, err
		}
		if err := g.addUnits(ctx, describe, &g.Parts, u.Parts, every); err != nil {
			return nil, err
		}
		if !IsUmbrella(u) {
			continue
		}
		if err := g.addWantedServices(ctx, describe, u); err != nil {
			return nil, err
		}
	}
	return g, nil
}

// addWantedServices adds the services that an umbrella wants as parts, unless something outside the group wants them
// too. Such a service runs only for the umbrella, even without PartOf=.
func (g *UnitGroup) addWantedServices(ctx context.Context, describe Describe, umbrella *platform.Unit) error {
	services := slices.DeleteFunc(slices.Clone(umbrella.Wants), func(name string) bool {
		return path.Ext(name) != ".service"
	})
	isOutsider := func(name string) bool { return !g.Has(name) && !slices.Contains(services, name) }
	return g.addUnits(ctx, describe, &g.Parts, services, func(u *platform.Unit) bool {
		return u.Load == "loaded" && !slices.ContainsFunc(u.WantedBy, isOutsider)
	})
}

// addUnits describes the named units that are not in the group yet, and appends those that belong there to list, which
// is g.Parts or g.Triggers.
func (g *UnitGroup) addUnits(
	ctx context.Context, describe Describe, list *[]*platform.Unit, names []string, belongs func(*platform.Unit) bool,
) error {
	names = slices.DeleteFunc(slices.Clone(names), g.Has)
	if len(names) == 0 {
		return nil
	}
	found, err := describe(ctx, names...)
	if err != nil {
		return err
	}
	for i := range found {
		u := &found[i]
		if !g.Has(u.Name) && belongs(u) { // The name that was asked for may be an alias of a unit in the group.
			*list = append(*list, u)
		}
	}
	return nil
}

// IsUmbrella reports whether a unit only stands for others: it is a target, or a service
// that runs true(1), as Debian's postgresql.service does.
func IsUmbrella(u *platform.Unit) bool {
	if path.Ext(u.Name) == ".target" {
		return true
	}
	doesWork := slices.ContainsFunc(u.Programs, func(program string) bool { return path.Base(program) != "true" })
	return u.OneShot && !doesWork
}

// Members returns the unit and its parts.
func (g *UnitGroup) Members() []*platform.Unit { return append([]*platform.Unit{&g.Unit}, g.Parts...) }

// All returns the triggers, the unit and its parts. That is the order of a stop.
func (g *UnitGroup) All() []*platform.Unit { return slices.Concat(g.Triggers, g.Members()) }

// Has reports whether a unit belongs to the group.
func (g *UnitGroup) Has(name string) bool { return slices.Contains(unitNames(g.All()), name) }

func unitNames(units []*platform.Unit) (names []string) {
	for _, u := range units {
		names = append(names, u.Name)
	}
	return names
}

// Needs reports whether a unit of the group must work.
func (g *UnitGroup) Needs(u *platform.Unit) bool { return slices.Contains(g.needed(), u) }

// needed returns the units that must work: the unit, and the parts that umbrellas start.
func (g *UnitGroup) needed() []*platform.Unit {
	out := []*platform.Unit{&g.Unit}
	for i := 0; i < len(out); i++ {
		for _, p := range g.Parts {
			startedByUmbrella := IsUmbrella(out[i]) && slices.Contains(out[i].Wants, p.Name)
			if startedByUmbrella && !slices.Contains(out, p) {
				out = append(out, p)
			}
		}
	}
	return out
}

// faulty returns the units that must work and do not. A part that has run to its end, or that a condition has skipped,
// is not faulty.
func (g *UnitGroup) faulty() (units []*platform.Unit) {
	for _, u := range g.needed() {
		isPart := u != &g.Unit
		needNotStayActive := u.OneShot || u.Skipped
		done := isPart && needNotStayActive && u.Active != "failed"
		if !u.Up() && !done {
			units = append(units, u)
		}
	}
	return units
}

// firstFaulty returns the first faulty unit, or nil.
func (g *UnitGroup) firstFaulty() *platform.Unit {
	if units := g.faulty(); len(units) > 0 {
		return units[0]
	}
	return nil
}

// stopped reports whether nothing of the group runs or is about to start.
func (g *UnitGroup) stopped() bool { return g.stillRunning() == "" }

// stillRunning says what keeps the group from being stopped, or returns "".
func (g *UnitGroup) stillRunning() string {
	var all []string
	for _, u := range g.All() {
		if u.Alive() || u.Job {
			all = append(all, unitState(u))
		}
	}
	return strings.Join(all, ", ")
}

// shownProcesses is how many processes of a unit a message names. Our choice.
const shownProcesses = 5

// unitState describes a unit for a message, as in "db.service is inactive (dead), with processes [7 8]".
func unitState(u *platform.Unit) string {
	text := fmt.Sprintf("%s is %s (%s)", u.Name, u.Active, u.Sub)
	if !u.Up() && u.Failure != "" { // systemd calls it "activating" while it waits to restart it.
		text = u.Name + " has failed"
	}
	if !u.Up() && len(u.Processes) > 0 {
		text += fmt.Sprintf(", with processes %v", u.Processes[:min(len(u.Processes), shownProcesses)])
	}
	if !u.Up() && u.Failure != "" {
		text += ": " + u.Failure
	}
	return text
}
