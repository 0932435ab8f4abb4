// Package commandtest tests the commands from outside, as processes. It must import no applet, so that Go keeps its
// result for as long as the reduced binary stays the same (docs/adr/0145).
package commandtest

import (
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// TestScripts runs the scripts that TestScripts of the root package leaves out in "make test".
func TestScripts(t *testing.T) {
	t.Parallel()
	cmdtest.ReducedScripts(t, "../../../testdata")
}
