package haobox

import "github.com/urfave/cli/v2"

// postgres is "haobox postgres".
func (t tool) postgres() *cli.Command {
	return &cli.Command{
		Name: "postgres", Usage: "configure, rebuild, restore and upgrade a replicated PostgreSQL",
		Subcommands: []*cli.Command{
			// Sorted by name.
			t.postgresHBA(),
			t.postgresRebuild(),
			t.postgresRestore(),
			t.postgresSet(),
			t.postgresUpgrade(),
		},
	}
}
