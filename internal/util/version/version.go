// Package version holds the version of the binary.
package version

import "runtime/debug"

// version is set by the linker: -X .../internal/util/version.version=v1.2.3. A source
// archive has no other way to tell it.
var version string

// String returns the version that the linker was given, or else what the go command
// recorded: the module's version, or the revision of the checkout. Without any of
// them it returns "unknown".
func String() string {
	if version != "" {
		return version
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		return recorded(info)
	}
	return "unknown"
}

// recorded writes a revision as tools/version does.
func recorded(info *debug.BuildInfo) string {
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	revision, dirty := "unknown", ""
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			revision = s.Value[:min(len(s.Value), 10)]
		case s.Key == "vcs.modified" && s.Value == "true":
			dirty = "-dirty"
		}
	}
	return revision + dirty
}
