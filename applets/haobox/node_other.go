//go:build !linux

package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
)

func (tool) storage() *cli.Command   { return linuxOnly("storage") }
func (tool) testAlert() *cli.Command { return linuxOnly("test-alert") }

func linuxOnly(name string) *cli.Command {
	return &cli.Command{Name: name, Hidden: true, Action: func(*cli.Context) error { return cmdline.Fail("haobox %s runs on Linux only", name) }}
}
