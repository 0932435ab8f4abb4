package haobox

import "github.com/urfave/cli/v2"

// postgresCommands are the subcommands of "haobox postgres".
type postgresCommands struct{ connection }

// postgres is "haobox postgres". remote marks a subcommand that also works from another machine, with --server.
// withDeclinedRun adds a --dry-run, which makes all checks and answers no to the first question.
func (pc postgresCommands) postgres() *cli.Command {
	return &cli.Command{
		Name: "postgres", Usage: "configure, rebuild, restore and upgrade a replicated PostgreSQL database",
		Subcommands: []*cli.Command{
			// Sorted by name.
			pc.remote(pc.postgresHBA()),
			pc.remote(pc.withDeclinedRun(pc.postgresRebuild())),
			pc.postgresRestore(),
			pc.remote(pc.postgresSet()),
			pc.withDeclinedRun(pc.postgresUpgrade()),
		},
	}
}
