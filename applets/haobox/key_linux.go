package haobox

import (
	"context"
	"fmt"

	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/config/corosyncconf"
)

// runKey makes a key. A running cluster switches to it without a pause.
func (t tool) runKey(ctx context.Context, force bool) error {
	change, err := assemble.Rollout(t.env).NewKey(ctx, force)
	if err != nil {
		return cmdline.Fail("haobox key: %v", err)
	}
	var text string
	switch change.Switched {
	case 0:
		text = "made " + corosyncconf.KeyPath + "; copy it to all nodes, mode 0400, before you start them\n"
	case 1:
		text = "this node uses a new key now\n"
	default:
		text = fmt.Sprintf("%d nodes use a new key now\n", change.Switched)
	}
	for _, node := range change.Absent {
		text += fmt.Sprintf("copy %s to %s before it starts, mode 0400\n", corosyncconf.KeyPath, node)
	}
	return cmdline.Print(t.env.Stdout, text)
}
