package rivals

import (
	"context"
	"path"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/agents/initsys"
	"github.com/haobox/haobox/internal/util/severity"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// This file finds the systemd units that could run a resource a second time, outside the cluster: those that are
// running, those that a trigger (a socket, timer or path unit) can start, and those that a boot starts.
//
// A "claim" names the units of a resource, which only the cluster may start. It is Own if the cluster starts these
// very units, and not the same server in another way. It is Required if the resource cannot start without its unit,
// and then has exactly one. A unit group is a claimed unit with its parts and triggers. An "umbrella" is a unit that
// only starts its parts, such as Debian's postgresql.service.
//
// An inspection with beforeStart is about resources that the cluster has yet to take over. The second argument of
// inspection.add lists services: the finding is dropped if the cluster is running one of them here. remedyWith gives
// the last finding a systemctl command that haobox can run.

// bootTargets are those that a boot reaches, bootup(7).
var bootTargets = []string{
	"sysinit.target", "basic.target", "multi-user.target", "graphical.target", "default.target",
	"sockets.target", "timers.target", "paths.target", "local-fs.target", "remote-fs.target", "haobox-cluster.target",
}

// checkUnits examines the units of the claims.
func (s *inspection) checkUnits(ctx context.Context, claims []Claim) error {
	if !s.Units.Running() {
		for i := range claims {
			s.reportNoSystemd(&claims[i])
		}
		return nil
	}
	if !s.ownsUnits() {
		return nil
	}
	describe := cached(s.Units.Describe)
	type claimed struct {
		*Claim
		*initsys.UnitGroup
	}
	var all []claimed
	owners := map[string][]string{} // by unit: the services that start it themselves
	for i, c := range claims {
		for _, name := range c.Units {
			group, err := initsys.UnitGroupOf(ctx, describe, name)
			if err != nil {
				return err
			}
			all = append(all, claimed{&claims[i], group})
			for _, u := range group.All() {
				if c.Own {
					owners[u.Name] = append(owners[u.Name], c.Services...)
				}
			}
		}
	}
	for _, x := range all {
		s.checkInstalled(x.Claim, &x.Unit)
		s.checkAlias(x.Claim, &x.Unit)
		s.checkRunning(x.Claim, x.UnitGroup, owners)
		if err := s.checkEnabled(ctx, describe, x.Claim, x.UnitGroup); err != nil {
			return err
		}
	}
	return nil
}

// MissingUnits returns, by resource, why the units of claims could not be started. All claims must be Required. It
// leaves out what it cannot find out.
func (n Node) MissingUnits(ctx context.Context, claims []Claim) map[string]api.Finding {
	if len(claims) == 0 {
		return nil
	}
	names := make([]string, len(claims))
	for i, c := range claims {
		names[i] = c.Units[0]
	}
	units := make([]platform.Unit, len(claims))
	running := n.Units.Running()
	if running {
		var err error
		units, err = n.Units.Describe(ctx, names...)
		if err != nil || !n.ownsUnits() {
			return nil
		}
	}
	missing := map[string]api.Finding{}
	for i := range claims {
		s := &inspection{Node: n}
		if running {
			s.checkInstalled(&claims[i], &units[i])
		} else {
			s.reportNoSystemd(&claims[i])
		}
		for _, x := range s.all {
			missing[claims[i].Resource] = x.Finding
		}
	}
	return missing
}

// HasUnits reports whether the node runs systemd.
func (n Node) HasUnits() bool { return n.Units.Running() && n.ownsUnits() }

// ownsUnits reports whether the machine's units are those of the node. They are not if it has a root of its own.
func (n Node) ownsUnits() bool {
	_, err := n.Env.FS.Stat("/run/systemd/system")
	return err == nil
}

// reportNoSystemd reports a claim that needs systemd, which is not running.
func (s *inspection) reportNoSystemd(c *Claim) {
	if c.Required {
		s.add(severity.Problem, nil, "", "%s cannot start on %s, which does not run systemd", c.Resource, s.Name)
	}
}

// cached returns a Describe that asks systemd about each unit only once.
func cached(describe initsys.Describe) initsys.Describe {
	known := map[string]platform.Unit{}
	return func(ctx context.Context, names ...string) (out []platform.Unit, err error) {
		missing := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return known[name].Name != "" })
		if len(missing) > 0 {
			found, err := describe(ctx, missing...)
			if err != nil {
				return nil, err
			}
			for i, name := range missing {
				known[name] = found[i]
			}
		}
		for _, name := range names {
			out = append(out, known[name])
		}
		return out, nil
	}
}

// checkInstalled reports a unit that the cluster needs and cannot start.
func (s *inspection) checkInstalled(c *Claim, u *platform.Unit) {
	if !c.Required || u.Load == "loaded" {
		return
	}
	why, fix := "is "+u.Load, "systemctl status "+shell.Word(u.Name)
	switch u.Load {
	case "not-found":
		why, fix = "is missing", "install the unit, then run systemctl daemon-reload"
	case "masked":
		fix = "systemctl unmask " + shell.Word(u.Name)
	}
	s.add(severity.Problem, nil, fix, "%s %s on %s: %s cannot start there", u.Name, why, s.Name, c.Resource)
}

// checkAlias reports a unit that the cluster would no longer find once it is disabled.
func (s *inspection) checkAlias(c *Claim, u *platform.Unit) {
	if !c.Required || u.Name == c.Units[0] {
		return
	}
	if s.beforeStart && u.File == "enabled" {
		s.add(severity.Problem, nil, "", `%s is only an alias on %s, which is lost when the unit is disabled; `+
			`write unit="%s" instead`, c.Units[0], s.Name, u.Name)
	}
}

// checkRunning reports second instances, and the triggers that wait to start one.
func (s *inspection) checkRunning(c *Claim, group *initsys.UnitGroup, owners map[string][]string) {
	for _, u := range group.Members() {
		if u.Alive() && !initsys.IsUmbrella(u) {
			fix := "systemctl stop " + shell.Word(u.Name)
			if u.Down() { // systemd counts it as stopped, but some of its processes are left.
				fix = "systemctl kill " + shell.Word(u.Name)
			}
			s.add(severity.Problem, owners[u.Name], fix,
				"%s is running on %s outside the cluster: it may be a second instance of %s",
				u.Name, s.Name, c.Resource)
			s.remedyWith("stop", u.Name)
		}
	}
	for _, u := range group.Triggers {
		if !u.Down() {
			s.add(severity.Warning, owners[u.Name], "systemctl stop "+shell.Word(u.Name),
				"%s is active on %s: it can trigger a second instance of %s", u.Name, s.Name, c.Resource)
			s.remedyWith("stop", u.Name)
		}
	}
}

// checkEnabled reports the units that make a boot start a unit of a group.
func (s *inspection) checkEnabled(
	ctx context.Context, describe initsys.Describe, c *Claim, group *initsys.UnitGroup,
) error {
	for _, u := range group.All() {
		startsNothing := !c.Own && initsys.IsUmbrella(u) // An umbrella does nothing without its parts.
		if u.Load != "loaded" || startsNothing {
			continue
		}
		causes, err := bootCauses(ctx, describe, u)
		if err != nil {
			return err
		}
		for _, cause := range causes {
			s.reportBootCause(c, group, u.Name, cause)
		}
	}
	return nil
}

// reportBootCause reports an enabled unit, cause, that makes a boot start the unit named started in a group. If cause
// belongs to the group and systemctl can disable it, that is the remedy.
func (s *inspection) reportBootCause(c *Claim, group *initsys.UnitGroup, started string, cause platform.Unit) {
	endedByAgent := s.beforeStart && c.EndsAutostart && cause.Name == "postgresql.service"
	if endedByAgent { // The first start of the resource will end this autostart.
		return
	}
	fix, byHand := autostartFix(cause)
	inGroup, level := group.Has(cause.Name), severity.Warning
	takesOver := s.beforeStart && c.Own
	switch {
	case !inGroup: // The node may need that unit for something else.
		fix += ", or keep it from starting " + started
	case byHand && takesOver: // The takeover cannot disable it.
		level = severity.Problem
	}
	s.add(level, nil, fix, "%s is enabled on %s: after a boot it can start a second instance of %s",
		cause.Name, s.Name, c.Resource)
	canDisable := !byHand && cause.File != "static"
	if inGroup && canDisable {
		s.remedyWith("disable", cause.Name)
	}
}

// autostartFix says how to keep a boot from starting a unit. byHand means that "systemctl disable" would succeed and
// change nothing, as it does for every generated unit except that of an init script.
func autostartFix(u platform.Unit) (fix string, byHand bool) {
	generated := u.File == "generated"
	isMount := slices.Contains([]string{".mount", ".automount"}, path.Ext(u.Name))
	hasOwnSource := u.Source != "" && path.Base(path.Dir(u.Source)) != "init.d"
	switch {
	case generated && isMount:
		return fstabFix, true
	case generated && hasOwnSource:
		return "remove the [Install] section from " + shell.Word(u.Source) + ", then run systemctl daemon-reload", true
	}
	return "systemctl disable " + shell.Word(u.Name), false
}

// bootCauses returns the enabled units that start u at a boot: u itself, or units that want it.
// The state of u's own file does not tell: postgresql@15-main.service is "enabled-runtime" even
// when nothing starts postgresql.service.
func bootCauses(ctx context.Context, describe initsys.Describe, u *platform.Unit) (causes []platform.Unit, err error) {
	atBoot := func(name string) bool { return slices.Contains(bootTargets, name) }
	seen := map[string]bool{u.Name: true}
	for queue := []platform.Unit{*u}; len(queue) > 0; queue = queue[1:] {
		u := queue[0]
		// Until systemd reloads, the file's state is newer than the dependencies.
		wantedAtBoot := u.File != "disabled" && slices.ContainsFunc(u.WantedBy, atBoot)
		justEnabled := u.File == "enabled" && len(u.WantedBy) == 0
		if wantedAtBoot || justEnabled {
			causes = append(causes, u)
		}
		var names []string
		for _, name := range u.WantedBy {
			if !seen[name] && !atBoot(name) {
				seen[name] = true
				names = append(names, name)
			}
		}
		next, err := describe(ctx, names...)
		if err != nil {
			return nil, err
		}
		queue = append(queue, next...)
	}
	return causes, nil
}
