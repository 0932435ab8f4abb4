//go:build !linux

// This file has stubs for the commands that exist only on Linux, so that the rest of haobox builds on other systems.

package haobox

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
)

func (hostCommands) storage() *cli.Command { return linuxOnly("storage") }

func (backupCommands) restore() *cli.Command { return linuxOnly("restore") }

// rollCommand has the fields that the portable code sets.
type rollCommand struct {
	connection
	args []string
}

func (rollCommand) command() *cli.Command { return linuxOnly("roll") }

func (securityCommands) trust() *cli.Command { return linuxOnly("trust") }

func (setupCommands) initCluster() *cli.Command { return linuxOnly("init") }
func (setupCommands) invite() *cli.Command      { return linuxOnly("invite") }
func (setupCommands) invitations() *cli.Command { return linuxOnly("invitations") }
func (setupCommands) join() *cli.Command        { return linuxOnly("join") }

func qdeviceCommand(connection) *cli.Command { return linuxOnly("device") }

type luciCommands struct{ terminal }

func (luciCommands) command() *cli.Command { return linuxOnly("luci") }

// linuxOnly returns a hidden command that only says that it needs Linux.
func linuxOnly(name string) *cli.Command {
	return &cli.Command{Name: name, Hidden: true, Action: func(c *cli.Context) error {
		return cmdline.Fail("%s runs on Linux only", c.Command.HelpName)
	}}
}

func (hostCommands) runAgents(context.Context) error {
	return errors.New("fenced runs on Linux only")
}

func (importCommand) runAdoption(*cli.Context) error {
	return cmdline.Fail("haobox config import: --adopt and --undo run on Linux only")
}
