//go:build linux

// This file collects the exit statuses: those that the manual pages name, and those of real calls.

package compattest

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/internal/util/cmdtest"
)

// calls is the folder of the scripts that make real calls. Each line "status N COMMAND" in them is also a fact, so a
// script cannot simply be adapted to a changed status.
const calls = snapshots + "statuses"

// TestExitStatuses makes the calls, through symlinks to the real binary.
func TestExitStatuses(t *testing.T) {
	t.Parallel()
	var names []string
	for _, e := range applets.All() {
		names = append(names, e.Name)
	}
	cmdtest.SymlinkScripts(t, top+calls, names)
}

var (
	statusCall    = regexp.MustCompile(`(?m)^status (\d+) (.*)$`)
	statusSection = regexp.MustCompile(`(?s)\n\.Sh EXIT STATUS\n(.*?)\n\.Sh `)
	// notAStatus finds the other numbers of that section: in references to pages, in times, and in "modulo 256".
	notAStatus = regexp.MustCompile(`(?m)^\.Xr .*|\d+ (seconds|minutes|s)\b|modulo \d+`)
	number     = regexp.MustCompile(`\b\d+\b`)
)

func collectExitStatuses(t *testing.T, f *facts) {
	for _, script := range glob(t, calls+"/*.txtar") {
		for _, m := range statusCall.FindAllStringSubmatch(read(t, script), -1) {
			f.add(path.Base(script), "exits with %s in %s", m[1], m[2])
		}
	}
	for _, page := range glob(t, "man/*.[58]") {
		section := statusSection.FindStringSubmatch(read(t, page))
		if section == nil || slices.Contains(notPromised, strings.TrimSuffix(path.Base(page), ".8")) {
			continue
		}
		for _, status := range number.FindAllString(notAStatus.ReplaceAllString(section[1], ""), -1) {
			f.add(page, "documents the exit status %s", status)
		}
	}
}
