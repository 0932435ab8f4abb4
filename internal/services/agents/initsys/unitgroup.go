package initsys

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/platform"
)

// UnitGroup is a unit of systemd with the units that belong to it. systemd.sh(8) has the rules.
type UnitGroup struct {
	Unit platform.Unit
	// Parts stop with Unit.
	Parts []*platform.Unit
	// Triggers are the sockets, timers, paths and automounts that start Unit or a part.
	Triggers []*platform.Unit
}

// Describe is Units.Describe.
type Describe func(ctx context.Context, names ...string) ([]platform.Unit, error)

// UnitGroupOf finds the group of a unit.
func UnitGroupOf(ctx context.Context, describe Describe, name string) (*UnitGroup, error) {
	first, err := describe(ctx, name)
	if err != nil {
		return nil, err
	}
	f := &UnitGroup{Unit: first[0]}
	// add describes the units that are not in the group yet, and puts those that belong there into a list. After
	// a failure it does nothing more, and leaves the error in err.
	add := func(list *[]*platform.Unit, names []string, belongs func(*platform.Unit) bool) {
		names = slices.DeleteFunc(slices.Clone(names), f.Has)
		if err != nil || len(names) == 0 {
			return
		}
		var found []platform.Unit
		found, err = describe(ctx, names...)
		for i := range found {
			if u := &found[i]; !f.Has(u.Name) && belongs(u) {
				*list = append(*list, u)
			}
		}
	}
	every := func(*platform.Unit) bool { return true }
	// The loop visits the unit and then each part, including the parts that it adds.
	for i := 0; i <= len(f.Parts); i++ {
		u := f.Members()[i]
		add(&f.Triggers, u.TriggeredBy, every)
		add(&f.Parts, u.Parts, every)
		if IsUmbrella(u) {
			// A service that nothing else wants runs only for the umbrella, even without PartOf=.
			services := slices.DeleteFunc(slices.Clone(u.Wants), func(n string) bool {
				return path.Ext(n) != ".service"
			})
			other := func(n string) bool { return !f.Has(n) && !slices.Contains(services, n) }
			add(&f.Parts, services, func(p *platform.Unit) bool {
				return p.Load == "loaded" && !slices.ContainsFunc(p.WantedBy, other)
			})
		}
	}
	if err != nil {
		return nil, err
	}
	return f, nil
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
func (f *UnitGroup) Members() []*platform.Unit { return append([]*platform.Unit{&f.Unit}, f.Parts...) }

// All returns the triggers, the unit and its parts. That is the order of a stop.
func (f *UnitGroup) All() []*platform.Unit { return slices.Concat(f.Triggers, f.Members()) }

// Has reports whether a unit belongs to the group.
func (f *UnitGroup) Has(name string) bool { return slices.Contains(unitNames(f.All()), name) }

func unitNames(units []*platform.Unit) (names []string) {
	for _, u := range units {
		names = append(names, u.Name)
	}
	return names
}

// Needs reports whether a unit of the group must work.
func (f *UnitGroup) Needs(u *platform.Unit) bool { return slices.Contains(f.needed(), u) }

// needed returns the units that must work: the unit, and the parts that umbrellas start.
func (f *UnitGroup) needed() []*platform.Unit {
	out := []*platform.Unit{&f.Unit}
	for i := 0; i < len(out); i++ {
		for _, p := range f.Parts {
			startedByUmbrella := IsUmbrella(out[i]) && slices.Contains(out[i].Wants, p.Name)
			if startedByUmbrella && !slices.Contains(out, p) {
				out = append(out, p)
			}
		}
	}
	return out
}

// faulty returns the units that must work and do not.
func (f *UnitGroup) faulty() (units []*platform.Unit) {
	for i, u := range f.needed() {
		isPart := i > 0
		needNotStayActive := u.OneShot || u.Skipped
		done := isPart && needNotStayActive && u.Active != "failed"
		if !u.Up() && !done {
			units = append(units, u)
		}
	}
	return units
}

// firstFaulty returns the first of those, or nil.
func (f *UnitGroup) firstFaulty() *platform.Unit {
	if units := f.faulty(); len(units) > 0 {
		return units[0]
	}
	return nil
}

// stopped reports whether nothing of the group runs or is about to start.
func (f *UnitGroup) stopped() bool { return f.stillRunning() == "" }

// stillRunning says what keeps the group from being stopped, or returns "".
func (f *UnitGroup) stillRunning() string {
	var all []string
	for _, u := range f.All() {
		if u.Alive() || u.Job {
			all = append(all, unitState(u))
		}
	}
	return strings.Join(all, ", ")
}

// shownProcesses is how many processes of a unit a message names. Our choice.
const shownProcesses = 5

// unitState is "db.service is failed (failed), with the processes [7 8]".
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
