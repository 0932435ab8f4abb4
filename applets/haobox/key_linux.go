package haobox

import (
	"context"

	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
)

// runKey makes a key. A running cluster switches to it without a pause.
func (t tool) runKey(ctx context.Context, force bool) error {
	change, err := assemble.Rollout(t.env).NewKey(ctx, force)
	if err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	return cmdline.Print(t.env.Stdout, change.Report())
}
