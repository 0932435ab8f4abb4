//go:build linux && (integration || system)

package scripttest

import (
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// TestIntegrationScripts runs the scripts that start daemons, or the many processes of a simulated AIX.
func TestIntegrationScripts(t *testing.T) {
	t.Parallel()
	cmdtest.Scripts(t, testdata+"integration", goldentest.Updating())
}
