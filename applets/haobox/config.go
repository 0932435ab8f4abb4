// This file has "haobox apply" and "haobox config".

package haobox

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// configCommands are "haobox apply" and "haobox config", which show and change cluster.conf as a whole.
type configCommands struct{ connection }

func checkFlag() cli.Flag {
	return &cli.BoolFlag{Name: "check", Usage: "only show what would change"}
}

func forceFlag() cli.Flag {
	return &cli.BoolFlag{
		Name: "force", Usage: "go on although a node cannot run a resource or be fenced, and do not roll back",
	}
}

// apply is "haobox apply FILE".
func (cc configCommands) apply() *cli.Command {
	return &cli.Command{
		Name: "apply", ArgsUsage: "FILE", Usage: "make a file the configuration of the running cluster",
		Description: "Shows the difference and what restarts, and raises the version. A file that says what is\n" +
			"in force changes nothing. FILE may be - for standard input. Leave its config_version as it\n" +
			"is, so that apply notices what others have changed since; or leave it out.",
		Flags: []cli.Flag{checkFlag(), forceFlag(), jsonFlag(), &cli.BoolFlag{
			Name: "overwrite", Usage: "also undo what others have changed since the file's config_version",
		}, &cli.BoolFlag{
			Name: "stopped", Usage: `after "haobox stop": give the file to all nodes, for their next start`,
		}},
		HideHelpCommand: true,
		Action:          cc.onCluster(1, 1, cc.applyFile),
	}
}

// config is "haobox config".
func (cc configCommands) config() *cli.Command {
	sub := func(name, args, usage string, action cli.ActionFunc, flags ...cli.Flag) *cli.Command {
		return &cli.Command{Name: name, ArgsUsage: args, Usage: usage, Action: action,
			Flags: append(flags, jsonFlag()), HideHelpCommand: true}
	}
	return &cli.Command{
		Name: "config", Usage: "show and edit the configuration, see who changed it, and undo that",
		HideHelpCommand: true,
		Subcommands: []*cli.Command{
			sub("show", "[VERSION]", "print the configuration", cc.onCluster(0, 1, cc.showConfig),
				&cli.BoolFlag{Name: "secrets", Usage: "also print passwords and comments"}),
			sub("edit", " ", "change the configuration in $VISUAL or $EDITOR", cc.onCluster(0, 0, cc.editConfig),
				forceFlag(), yesFlag()),
			sub("diff", "[VERSION [VERSION] | FILE]",
				"show the last change, the changes since a version, or what a file would change",
				cc.onCluster(0, 2, cc.diffConfig)),
			sub("history", " ", "list who has changed the configuration, when and how",
				cc.onCluster(0, 0, cc.configHistory)),
			sub("undo", "[VERSION]", "roll back the last change, or return to a version",
				cc.onCluster(0, 1, cc.undoConfig), checkFlag(), forceFlag(), yesFlag()),
		},
		Action: func(c *cli.Context) error { return usage(c, "say show, edit, diff, history or undo") },
	}
}

// readFile parses the cluster.conf in a file, or for "-" that on standard input.
func (cc configCommands) readFile(name string) (*xmldoc.Document, error) {
	var text []byte
	var err error
	if name == "-" {
		name = "standard input"
		text, err = io.ReadAll(io.LimitReader(cc.env.Stdin, xmldoc.MaxSize+1))
	} else {
		text, err = config.Read(cc.env.FS, name)
	}
	if err != nil {
		return nil, fmt.Errorf("read the configuration: %w", err)
	}
	return config.Parse(name, text)
}

func (cc configCommands) applyFile(c *cli.Context, cluster operate.Cluster) error {
	name := c.Args().First()
	doc, err := cc.readFile(name)
	if err != nil {
		return err
	}
	if c.Bool("stopped") {
		return lifecycleCommands(cc).applyStopped(c, doc)
	}
	o := cc.applyOptions(c)
	o.Check, o.Progress = c.Bool("check"), cc.progress
	whole, err := filepath.Abs(name)
	host, noHost := cc.env.Hostname()
	if err == nil && noHost == nil && name != "-" {
		o.Reason = c.Command.HelpName + " " + host + ":" + whole
	}
	change, err := operate.ApplyFile(c.Context, cluster, doc, o, c.Bool("overwrite"))
	if errors.Is(err, operate.ErrOutdated) {
		return fmt.Errorf(`%w; "haobox config diff %d" shows their changes: add those to the file and give it `+
			"version %d, or drop them with --overwrite", err, config.VersionOf(doc), change.Version)
	}
	if err != nil {
		return err
	}
	return cc.changeResult(c, change, changeText(change)+outcomeText(change, o.Check))
}

// changeResult prints the result of a change. It fails if a new service does not start, unless the change was forced.
func (cc configCommands) changeResult(c *cli.Context, change api.Change, text string) error {
	err := cc.result(c, change, text)
	if err != nil || change.NotStarted == nil || c.Bool("force") {
		return err
	}
	return fmt.Errorf(`version %d is active, but %s does not start: "haobox why %s" says why, and `+
		`"haobox config undo" takes the change back`, change.Version, strings.Join(change.NotStarted, ", "),
		change.NotStarted[0])
}

// changeText shows the difference of a change, and what follows from it.
func changeText(change api.Change) string {
	if !change.Changed {
		return ""
	}
	lines := append([]string{}, change.Diff...)
	if len(lines) == 0 {
		lines = append(lines, "Only comments or the version differ.")
	}
	lines = append(append(append(lines, ""), change.Notes...), change.Interruptions...)
	if len(change.Interruptions) == 0 {
		lines = append(lines, "no service is interrupted")
	}
	return strings.Join(lines, "\n") + "\n"
}

// outcomeText is the last line of a command that changes the configuration.
func outcomeText(change api.Change, check bool) string {
	switch {
	case !change.Changed:
		return fmt.Sprintf("unchanged: the configuration is identical to version %d\n", change.Version)
	case check:
		return fmt.Sprintf("would change: all members accept it as version %d; nothing was done\n", change.Version)
	}
	return fmt.Sprintf("changed: version %d is active\n", change.Version)
}

// reviewAndApply has the members check doc, shows what it does, asks, and applies it.
func (cc configCommands) reviewAndApply(
	c *cli.Context, cluster operate.Cluster, doc *xmldoc.Document, o api.ApplyOptions, question string,
) (api.Change, error) {
	o.Check, o.Progress = true, cc.progress
	change, err := cluster.Apply(c.Context, doc, o)
	if err != nil || !change.Changed || c.Bool("check") {
		return change, err
	}
	fmt.Fprint(cc.env.Stderr, changeText(change))
	err = cc.confirm(c, question)
	if err != nil {
		return change, err
	}
	o.Check = false
	return cluster.Apply(c.Context, doc, o)
}

// reviewedText is the result of reviewAndApply for people.
func reviewedText(c *cli.Context, change api.Change) string {
	if c.Bool("check") {
		return changeText(change) + outcomeText(change, true)
	}
	return outcomeText(change, false)
}

// configOf returns the configuration of a version as it was typed.
func configOf(c *cli.Context, cluster operate.Cluster, word string) (*xmldoc.Document, error) {
	version, err := strconv.Atoi(word)
	if err != nil || version < 1 {
		return nil, usage(c, "'%s' is not a version; 'haobox config history' lists them", word)
	}
	now, err := cluster.Config(c.Context)
	if err != nil || config.Decode(now).Version == version {
		return now, err
	}
	return cluster.Revision(c.Context, version)
}

// earlierConfig returns the configuration of the first operand, or without one, that from before the last change.
func earlierConfig(c *cli.Context, cluster operate.Cluster, now *xmldoc.Document) (*xmldoc.Document, error) {
	if c.Args().Present() {
		return configOf(c, cluster, c.Args().First())
	}
	version, err := operate.Previous(c.Context, cluster, config.Decode(now).Version)
	if err != nil {
		return nil, err
	}
	return cluster.Revision(c.Context, version)
}

func (cc configCommands) showConfig(c *cli.Context, cluster operate.Cluster) error {
	doc, err := cluster.Config(c.Context)
	if err == nil && c.Args().Present() {
		doc, err = configOf(c, cluster, c.Args().First())
	}
	if err != nil {
		return err
	}
	text := string(doc.Bytes())
	if shown := config.WithoutSecrets(doc); shown != text && !c.Bool("secrets") {
		text = shown
		cc.progress("passwords and comments are hidden; --secrets prints a file that can be applied")
	}
	return cc.result(c, struct {
		Version int    `json:"version"`
		Text    string `json:"text"`
	}{config.Decode(doc).Version, text}, strings.TrimSuffix(text, "\n")+"\n")
}

func (cc configCommands) diffConfig(c *cli.Context, cluster operate.Cluster) error {
	now, err := cluster.Config(c.Context)
	if err != nil {
		return err
	}
	name := func(doc *xmldoc.Document) string { return "version " + strconv.Itoa(config.VersionOf(doc)) }
	var result struct {
		From string   `json:"from"`
		To   string   `json:"to"`
		Diff []string `json:"diff"`
	}
	from, to := now, now
	_, noNumber := strconv.Atoi(c.Args().First())
	if c.NArg() == 1 && noNumber != nil {
		result.To = c.Args().First()
		to, err = cc.readFile(result.To)
	} else {
		from, err = earlierConfig(c, cluster, now)
	}
	if err == nil && c.NArg() == 2 {
		to, err = configOf(c, cluster, c.Args().Get(1))
	}
	if err != nil {
		return err
	}
	result.From, result.To = name(from), cmp.Or(result.To, name(to))
	result.Diff = append([]string{}, operate.Diff(from, to)...)
	text := fmt.Sprintf("--- %s\n+++ %s\n%s\n", result.From, result.To, strings.Join(result.Diff, "\n"))
	if len(result.Diff) == 0 {
		text = fmt.Sprintf("%s and %s say the same\n", result.From, result.To)
	}
	return cc.result(c, result, text)
}

func (cc configCommands) configHistory(c *cli.Context, cluster operate.Cluster) error {
	all, err := cluster.History(c.Context)
	if err != nil {
		return err
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "VERSION\tTIME\tBY\tON\tCOMMAND")
	row := func(version string, o confchange.Origin, result string) {
		at := "-"
		if !o.Time.IsZero() {
			at = o.Time.In(cmdline.Zone(cc.env)).Format(time.DateTime)
		}
		command := cmp.Or(o.Command, "-")
		if o.Forced {
			command += " (forced)"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", version, at, cmp.Or(o.By, "-"), cmp.Or(o.Node, "-"),
			strings.TrimSuffix(command+"; "+result, "; "))
	}
	for _, r := range all {
		for _, secret := range slices.Backward(r.Secrets) {
			row("-", secret, "")
		}
		row(strconv.Itoa(r.Version), r.Origin, r.Result)
	}
	_ = table.Flush() // It writes to memory.
	return cc.result(c, append([]api.Revision{}, all...), text.String())
}

func (cc configCommands) undoConfig(c *cli.Context, cluster operate.Cluster) error {
	now, err := cluster.Config(c.Context)
	if err != nil {
		return err
	}
	doc, err := earlierConfig(c, cluster, now)
	if err != nil {
		return err
	}
	o, version := cc.applyOptions(c), strconv.Itoa(config.VersionOf(doc))
	o.Base, o.Reason = config.Decode(now).Version, c.Command.HelpName+" "+version
	change, err := cc.reviewAndApply(c, cluster, doc, o, "Go back to what version "+version+" says?")
	if errors.Is(err, operate.ErrOutdated) {
		return fmt.Errorf(`%w, so nothing was undone: see "haobox config history"`, err)
	}
	if err != nil {
		return err
	}
	return cc.changeResult(c, change, reviewedText(c, change))
}
