//go:build linux

// This file is the command line of the resource agents.

package rgtools

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// RunAgent runs a resource agent. Its only option is help. The agent judges all other
// words, because the exit status for a wrong one is part of the OCF protocol.
func RunAgent(ctx context.Context, env platform.Env, kind agents.Kind, args []string) error {
	const watchInterfaces = false // That pays only in a process that stays, and an agent exits after one action.
	machine, release := resourceexec.AgentMachine(watchInterfaces)
	defer release()
	agent := kind.New(machine)
	return cmdline.Dialect{FaultsAreOperands: true}.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: agent.Usage(args[0]),
		BashComplete: func(*cli.Context) {
			fmt.Fprintln(env.Stdout, strings.Join(agent.ActionNames(), "\n"))
		},
		Action: func(c *cli.Context) error {
			return exit.With(agent.Main(ctx, env, append([]string{args[0]}, c.Args().Slice()...)))
		},
	}, args)
}
