// Package demo is "haobox demo": it runs a cluster on one machine and shows what happens when parts of it fail.
//
// A demo is a tree of processes of this binary. The command starts the stage (stage_linux.go), which starts a
// simulated z/VM and one process for each node. The scene (scene_linux.go) is what the stage knows about them. An act
// (acts_linux.go) is one fault or command, with the wait for the recovery. The story is the text that the demo prints.
package demo

import (
	"errors"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/platform"
)

var errNoArguments = errors.New("it takes no arguments")

type tool struct {
	env platform.Env
	all []applet.Entry
}

// Command returns "haobox demo". all is the table of applets.
func Command(env platform.Env, all []applet.Entry) *cli.Command {
	t := tool{env: env, all: all}
	return &cli.Command{
		Name:  "demo",
		Usage: "see haobox in action, using only this machine",
		Description: "Without a command, runs the first demo. Demos install nothing, contact no other machine, " +
			"and touch nothing outside their own directory, which they remove. " +
			"That also holds for root on a cluster node.",
		Subcommands: append([]*cli.Command{t.demoFence(), t.demoKsys(), t.demoLuci(), t.demoPostgres(),
			t.demoService(), t.demoGuard()}, t.demoParts()...),
		Action: func(c *cli.Context) error {
			return t.runFenceDemo(c.Context, demoLogoff)
		},
	}
}
