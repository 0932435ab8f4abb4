// Package testskip has the only reasons for which a test of haobox may skip. None of
// them applies to a plain "go test ./...", which skips nothing.
//
// Each prints a line of an agreed form, which tools/testgate reads. Every other skip
// fails the system tests. A test that skipped in one stage must have passed in another,
// unless tools/testgate/absent says why no stage can run it.
package testskip

import (
	"os"
	"os/exec"
	"testing"
)

// GuestVariable is "1" in the environment of tests that run in a virtual
// machine of tools/vm: a real kernel and root, but few programs.
const GuestVariable = "HAOBOX_GUEST"

// Guest reports whether this process runs in a virtual machine of tools/vm.
func Guest() bool { return os.Getenv(GuestVariable) == "1" }

// IfForeign skips t in a virtual machine, which lacks the programs of the build
// machine. why says which ones the test needs.
func IfForeign(t testing.TB, why string) {
	t.Helper()
	if Guest() {
		t.Skipf("guest: %s", why)
	}
}

// IfShort skips t under go test -short, which the stage on the emulated kernel uses.
// why says what takes so long.
func IfShort(t testing.TB, why string) {
	t.Helper()
	if testing.Short() {
		t.Skipf("short: %s", why)
	}
}

// IfNoGuestProgram skips t in a virtual machine that was made without a program.
// Elsewhere the tests run in tools/cleanroom, which has all programs installed, so a missing one fails the test.
func IfNoGuestProgram(t testing.TB, programs ...string) {
	t.Helper()
	if !Guest() {
		return
	}
	for _, p := range programs {
		if _, err := exec.LookPath(p); err != nil {
			t.Skipf("guest: no %s", p)
		}
	}
}
