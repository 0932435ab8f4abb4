// This file has "haobox node environment", with which the units read /etc/sysconfig as a shell does.

package haobox

import (
	"errors"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/platform/shellvars"
)

// environment writes the variables of some files into the one that a unit names in EnvironmentFile=. A daemon cannot
// read them itself, because they may be closed to its user.
func (hc hostCommands) environment() *cli.Command {
	return &cli.Command{Name: "environment", ArgsUsage: "OUTPUT FILE...", Hidden: true,
		Action: action(2, anyNumber, func(c *cli.Context) error {
			settings, err := shellvars.Read(hc.env.FS, c.Args().Tail()...)
			for _, skipped := range settings.Skipped {
				fmt.Fprintln(hc.env.Stderr, skipped)
			}
			return errors.Join(err, settings.Export(c.Args().First()))
		})}
}
