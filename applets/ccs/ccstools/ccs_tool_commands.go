package ccstools

import (
	"cmp"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// inFlag returns the option that names the input file.
func inFlag() cli.Flag {
	return &cli.StringFlag{Name: "config", Aliases: []string{"c"}, Usage: "read `FILE` instead of " + config.Path}
}

// editFlags returns the options of every command that edits the configuration, followed by more.
func editFlags(more ...cli.Flag) []cli.Flag {
	return append([]cli.Flag{inFlag(),
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "write to `FILE`, - for standard output"}},
		more...)
}

// str returns an option that takes a string.
func str(long, short, usage string) cli.Flag {
	return &cli.StringFlag{Name: long, Aliases: []string{short}, Usage: usage}
}

// boolean returns an option that takes no value.
func boolean(long, short, usage string) cli.Flag {
	return &cli.BoolFlag{Name: long, Aliases: []string{short}, Usage: usage}
}

// commands returns the subcommands of ccs_tool.
func (t *toolCmd) commands() []*cli.Command {
	list := []*cli.Command{
		{Name: "help", Usage: "print the commands", Action: cli.ShowAppHelp,
			Flags: []cli.Flag{&cmdline.FuncFlag{Name: "help", Aliases: []string{"h"}, Instead: cli.ShowAppHelp}}},
		{Name: "query", Usage: "print the result of an XPath query on the configuration", ArgsUsage: "XPATH",
			Action: t.query,
			Flags:  []cli.Flag{boolean("lite", "n", "use the reduced path language")}},
		{Name: "addnode", Usage: "add a node", ArgsUsage: "NAME [name=value...]", Action: t.addNode,
			Flags: editFlags(str("nodeid", "n", "the node's `ID`"),
				str("votes", "v", "the node's `VOTES` (default: 1)"),
				str("altname", "a", "the node's `NAME` on the second ring"),
				str("fence", "f", "the `DEVICE` that fences the node"))},
		{Name: "addfence", Usage: "add a fence device", ArgsUsage: "NAME AGENT [name=value...]",
			Action: t.addPlain("fence", "agent"), Flags: editFlags()},
		{Name: "addservice", Usage: "add a service", ArgsUsage: "NAME [name=value...]", Action: t.addPlain("service"),
			Flags: editFlags(str("domain", "d", "the service's failover `DOMAIN`"),
				str("autostart", "a", "whether the service starts automatically: `0|1`"),
				str("exclusive", "x", "whether the service needs a node to itself: `0|1`"),
				str(resource.AttrRecovery, "r", "the service's recovery `POLICY`"))},
		{Name: "addscript", Usage: "add a shared script", ArgsUsage: "NAME FILE [name=value...]",
			Action: t.addPlain("script", "file"), Flags: editFlags()},
		{Name: "addip", Usage: "add a shared address", ArgsUsage: "ADDRESS [name=value...]", Action: t.addPlain("ip"),
			Flags: editFlags()},
		{Name: "addfs", Usage: "add a shared file system", ArgsUsage: "NAME DEVICE MOUNTPOINT [name=value...]",
			Action: t.addPlain("fs", "device", "mountpoint"), Flags: editFlags()},
		{Name: "addfdomain", Usage: "add a failover domain", ArgsUsage: "NAME NODE[:PRIORITY]...", Action: t.addDomain,
			Flags: editFlags(boolean("restricted", "r", "run services only on these nodes"),
				boolean("ordered", "p", "prefer nodes by their priority"),
				boolean("nofailback", "f", "do not fail back when a preferred node returns"))},
		t.list("lsnode", "list the nodes", lsNode),
		t.list("lsfence", "list the fence devices", lsFence),
		t.list("lsservice", "list the services", lsService),
		t.list("lsscript", "list the shared scripts", lsResource("script", "Name", "Path", "file")),
		t.list("lsip", "list the shared addresses", lsResource("ip", "IP Address", "Monitor Link", "monitor_link")),
		t.list("lsfs", "list the shared file systems", lsResource("fs", "Name", "Mountpoint", "mountpoint")),
		t.list("lsfdomains", "list the failover domains", lsDomains),
		{Name: "create", Usage: "create a new configuration", ArgsUsage: "NAME", Action: t.create,
			Flags: []cli.Flag{boolean("two-node", "2", "create a two-node cluster without a quorum disk"),
				str("nodes", "n", "add `N` nodes"),
				str("fence", "f", "add a fence device that uses `AGENT`"), inFlag()}},
		{Name: "addnodeids", Usage: "assign an ID to every node that has none", Action: t.addNodeIDs,
			Flags: editFlags(str("start", "n", "count from `START` (default: 1)"),
				str("multicast", "m", "also set the multicast `ADDRESS`"),
				boolean("verbose", "v", "print the assigned IDs"))},
	}
	for _, k := range edit.Kinds() {
		list = append(list,
			&cli.Command{
				Name: "del" + k.Word, Usage: "delete the named " + k.What, ArgsUsage: "NAME", Action: t.remove(k),
				Flags: editFlags(),
			})
	}
	return list
}

func toolUsage(c *cli.Context) error {
	return exit.Errorf(toolExitFailed, "usage: ccs_tool %s [options] %s", c.Command.Name, c.Command.ArgsUsage)
}

func (t *toolCmd) addNode(c *cli.Context) error {
	if !c.Args().Present() {
		return toolUsage(c)
	}
	more, err := config.ParseArgs(c.Args().Tail())
	if err != nil {
		return err
	}
	return t.edit(c, edit.ToolNode{Name: c.Args().First(), ID: c.String("nodeid"), Votes: c.String("votes"),
		AltName: c.String("altname"), Fence: c.String("fence"), FenceArgs: more}.Add)
}

// addPlain returns the action that adds an element of a kind, such as "fence". The operands are its name, a value for
// each of attrs, and then any name=value pairs. Options become attributes too; only addservice has any of them.
func (t *toolCmd) addPlain(kind string, attrs ...string) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() < 1+len(attrs) {
			return toolUsage(c)
		}
		words := c.Args().Slice()
		var args []config.Arg
		for i, a := range attrs {
			args = append(args, config.Arg{Name: a, Value: words[1+i]})
		}
		for _, opt := range []string{"domain", "autostart", "exclusive", resource.AttrRecovery} {
			if c.IsSet(opt) {
				args = append(args, config.Arg{Name: opt, Value: c.String(opt)})
			}
		}
		more, err := config.ParseArgs(words[1+len(attrs):])
		if err != nil {
			return err
		}
		return t.edit(c, func(doc *xmldoc.Document) error {
			_, err := edit.KindOf(kind).Add(doc, words[0], append(args, more...))
			return err
		})
	}
}

func (t *toolCmd) addDomain(c *cli.Context) error {
	if c.NArg() < 2 {
		return toolUsage(c)
	}
	return t.edit(c, func(doc *xmldoc.Document) error {
		var flags []config.Arg
		for _, f := range []string{"ordered", "restricted", "nofailback"} {
			if c.Bool(f) {
				flags = append(flags, config.Arg{Name: f, Value: "1"})
			}
		}
		e, err := edit.KindOf("fdomain").Add(doc, c.Args().First(), flags)
		if err != nil {
			return err
		}
		for _, word := range c.Args().Tail() {
			edit.AddDomainNode(e, word)
		}
		return nil
	})
}

func (t *toolCmd) remove(k edit.Kind) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.NArg() != 1 {
			return toolUsage(c)
		}
		return t.edit(c, func(doc *xmldoc.Document) error { return k.Delete(doc, c.Args().First()) })
	}
}

func (t *toolCmd) create(c *cli.Context) error {
	if c.NArg() != 1 {
		return toolUsage(c)
	}
	file := t.file(c)
	if _, err := t.env.FS.Lstat(file); err == nil {
		return exit.Errorf(toolExitFailed, "%s already exists", file)
	}
	nodes, err := strconv.Atoi(cmp.Or(c.String("nodes"), "0"))
	inRange := nodes >= 0 && nodes <= 255
	if err != nil || !inRange {
		return exit.Errorf(toolExitFailed, "ccs_tool create: -n needs a number of nodes from 0 to 255, not '%s'",
			c.String("nodes"))
	}
	doc := edit.Create(file, c.Args().First(), nodes, c.Bool("two-node"), c.String("fence"))
	// The new file is only a skeleton for later edits, so nothing but a breach of the grammar is refused.
	for _, issue := range config.Validate(doc, config.Options{}).Issues {
		if issue.Schema {
			return exit.Errorf(toolExitFailed, "ccs_tool create: %s: %s", issue.Path, issue.Text)
		}
	}
	return t.output(c, doc)
}

func (t *toolCmd) addNodeIDs(c *cli.Context) error {
	start, err := strconv.Atoi(cmp.Or(c.String("start"), "1"))
	if err != nil || start < 1 {
		return exit.Errorf(toolExitFailed, "ccs_tool addnodeids: -n needs a positive number, not '%s'",
			c.String("start"))
	}
	return t.edit(c, func(doc *xmldoc.Document) error {
		edit.AddNodeIDs(doc, start, func(n config.Node) {
			if c.Bool("verbose") {
				fmt.Fprintf(t.env.Stdout, "Node %s now has id %d\n", n.Name, n.ID)
			}
		})
		hasMulticast := edit.SetMulticast(doc, c.String("multicast"))
		if !hasMulticast {
			fmt.Fprintln(t.env.Stderr,
				"WARNING: this configuration has no multicast address: it is derived from the cluster name.")
			fmt.Fprintln(t.env.Stderr, "WARNING: use -m to set one if another cluster of that name is on the network.")
		}
		return nil
	})
}
