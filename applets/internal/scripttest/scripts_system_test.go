//go:build linux && system

package scripttest

import (
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// TestSystemScripts runs the scripts that need a kernel feature or somebody else's program.
func TestSystemScripts(t *testing.T) {
	t.Parallel()
	cmdtest.Scripts(t, testdata+"system", goldentest.Updating())
}
