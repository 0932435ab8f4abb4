//go:build !linux

package haobox

import (
	"context"

	"github.com/haobox/haobox/applets/internal/cmdline"
)

func (t tool) runKey(context.Context, bool) error {
	return cmdline.Fail("haobox key: corosync runs on Linux only")
}
