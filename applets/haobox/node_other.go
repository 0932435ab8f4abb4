//go:build !linux

package haobox

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
)

func (tool) secret() *cli.Command    { return linuxOnly("secret") }
func (tool) storage() *cli.Command   { return linuxOnly("storage") }
func (tool) testAlert() *cli.Command { return linuxOnly("test-alert") }

func (tool) restore() *cli.Command { return linuxOnly("restore") }

func (tool) roll() *cli.Command { return linuxOnly("roll") }

func (tool) trust() *cli.Command { return linuxOnly("trust") }

func (tool) initCluster() *cli.Command { return linuxOnly("init") }
func (tool) invite() *cli.Command      { return linuxOnly("invite") }
func (tool) invitations() *cli.Command { return linuxOnly("invitations") }
func (tool) join() *cli.Command        { return linuxOnly("join") }

func qdeviceCommand(tool) *cli.Command { return linuxOnly("qdevice") }

type luciCommands struct{ tool tool }

func (luciCommands) command() *cli.Command { return linuxOnly("luci") }

func linuxOnly(name string) *cli.Command {
	return &cli.Command{Name: name, Hidden: true, Action: func(*cli.Context) error {
		return cmdline.Fail("haobox %s runs on Linux only", name)
	}}
}

func (t tool) runAgents(context.Context) error { return errors.New("fenced runs on Linux only") }

func (t tool) runKey(*cli.Context) error {
	return cmdline.Fail("haobox key: corosync runs on Linux only")
}

func (t tool) runAdoption(*cli.Context) error {
	return cmdline.Fail("haobox import: --adopt and --undo run on Linux only")
}
