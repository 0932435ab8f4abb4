// Package postgrescmd is the feature "postgres", with the command line of "haobox postgres".
package postgrescmd

import (
	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/feature"
	"github.com/haobox/haobox/applets/feature/postgres"
	pgservice "github.com/haobox/haobox/applets/feature/postgres/service"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/applets/rgmanager/agents"
)

// Feature replicates a PostgreSQL database.
var Feature = feature.Feature{
	Commands:   []haobox.Command{{After: "service", New: command}},
	Operations: pgservice.Operations,
	Agents:     []agents.Kind{postgres.Kind},
}

// postgresCommands are the subcommands of "haobox postgres".
type postgresCommands struct{ haobox.Session }

func command(s haobox.Session) *cli.Command {
	pc := postgresCommands{s}
	return &cli.Command{
		Name: "postgres", Usage: "configure, rebuild, restore and upgrade a replicated PostgreSQL database",
		Subcommands: []*cli.Command{
			// Sorted by name.
			pc.Remote(pc.postgresHBA()),
			pc.Remote(pc.WithDeclinedRun(pc.postgresRebuild())),
			pc.postgresRestore(),
			pc.Remote(pc.postgresSet()),
			pc.WithDeclinedRun(pc.postgresUpgrade()),
		},
	}
}
