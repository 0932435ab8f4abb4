package fenceexec

import (
	"strings"
	"testing"
)

// The outputs are those of fence-agents 4.12.1, where a name says so.
func TestStatement(t *testing.T) {
	t.Parallel()
	const at = "2026-12-29 16:22:46,514 "
	for name, tc := range map[string]struct{ output, reason string }{
		"fence_virsh without its key": {
			at + "ERROR: Failed: Identity file /k does not exist\n" + at + "ERROR: Please use '-h' for usage",
			"Failed: Identity file /k does not exist"},
		"fence_virsh with an unknown option": {
			"WARNING:root:Parse error: Ignoring unknown option 'a=1'\nERROR:root:Unable to connect",
			"Unable to connect"},
		"a logout after the error": {at + "ERROR: no such plug\n" + at + "DEBUG: Sent: quit\nbye", "no such plug"},
		"an exception after an error": {
			at + "ERROR: retrying\n" + traceback + "\nFile \"x\", line 1\nKeyError: 'a'", "KeyError: 'a'"},
		"a script":       {"begin\nunknown option -x\nTry 'x --help' for more information.", "unknown option -x"},
		"only a hint":    {"Please use '-h' for usage", "Please use '-h' for usage"},
		"only a warning": {at + "WARNING: slow", "slow"},
		"a long line": {"GET " + strings.Repeat("ä", 400) + " refused",
			"GET " + strings.Repeat("ä", 96) + " ... " + strings.Repeat("ä", 94) + " refused"},
	} {
		var s explanation
		for line := range strings.SplitSeq(tc.output, "\n") {
			s.add(line)
		}
		if s.reason != tc.reason {
			t.Errorf("%s: the reason is %q, want %q", name, s.reason, tc.reason)
		}
	}
}
