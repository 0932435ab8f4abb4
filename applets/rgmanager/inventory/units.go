package inventory

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/platform"
)

// This file adds the systemd units of an application to a survey, which collects what the application consists of on
// this node so that the nodes can be compared. From each unit it learns the "roots" (files and directories to compare)
// and the "uses" (units and accounts). A "lack" is something without which the unit cannot start here. The "parts" of
// a unit are the other units that belong to it, and its "triggers" are its socket, timer and path units.
//
// s.Units and s.Uses come from the request: the application's units, and the uses that other nodes have found. s.roots
// and s.uses collect this node's result. In s.uses the keys count; a value is true only for an account with which the
// application itself runs. s.fail keeps the first error of the survey, and ignores nil.

// addUnits examines the units of the application, with their parts and triggers.
func (s *survey) addUnits(ctx context.Context) {
	if !s.node.HasUnits() {
		return
	}
	for _, unit := range s.Units {
		group, err := initsys.UnitGroupOf(ctx, s.describe, unit.Name)
		if err != nil {
			s.fail(err)
			return
		}
		if unit.Required && group.Unit.Load == "masked" { // It names no files, so they would all seem to be missing.
			s.fail(fmt.Errorf("%s is masked", unit.Name))
			return
		}
		for _, u := range slices.DeleteFunc(group.All(), isTransient) {
			s.uses[inventorydiff.Unit+u.Name] = false
			s.addUnit(ctx, u)
			if unit.Required && group.Needs(u) {
				s.checkUnit(ctx, unit.Resource, u)
			}
			if u.Up() {
				s.running = append(s.running, u.Name)
				s.processes = append(s.processes, u.Processes...)
			}
		}
	}
	s.addUnitsOfOthers(ctx)
}

// isTransient reports whether a unit was made at run time, so that it has no files to compare.
func isTransient(u *platform.Unit) bool { return u.File == "transient" }

func (s *survey) describe(ctx context.Context, names ...string) ([]platform.Unit, error) {
	ctx, cancel := context.WithTimeout(ctx, agents.UnitQueryLimit)
	defer cancel()
	return s.node.Units.Describe(ctx, names...)
}

// addUnitsOfOthers examines the parts that only other nodes know. systemd forgets a part that is not running.
func (s *survey) addUnitsOfOthers(ctx context.Context) {
	for _, use := range s.Uses {
		name, isUnit := strings.CutPrefix(use, inventorydiff.Unit)
		if _, known := s.uses[use]; known || !isUnit {
			continue
		}
		units, err := s.describe(ctx, name)
		s.fail(err)
		for i := range units {
			s.addUnit(ctx, &units[i])
		}
	}
}

// configPath finds the paths below /etc in an argument or an assignment.
var configPath = lazyregexp.New(`(?:^|[\s=:,"']|^-\w)(/etc/[\w./@+-]+)`)

// addUnit notes the files, accounts and packages that a unit names.
func (s *survey) addUnit(ctx context.Context, u *platform.Unit) {
	// The unit is defined by its unit file, or by the file that this was generated from, such as an init script.
	definition := cmp.Or(u.Source, u.Setup.Fragment)
	s.roots[definition] = true
	s.roots["/etc/systemd/system/"+u.Name+".d"] = true // systemd knows a new drop-in only after a reload.
	for _, file := range u.Setup.DropIns {
		if isOwnDropIn(u, file) {
			s.roots[file] = true
		}
	}
	for _, file := range u.Setup.EnvironmentFiles {
		for _, match := range s.files.glob(file.Path) {
			s.roots[match] = true
		}
	}
	// By custom, the configuration of "web@1.service" has the name "web".
	name, _, _ := strings.Cut(strings.TrimSuffix(u.Name, path.Ext(u.Name)), "@")
	customary := []string{name, name + ".conf", "default/" + name, "sysconfig/" + name}
	for _, file := range slices.Concat(customary, u.Setup.ConfigDirs) {
		s.addConfig(path.Join("/etc", file))
	}
	for _, word := range u.Setup.Words {
		for _, match := range configPath().FindAllStringSubmatch(word, -1) {
			s.addConfig(path.Clean(match[1]))
		}
	}
	s.addMentionsOf(u)
	for _, account := range accountsOf(u) {
		s.uses[account] = true
	}
	packaged := s.addPackageOf(ctx, definition)
	if !packaged {
		s.addPrograms(ctx, u)
	}
}

// addMentionsOf notes the paths in the conditions and the arguments of a unit.
func (s *survey) addMentionsOf(u *platform.Unit) {
	var all []mention
	for _, file := range u.Setup.Conditions {
		if strings.HasPrefix(file.Path, "/etc/") && !strings.ContainsAny(file.Path, "*?[") {
			s.addConfig(path.Clean(file.Path))
		}
		if !file.Optional {
			all = append(all, mention{path: path.Clean(file.Path), input: true})
		}
	}
	// A unit with its own root directory finds its files there. checkUnit knows which programs are optional.
	if !u.Setup.OwnRoot {
		for _, m := range findMentions(strings.Join(u.Setup.Words, "\n")) {
			isProgram := func(c platform.UnitFile) bool { return c.Path == m.path }
			if path.IsAbs(m.path) && !slices.ContainsFunc(u.Setup.Commands, isProgram) {
				all = append(all, m)
			}
		}
	}
	s.mentions = append(s.mentions, all...)
}

// isOwnDropIn reports whether a drop-in belongs to the application. Ours do not, nor do those for all units of a type.
func isOwnDropIn(u *platform.Unit, file string) bool {
	forAll := "."+path.Base(path.Dir(file)) == path.Ext(u.Name)+".d" // Its folder has a name such as service.d.
	return !forAll && !strings.Contains(path.Base(file), "haobox")
}

// addPrograms notes the packages of the programs that an administrator's own unit runs, or else those programs.
func (s *survey) addPrograms(ctx context.Context, u *platform.Unit) {
	for _, program := range u.Programs {
		file := s.findProgram(program)
		packaged := s.addPackageOf(ctx, file)
		if !packaged {
			s.roots[file] = true
		}
	}
}

// findProgram returns the path of a program that a unit may have named without one, or "".
func (s *survey) findProgram(name string) string {
	if path.IsAbs(name) {
		return name
	}
	for _, folder := range agents.ProgramFolders() {
		if file := path.Join(folder, name); !s.files.missing(file) {
			return file
		}
	}
	return ""
}

// accountsOf returns the accounts that a unit names. A number needs no account.
func accountsOf(u *platform.Unit) (all []string) {
	add := func(kind string, names []string) {
		for _, name := range names {
			if strings.Trim(name, "0123456789") != "" && name != "root" {
				all = append(all, kind+name)
			}
		}
	}
	add(inventorydiff.User, u.Setup.Users)
	add(inventorydiff.Group, u.Setup.Groups)
	return all
}

// checkUnit notes what systemd would refuse to start a unit without.
func (s *survey) checkUnit(ctx context.Context, resource string, u *platform.Unit) {
	needed := "is missing, and " + u.Name + " cannot start without it; "
	for _, file := range u.Setup.EnvironmentFiles {
		if s.lacksFile(file) {
			s.lack(resource, file.Path, needed+"create that environment file on "+s.node.Name)
		}
	}
	for _, file := range u.Setup.Commands {
		if !u.Setup.OwnRoot && s.lacksFile(file) { // A unit with its own root directory finds its programs there.
			s.lack(resource, file.Path, needed+"install that program on "+s.node.Name)
		}
	}
	for _, account := range accountsOf(u) {
		found := s.lookUp(ctx, account, keepShortfall) // keepShortfall is how long an absence stays in the cache.
		if found.id == "" {
			s.lack(resource, account, needed+s.adviseAccount(ctx, account))
		}
	}
}

// systemFolders hold only what is installed on each node.
var systemFolders = []string{"/etc", "/usr", "/bin", "/sbin", "/lib"}

// lacksFile reports whether a unit needs a file that does not exist, and that no start of the service would bring.
func (s *survey) lacksFile(file platform.UnitFile) bool {
	if file.Optional {
		return false
	}
	if !path.IsAbs(file.Path) {
		return s.findProgram(file.Path) == ""
	}
	if s.LateFiles && !isBelow(file.Path, systemFolders...) {
		return false // Another resource, such as a file system, may provide the file when the service starts.
	}
	return !slices.ContainsFunc(s.files.glob(file.Path), func(match string) bool { return !s.files.missing(match) })
}
