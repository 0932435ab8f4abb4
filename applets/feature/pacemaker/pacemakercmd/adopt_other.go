//go:build !linux

package pacemakercmd

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
)

func (importCommand) runAdoption(*cli.Context) error {
	return cmdline.Fail("haobox config import: --adopt and --undo run on Linux only")
}
