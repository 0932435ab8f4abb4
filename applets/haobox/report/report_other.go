//go:build !linux

package report

import (
	"context"

	"github.com/haobox/haobox/applets/internal/cmdline"
)

func (t tool) writeReport(context.Context, string) error {
	return cmdline.Fail("haobox report: it knows Linux only")
}
