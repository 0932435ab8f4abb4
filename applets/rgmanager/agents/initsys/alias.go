package initsys

import (
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/platform"
)

// unitDirs are where systemd looks for a unit, in its order; see systemd.unit(5).
var unitDirs = []string{
	"/etc/systemd/system", "/run/systemd/system", "/run/systemd/generator", "/usr/local/lib/systemd/system",
	"/usr/lib/systemd/system", "/lib/systemd/system", "/run/systemd/generator.late",
}

// ResolveAlias returns the own name of a unit if name is an alias, and otherwise name. It reads the unit files,
// because systemd knows the Alias= of a unit only while that is enabled.
func ResolveAlias(files platform.FS, name string) string {
	unit := UnitName(name)
	for _, dir := range unitDirs {
		if _, err := files.Lstat(path.Join(dir, unit)); err != nil {
			continue
		}
		// The first file with the name decides. It is an alias if it is a link to another unit in one of unitDirs. For
		// a regular file, target becomes dir itself, which is no unit.
		target, _ := files.Readlink(path.Join(dir, unit))
		if !path.IsAbs(target) {
			target = path.Join(dir, target)
		}
		if slices.Contains(unitDirs, path.Dir(target)) && mayHaveAlias(path.Base(target), unit) {
			return path.Base(target)
		}
		return name
	}
	// No file has the name, so it may be the alias of a disabled unit. It is ambiguous if several declare it.
	owners := unitsWithAlias(files, unit)
	if len(owners) == 1 {
		return owners[0]
	}
	return name
}

// mayHaveAlias reports whether a file is another unit of the same type, and not a template.
func mayHaveAlias(file, alias string) bool {
	if file == alias || strings.Contains(file, "@.") {
		return false
	}
	return path.Ext(file) == path.Ext(alias)
}

// unitsWithAlias returns the units whose files declare an alias.
func unitsWithAlias(files platform.FS, alias string) (units []string) {
	for _, dir := range unitDirs {
		entries, _ := files.ReadDir(dir) // Most machines lack some of them.
		for _, e := range entries {
			if !e.Type().IsRegular() || !mayHaveAlias(e.Name(), alias) {
				continue
			}
			text, _ := files.ReadFile(path.Join(dir, e.Name())) // What cannot be read declares nothing.
			for line := range strings.Lines(string(text)) {
				key, value, _ := strings.Cut(line, "=")
				if strings.TrimSpace(key) == "Alias" && slices.Contains(strings.Fields(value), alias) {
					units = append(units, e.Name())
				}
			}
		}
	}
	slices.Sort(units)
	return slices.Compact(units)
}
