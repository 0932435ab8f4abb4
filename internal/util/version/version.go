// Package version holds the version of the binary.
package version

import (
	_ "embed" // For the file VERSION.
	"runtime/debug"
	"slices"
	"strings"
)

// file is the text of the file VERSION: the newest release or release candidate. tools/version reads it too.
//
//go:embed VERSION
var file string

// version is set by the linker: -X .../internal/util/version.version=1.2.3. The Makefile does that.
var version string

// String returns the version that the linker was given, or else that of the file VERSION. If the go command has
// recorded a revision without that version's tag, the revision follows after a plus sign.
func String() string {
	if version != "" {
		return version
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		info = &debug.BuildInfo{}
	}
	return withRevision(strings.TrimSpace(file), info.Main.Version)
}

// withRevision returns release, followed by the commit if module, the version that the go command has recorded, names
// one. For the release 1.2.3:
//
//	v1.2.3+dirty                               gives 1.2.3+dirty
//	v1.2.4-0.20250101000000-abcdef123456+dirty gives 1.2.3+abcdef123456.dirty
func withRevision(release, module string) string {
	if slices.Contains([]string{"", "(devel)", "v" + release}, module) {
		return release
	}
	// A pseudo-version ends with a dash and the revision, and perhaps with "+dirty".
	revision := strings.TrimPrefix(module, "v"+release+"+")
	revision = revision[strings.LastIndexByte(revision, '-')+1:]
	return release + "+" + strings.ReplaceAll(revision, "+", ".")
}
