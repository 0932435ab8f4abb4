// This file has the tree of commands. The help, the completion and the manual page all come from it.
//
// A "noun" is a command such as "node", and its "verbs" are its subcommands. A group of commands gets the connection
// if it talks to the cluster, or only the terminal if it works on this machine. remote marks a command and its
// subcommands as usable with --server, on a cluster behind the web console luci. All others refuse that option.

package haobox

import (
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/cmd/doctor"
	"github.com/haobox/haobox/applets/haobox/cmd/install"
	"github.com/haobox/haobox/applets/haobox/cmd/report"
)

// commands returns the top level, in the order of the help. To keep the help short, put a new command under one of the
// nouns.
func (t tool) commands() []*cli.Command {
	conn := t.connection
	return slices.Concat(
		underHeading("Get started",
			setupCommands{conn}.initCluster(),
			setupCommands{conn}.join(),
			t.help()),
		underHeading("Monitor",
			conn.remote(statusCommands{conn}.status()),
			conn.remote(statusCommands{conn}.why()),
			conn.remote(logsCommand{conn}.command()),
			doctor.Command(t.env),
			conn.remote(statusCommands{conn}.plan()),
			conn.remote(alertCommands{conn}.alert())),
		underHeading("Manage",
			conn.remote(serviceCommands{conn}.service()),
			t.node(), t.cluster(), t.fence(), t.quorum(), t.config(), t.security()),
		t.unlisted(),
	)
}

func underHeading(heading string, commands ...*cli.Command) []*cli.Command {
	for _, c := range commands {
		c.Category = heading
	}
	return commands
}

// unlisted returns the commands that units and scripts call.
func (t tool) unlisted() []*cli.Command {
	commands := []*cli.Command{
		hostCommands{t.terminal}.agents(),
		setupCommands{t.connection}.invitations(),
		hostCommands{t.terminal}.storage(),
		t.version(),
	}
	for _, c := range commands {
		c.Hidden = true
	}
	return commands
}

func (t tool) cluster() *cli.Command {
	conn := t.connection
	return &cli.Command{
		Name: "cluster", Usage: "start, stop and back up the cluster; maintenance mode, links, luci, metrics",
		Subcommands: []*cli.Command{
			lifecycleCommands{conn}.start(),
			lifecycleCommands{conn}.stop(),
			conn.remote(maintenanceCommands{conn}.maintenance()),
			conn.remote(operationCommands{conn}.command()),
			conn.remote(linkCommands{conn}.command()),
			luciCommands{t.terminal}.command(),
			conn.remote(metricsCommands{conn}.command()),
			backupCommands{conn}.backup(),
			backupCommands{conn}.restore(),
			report.Command(t.env),
			retireCommands{conn}.destroy(),
		},
	}
}

func (t tool) node() *cli.Command {
	conn := t.connection
	return extend(nodeCommands{conn}.node(), []*cli.Command{
		conn.remote(setupCommands{conn}.invite()),
		conn.remote(maintenanceCommands{conn}.idle()),
		conn.remote(attributeCommands{conn}.attribute()),
		t.unfence(),
		hostCommands{t.terminal}.environment(),
		install.Command(t.env, t.Applets),
		install.Uninstall(t.env, t.Applets),
	})
}

func (t tool) fence() *cli.Command {
	return extend(t.remote(fenceCommands{t.connection}.fence()), []*cli.Command{
		t.fenceHistory(),
		fileCommands{t.terminal}.zvmSetup(),
	})
}

func (t tool) quorum() *cli.Command {
	return &cli.Command{
		Name: "quorum", Usage: "add a tie-breaker: a quorum device or a quorum disk",
		Subcommands: []*cli.Command{
			qdeviceCommand(t.connection),
			quorumCommands{t.terminal}.qdisk(t.connection),
		},
	}
}

func (t tool) config() *cli.Command {
	files := fileCommands{t.terminal}
	return extend(t.remote(configCommands{t.connection}.config()), []*cli.Command{
		t.configCheck(),
		files.explain(),
		files.migrate(),
		files.corosyncConf(),
	})
}

func (t tool) security() *cli.Command {
	sc := securityCommands{t.connection}
	return &cli.Command{
		Name: "security", Usage: "manage passwords, the cluster key and trusted clients",
		Subcommands: []*cli.Command{t.remote(sc.secret()), sc.key(), sc.trust()},
	}
}

// extend adds verbs to a noun. They do not inherit its support for --server.
func extend(noun *cli.Command, verbs []*cli.Command) *cli.Command {
	noun.Subcommands = append(noun.Subcommands, verbs...)
	return noun
}
