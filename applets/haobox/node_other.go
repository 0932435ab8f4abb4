//go:build !linux

// This file has stubs for the commands that exist only on Linux, so that the rest of haobox builds on other systems.

package haobox

import (
	"context"
	"errors"

	"github.com/urfave/cli/v2"
)

func (hostCommands) storage() *cli.Command { return LinuxOnly("storage") }

func (backupCommands) restore() *cli.Command { return LinuxOnly("restore") }

func (securityCommands) trust() *cli.Command { return LinuxOnly("trust") }

func (setupCommands) initCluster() *cli.Command { return LinuxOnly("init") }
func (setupCommands) invite() *cli.Command      { return LinuxOnly("invite") }
func (setupCommands) invitations() *cli.Command { return LinuxOnly("invitations") }
func (setupCommands) join() *cli.Command        { return LinuxOnly("join") }

func qdeviceCommand(connection) *cli.Command { return LinuxOnly("device") }

type luciCommands struct{ terminal }

func (luciCommands) command() *cli.Command { return LinuxOnly("luci") }

func (hostCommands) runAgents(context.Context) error {
	return errors.New("fenced runs on Linux only")
}
