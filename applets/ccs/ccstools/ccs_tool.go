// This file is ccs_tool: it shows and edits a cluster.conf. Comments,
// order and everything that is not edited stay as they are.

package ccstools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Tool is the command.
var Tool = applet.Applet{
	Name: toolName, Section: 8, Class: applet.Tool,
	Summary: toolSummary,
	Run:     runTool,
}

const (
	toolName    = "ccs_tool"
	toolSummary = "show and edit a cluster.conf"
)

// Exit statuses of ccs_tool(8).
const (
	toolExitFailed      = 1 // An error that has no status of its own also exits with 1.
	toolExitQueryFailed = 255
)

func runTool(ctx context.Context, env platform.Env, args []string) error {
	t := &toolCmd{env: env}
	app := &cli.App{
		Name: toolName, Usage: toolSummary,
		UsageText: toolName + " [-h | -V | -verbose] COMMAND [options] [arguments]",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "help", Aliases: []string{"h"}, Usage: "print the commands"},
			&cli.BoolFlag{Name: "V", Usage: "print the version"},
			&cli.BoolFlag{Name: "verbose", Usage: "print each step"},
		},
		Commands: t.commands(), Action: t.root,
		OnUsageError: usageError,
	}
	return cmdline.Dialect{Syntax: getopt.Go}.Run(ctx, env, app, args)
}

// usageError words an error in the command line. An unknown option before the command counts as an unknown command.
func usageError(c *cli.Context, err error, isSubcommand bool) error {
	var fault *getopt.SyntaxError
	if errors.As(err, &fault) && !isSubcommand {
		return unknownCommand(fault.Spelling)
	}
	return exit.Errorf(toolExitFailed, "%s: %v", c.Command.HelpName, err)
}

// replacements say what has become of the commands of RHEL 5 that runbooks still have.
var replacements = map[string]string{
	"update":  `Use "haobox config apply FILE" instead, or "cman_tool version -r" if you have edited ` + config.Path,
	"upgrade": `Use "haobox config migrate FILE" to convert an old cluster.conf`,
}

func unknownCommand(word string) error {
	text := "Unknown command, " + word + ".\nTry 'ccs_tool help' for help."
	if advice := replacements[word]; advice != "" {
		text += "\n" + advice + "."
	}
	return exit.Errorf(toolExitFailed, "%s", text)
}

type toolCmd struct{ env platform.Env }

// root is ccs_tool without a command.
func (t *toolCmd) root(c *cli.Context) error {
	if c.Args().Present() {
		return unknownCommand(c.Args().First())
	}
	if c.Bool("V") {
		fmt.Fprintf(t.env.Stdout, "ccs_tool version %s\n", version.String())
		return nil
	}
	return cli.ShowAppHelp(c)
}

// file returns the file of -c, or else the installed configuration.
func (t *toolCmd) file(c *cli.Context) string {
	return cmp.Or(c.String("config"), config.File(t.env.Getenv))
}

// input reads the file of -c.
func (t *toolCmd) input(c *cli.Context) (*xmldoc.Document, error) {
	return load(t.env, t.file(c), "ccs_tool: read the configuration")
}

// load reads and parses a file. If it cannot be read, the error begins with prefix.
func load(env platform.Env, file, prefix string) (*xmldoc.Document, error) {
	text, err := config.Read(env.FS, file)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", prefix, err)
	}
	return config.Parse(file, text)
}

// edit reads the file, changes it, increments its version and writes it.
func (t *toolCmd) edit(c *cli.Context, change func(doc *xmldoc.Document) error) error {
	release, err := configapply.Lock(c.Context, t.env, t.file(c))
	if err != nil {
		return exit.Errorf(toolExitFailed, "ccs_tool: %w", err)
	}
	defer release()
	doc, err := t.input(c)
	if err != nil {
		return err
	}
	old := doc.Clone()
	if err := change(doc); err != nil {
		return err
	}
	result, err := edit.Finish(old, doc)
	if err != nil {
		return exit.Errorf(toolExitFailed, "ccs_tool: %w", err)
	}
	if err := t.output(c, doc); err != nil {
		return err
	}
	if result.VotesNote != "" {
		fmt.Fprintln(t.env.Stderr, "ccs_tool: warning: "+result.VotesNote)
	}
	if hint := trust.RemovalHint(old, doc); hint != "" {
		fmt.Fprintln(t.env.Stderr, "ccs_tool: "+hint)
	}
	if result.Unresolved != nil {
		fmt.Fprintf(t.env.Stderr,
			"ccs_tool: warning: the file was changed, but it needs another edit before the cluster can use it: %v\n",
			result.Unresolved)
	}
	return nil
}

// output writes a document to the file of -o, or else back to its own file. The old contents are kept in FILE.old. The
// name "-" means standard output.
func (t *toolCmd) output(c *cli.Context, doc *xmldoc.Document) error {
	out := cmp.Or(c.String("output"), doc.Name)
	if out == "-" {
		_, err := t.env.Stdout.Write(doc.Bytes())
		return err
	}
	warn := func(line string) { fmt.Fprintln(t.env.Stderr, "ccs_tool:", line) }
	if err := assemble.ConfigApply(t.env).CheckEdit(c.Context, out, doc, warn); err != nil {
		return exit.Errorf(toolExitFailed, "ccs_tool: %w", err)
	}
	err := edit.Save(t.env.FS, out, doc)
	if err != nil {
		return exit.Errorf(toolExitFailed, "ccs_tool: %w", err)
	}
	return nil
}

// query answers an XPath of the installed configuration.
func (t *toolCmd) query(c *cli.Context) error {
	if c.NArg() != 1 {
		return exit.Errorf(toolExitFailed, "usage: ccs_tool query [-n] XPATH")
	}
	doc, err := load(t.env, config.File(t.env.Getenv), "Unable to connect to ccs")
	if err != nil {
		return err
	}
	ask := config.Query
	if c.Bool("lite") { // This is -n, which allows only a small subset of XPath.
		ask = config.QueryLite
	}
	value, err := ask(doc, c.Args().First())
	if err != nil {
		return exit.Errorf(toolExitQueryFailed, "Query failed: %v", strings.ReplaceAll(err.Error(), "\n", " "))
	}
	fmt.Fprintln(t.env.Stdout, value)
	return nil
}
