package haobox

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
)

// hostCommands run helpers and checks on this machine.
type hostCommands struct{ terminal }

// agents is "haobox agents": it runs programs for the daemons that systemd confines.
func (hc hostCommands) agents() *cli.Command {
	return &cli.Command{
		Name:  "agents",
		Usage: "run fence agents and heuristics for fenced and qdiskd; haobox-agents.service calls this",
		Action: func(c *cli.Context) error {
			if c.NArg() > 0 {
				return exit.Errorf(cmdline.ExitUsage,
					"haobox agents: '%s' is an unexpected argument: it only runs programs for fenced and qdiskd",
					c.Args().First())
			}
			if err := hc.runAgents(c.Context); err != nil {
				return cmdline.Fail("haobox agents: %v", err)
			}
			return nil
		},
	}
}
