//go:build linux

package systemd

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/platform"
)

// setup returns what a unit needs from its machine: files, programs and accounts. p holds the unit's D-Bus properties,
// whose types org.freedesktop.systemd1(5) gives. A list of structures is decoded as rows of fields. A property that is
// missing counts as empty.
func (p properties) setup() platform.UnitSetup {
	list := func(name string) []string { all, _ := p[name].([]string); return all }
	rows := func(name string) [][]any { all, _ := p[name].([][]any); return all }
	binds := slices.Concat(rows("BindPaths"), rows("BindReadOnlyPaths"), rows("MountImages"), rows("ExtensionImages"))
	changesRoot := p.text("RootDirectory") != "" || p.text("RootImage") != ""
	s := platform.UnitSetup{
		Fragment: p.text("FragmentPath"), DropIns: list("DropInPaths"), Words: list("Environment"),
		ConfigDirs: list("ConfigurationDirectory"), Groups: list("SupplementaryGroups"),
		OwnRoot: changesRoot || len(binds) > 0,
	}
	// A row has the path, and whether a missing file is ignored.
	for _, row := range rows("EnvironmentFiles") {
		file, _ := row[0].(string)
		s.EnvironmentFiles = append(s.EnvironmentFiles, platform.UnitFile{Path: file, Optional: row[1] == true})
	}
	// A row begins with the program, its arguments, and whether its failure is ignored.
	for _, row := range slices.Concat(rows("ExecStartPre"), rows("ExecStart"), rows("ExecStartPost")) {
		program, _ := row[0].(string)
		arguments, _ := row[1].([]string)
		s.Commands = append(s.Commands, platform.UnitFile{Path: program, Optional: row[2] == true})
		s.Words = append(s.Words, arguments...)
	}
	// A row begins with the kind, whether it is one of several alternatives, whether it is negated, and the parameter.
	for _, row := range slices.Concat(rows("Conditions"), rows("Asserts")) {
		if file, _ := row[3].(string); strings.HasPrefix(file, "/") {
			optional := row[1] == true || row[2] == true
			s.Conditions = append(s.Conditions, platform.UnitFile{Path: file, Optional: optional})
		}
	}
	if p["DynamicUser"] != true { // With DynamicUser, systemd creates the accounts itself.
		s.Users = strings.Fields(p.text("User"))
		s.Groups = append(s.Groups, strings.Fields(p.text("Group"))...)
	}
	return s
}
