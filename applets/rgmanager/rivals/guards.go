// This file keeps the guards and permits of a node (package unitguard) as its claims need them.

package rivals

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
)

// vitalUnits are patterns for the units that a node needs to work, or to be reached.
var vitalUnits = []string{
	"haobox-*", "corosync.service", "dbus*", "ssh.s*", "sshd.s*", "networking.service", "NetworkManager.service",
	"systemd-networkd*", "systemd-journald*", "systemd-udevd*", "systemd-logind*", "multipathd.s*", "iscsid.s*",
	"multi-user.target", "basic.target", "sysinit.target",
	"cman.service", "rgmanager.service", "ricci.service", "luci.service", "modclusterd.service",
}

// IsVital reports whether a node needs a unit at all times. Such a unit is neither stopped nor guarded.
func IsVital(unit string) bool {
	return slices.ContainsFunc(vitalUnits, func(pattern string) bool {
		matches, _ := path.Match(pattern, unit) // The patterns are valid.
		return matches
	})
}

// mayGuard leaves out the vital units, and those that only stand for something that exists without a start.
func mayGuard(u *platform.Unit) bool {
	passive := slices.Contains([]string{".device", ".scope", ".slice"}, path.Ext(u.Name))
	return !passive && u.File != "transient" && !IsVital(u.Name)
}

// guard is what a unit needs.
type guard struct {
	permit string
	// services are those of the claim that has the permit.
	services []string
	// named says that cluster.conf names this very unit.
	named bool
	// loaded says that systemd has read the unit, and read that it has seen a guard there.
	loaded, read bool
	enabled      bool
}

// wantedGuards returns the guards for the units of some claims, with their parts and triggers. A unit that
// cluster.conf names has a permit of its own. One that only belongs to several services gets no guard, because it may
// be needed on several nodes.
func (n Node) wantedGuards(ctx context.Context, claims []Claim) (map[string]guard, error) {
	wanted, shared := map[string]guard{}, map[string]bool{}
	describe := cached(n.Units.Describe)
	for _, c := range claims {
		for _, name := range c.guardable() {
			group, err := initsys.UnitGroupOf(ctx, describe, name)
			if err != nil {
				return nil, err
			}
			if !mayGuard(&group.Unit) {
				continue
			}
			for _, u := range slices.DeleteFunc(group.All(), func(u *platform.Unit) bool { return !mayGuard(u) }) {
				g := guard{permit: name, services: c.Services, named: u == &group.Unit, loaded: u.Load == "loaded"}
				g.read, g.enabled = slices.ContainsFunc(u.Setup.DropIns, unitguard.IsGuard), u.File == "enabled"
				first, seen := wanted[u.Name]
				shared[u.Name] = shared[u.Name] || seen && !slices.Equal(first.services, g.services)
				if !seen || g.named {
					wanted[u.Name] = g
				}
			}
		}
	}
	maps.DeleteFunc(wanted, func(unit string, g guard) bool { return shared[unit] && !g.named })
	return wanted, nil
}

// guardable returns the units of a claim whose names can be those of files.
func (c Claim) guardable() []string {
	return slices.DeleteFunc(slices.Clone(c.Units), func(unit string) bool { return !initsys.IsUnitName(unit) })
}

// Guard guards the units of some claims, and makes sure that systemd knows it.
func (n Node) Guard(ctx context.Context, place unitguard.Place, claims []Claim) error {
	if !n.HasUnits() {
		return nil
	}
	wanted, err := n.wantedGuards(ctx, claims)
	if err != nil || len(wanted) == 0 {
		return err
	}
	present, err := place.List(n.Env.FS)
	if err != nil {
		return err
	}
	outdated := false
	for _, unit := range slices.Sorted(maps.Keys(wanted)) {
		g := wanted[unit]
		if present[unit] == g.permit {
			outdated = outdated || g.loaded && !g.read // An earlier reload has failed, or was never reached.
			continue
		}
		failure := place.Write(n.Env.FS, unit, g.permit)
		outdated = outdated || failure == nil
		err = errors.Join(err, failure) // The other units still get their guards.
	}
	if err == nil && place == unitguard.Lasting { // Those of the takeover have done their job.
		var removed bool
		removed, err = n.removeGuards(unitguard.UntilBoot, guardOf(claims))
		outdated = outdated || removed
	}
	if outdated {
		err = errors.Join(err, unitguard.Reload(ctx, n.Env.Runner))
	}
	return err
}

// Unguard removes the guards that none of the claims has. A part keeps its guard for as long as its unit does, because
// systemd shows only the parts that it has loaded.
func (n Node) Unguard(ctx context.Context, place unitguard.Place, claims []Claim) error {
	if !n.HasUnits() {
		return nil
	}
	claimed := guardOf(claims)
	removed, err := n.removeGuards(place, func(unit, permit string) bool { return !claimed(unit, permit) })
	return errors.Join(err, unitguard.ReloadAfterRemoval(ctx, n.Env, removed))
}

// guardOf returns a test of whether a guard belongs to one of the claims.
func guardOf(claims []Claim) func(unit, permit string) bool {
	claimed := map[string]bool{}
	for _, c := range claims {
		for _, unit := range c.Units {
			claimed[unit] = true
		}
	}
	return func(unit, permit string) bool { return claimed[unit] || claimed[permit] }
}

func (n Node) removeGuards(place unitguard.Place, chosen func(unit, permit string) bool) (removed bool, err error) {
	present, err := place.List(n.Env.FS)
	for _, unit := range slices.Sorted(maps.Keys(present)) {
		if chosen(unit, present[unit]) {
			failure := place.Remove(n.Env.FS, unit)
			removed, err = removed || failure == nil, errors.Join(err, failure)
		}
	}
	return removed, err
}

// Unguarded reports the enabled units of some claims that have no guard, as before the cluster's first start. It
// leaves it to Inspect to say that systemd does not answer.
func (n Node) Unguarded(ctx context.Context, claims []Claim) (found []finding.Finding) {
	if !n.HasUnits() {
		return nil
	}
	wanted, _ := n.wantedGuards(ctx, claims)
	for _, unit := range slices.Sorted(maps.Keys(wanted)) {
		if g := wanted[unit]; g.enabled && !g.read {
			found = append(found, finding.Finding{
				Level: finding.Warning, Remedy: `run "haobox node start" there; rgmanager then guards it`,
				Text: fmt.Sprintf("%s is enabled on %s, and has no guard yet: a boot can start a second instance",
					unit, n.Name),
			})
		}
	}
	return found
}

// SiblingUnits returns the units that the cluster starts for the service of a resource, if that has one itself.
func SiblingUnits(n *resource.Node) (units []string) {
	if !claim(n).Own {
		return nil
	}
	for n.Parent != nil {
		n = n.Parent
	}
	n.All(func(x *resource.Node) {
		if c := claim(x); c.Own {
			units = append(units, c.guardable()...)
		}
	})
	return units
}

// Permits says for which services this node may start each unit. It has the units that the cluster starts itself.
type Permits map[string][]string

// PermitsOf returns the permits that some claims can have.
func PermitsOf(claims []Claim) Permits {
	p := Permits{}
	for _, c := range claims {
		if !c.Own {
			continue
		}
		for _, unit := range c.guardable() {
			p[unit] = append(p[unit], c.Services...)
		}
	}
	return p
}

// Align grants the permits of the services that are started here, and revokes those of the services that are not here
// at all. The agents do both at a start and a stop, but a service is also adopted, or given up, without them.
func (p Permits) Align(files platform.FS, here []api.SavedService) error {
	if len(p) == 0 {
		return nil
	}
	granted, err := unitguard.Granted(files)
	if err != nil {
		return fmt.Errorf("list the permitted units: %w", err)
	}
	started := map[string]bool{}
	for _, s := range here {
		started[s.Name] = s.Started
	}
	isHere := func(service string) bool { _, listed := started[service]; return listed }
	for unit := range granted {
		if !slices.ContainsFunc(p[unit], isHere) {
			err = errors.Join(err, unitguard.Revoke(files, unit))
		}
	}
	for unit, services := range p {
		if !granted[unit] && slices.ContainsFunc(services, func(service string) bool { return started[service] }) {
			err = errors.Join(err, unitguard.Grant(files, unit))
		}
	}
	return err
}
