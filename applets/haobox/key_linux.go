package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
)

// runKey makes a key. A running cluster switches to it without a pause.
func (sc securityCommands) runKey(c *cli.Context) error {
	change, err := assemble.Rollout(sc.env).NewKey(c.Context, c.Bool("force"))
	if err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	return sc.result(c, change, change.Report())
}
