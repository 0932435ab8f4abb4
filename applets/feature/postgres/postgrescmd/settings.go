package postgrescmd

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	pgservice "github.com/haobox/haobox/applets/feature/postgres/service"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/shell"
)

// sharedFlags returns more, and the options of all commands that change the shared configuration of a database. That
// is the settings and the pg_hba.conf rules which cluster.conf holds for the primary and all standbys.
func sharedFlags(more ...cli.Flag) []cli.Flag {
	return append(more, haobox.DryRunFlag(), haobox.JSONFlag(),
		haobox.ServiceWait(service.DefaultWait, "the instances"),
		&cli.BoolFlag{Name: "force", Usage: "change cluster.conf even if a node reports a problem"})
}

// postgresSet is "haobox postgres set".
func (pc postgresCommands) postgresSet() *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "change settings on the primary and all standbys, or list them",
		ArgsUsage: "NAME [SETTING=VALUE...]",
		Description: "Example: haobox postgres set db work_mem=64MB max_connections=200\n\nSETTING= removes a " +
			"setting, so that postgresql.conf applies again. All nodes validate the values first. " +
			"Nothing is restarted; the command reports where a restart is pending.",
		Flags: sharedFlags(),
		Action: haobox.Action(1, haobox.AnyNumber, func(c *cli.Context) error {
			if c.NArg() > 1 {
				r, err := haobox.Call(c, pc.Session, pgservice.PostgresSet, pgservice.SettingsChange{
					Name: haobox.ServiceName(c), Settings: c.Args().Tail(),
					ChangeOptions: haobox.ChangeOptions(c), Waiting: haobox.Waiting(c),
				})
				if err != nil {
					return err
				}
				return pc.printShared(c, r)
			}
			list, err := haobox.Call(c, pc.Session, pgservice.PostgresShow, haobox.ServiceName(c))
			if err != nil {
				return err
			}
			text := ""
			for _, s := range list.Settings {
				text += s.String() + "\n"
			}
			return pc.Result(c, list, cmp.Or(text, "cluster.conf has no settings for "+list.Name+".\n"))
		}),
	}
}

// postgresHBA is "haobox postgres hba".
func (pc postgresCommands) postgresHBA() *cli.Command {
	var add, remove []string
	collect := func(name, text string, to *[]string) cli.Flag {
		return &cmdline.FuncFlag{Name: name, Arg: "LINE", Usage: text,
			Set: cmdline.NeverFails(func(line string) { *to = append(*to, line) })}
	}
	return &cli.Command{
		Name: "hba", Usage: "change pg_hba.conf rules on the primary and all standbys, or list them",
		ArgsUsage: "NAME",
		Description: "Example: haobox postgres hba db --add 'host shop shop 10.0.0.0/24 scram-sha-256'\n\nThese " +
			"rules follow each node's own, and the first match wins. All nodes validate them first.",
		Flags: sharedFlags(collect("add", "append this line", &add), collect("remove", "remove this line", &remove)),
		Action: haobox.Action(1, 1, func(c *cli.Context) error {
			if len(add) > 0 || len(remove) > 0 {
				r, err := haobox.Call(c, pc.Session, pgservice.PostgresHBA, pgservice.RulesChange{
					Name: haobox.ServiceName(c), Add: add, Remove: remove,
					ChangeOptions: haobox.ChangeOptions(c), Waiting: haobox.Waiting(c),
				})
				if err != nil {
					return err
				}
				return pc.printShared(c, r)
			}
			list, err := haobox.Call(c, pc.Session, pgservice.PostgresShow, haobox.ServiceName(c))
			if err != nil {
				return err
			}
			none := "cluster.conf has no pg_hba.conf rules for " + list.Name + "."
			return pc.Result(c, list, cmp.Or(strings.Join(list.Rules, "\n"), none)+"\n")
		}),
	}
}

// printShared prints how far each instance has applied a change of the shared configuration.
func (pc postgresCommands) printShared(c *cli.Context, r pgservice.SharedResult) error {
	switch {
	case c.Bool("dry-run") && r.Change.Changed:
		return pc.Result(c, r, haobox.ChangeText(r.Change)+"All nodes accept the change; nothing was done.\n")
	case c.Bool("dry-run"):
		return pc.Result(c, r, r.Name+" is already configured that way; nothing would change.\n")
	}
	text, advice := "", ""
	for _, instance := range r.Instances {
		state := "has applied it"
		if !instance.Running {
			state = "will apply it when its server starts"
		} else if instance.Pending != "" {
			state = instance.Pending
			advice = fmt.Sprintf("Run \"haobox service restart %s\" at a convenient time.\n", shell.Word(r.Name))
		}
		text += fmt.Sprintf("%s@%s %s.\n", r.Name, instance.Node, state)
	}
	return pc.Result(c, r, text+advice)
}
