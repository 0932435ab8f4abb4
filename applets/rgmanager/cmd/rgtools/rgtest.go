// This file is rg_test: it shows what rgmanager makes of a cluster.conf
// and of the resource agents, tries an operation, or really runs it. Its
// output is that of the original, byte for byte (rg_test of rgmanager 3.2,
// with the tree lines of 3.0.12).

package rgtools

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// RGTest registers rg_test as one of the binary's commands.
var RGTest = applet.Applet{
	Name: "rg_test", Section: 8, Class: applet.Tool,
	Summary: rgTestSummary,
	Run:     RunRGTest,
}

const rgTestSummary = "show and test how rgmanager reads a cluster.conf"

// Exit statuses of the original.
const (
	rgTestExitUsage  = 1
	rgTestExitFailed = 255
)

const rgTestUsage = `usage: rg_test [agent_path] <args..>

	test <configfile> [args..]
		start <type> <resource>
		status <type> <resource>
		stop <type> <resource>

	delta <configfile1> <configfile2>

	rules

`

// RunRGTest runs rg_test. Its only option is help; all other arguments belong to a
// mode.
func RunRGTest(ctx context.Context, env platform.Env, args []string) error {
	app := &cli.App{
		Name: "rg_test", Usage: rgTestSummary,
		UsageText: "rg_test [agent_dir ...] rules\n" +
			"rg_test [agent_dir ...] test|noop FILE [start|stop|status|migrate TYPE NAME [NODE]]\n" +
			"rg_test [agent_dir ...] delta OLD NEW",
		OnUsageError: func(*cli.Context, error, bool) error { return badUsage(env) },
		Action: func(c *cli.Context) error {
			return (&rgTestCmd{ctx: ctx, env: env, out: &bytes.Buffer{}}).run(c.Args().Slice())
		},
	}
	return cmdline.Dialect{Syntax: getopt.Go}.Run(ctx, env, app, args)
}

func badUsage(env platform.Env) error {
	fmt.Fprint(env.Stdout, rgTestUsage)
	return exit.With(rgTestExitUsage)
}

// rgTestCmd is one call.
type rgTestCmd struct {
	redactor config.Redactor // knows the files that were read
	ctx      context.Context
	env      platform.Env
	dir      string // the agent directory, "" if none is named
	// out collects standard output until an agent is run.
	out *bytes.Buffer
}

func (t *rgTestCmd) run(args []string) error {
	for len(args) > 0 && t.isAgentDir(args) {
		fmt.Fprintf(t.env.Stderr, "Using %s as resource agent path\n", args[0])
		t.dir, args = args[0], args[1:]
	}
	if len(args) == 0 {
		return badUsage(t.env)
	}
	err := t.mode(args)
	t.flush()
	return err
}

// isAgentDir reports whether the first argument is an agent directory. The name of a mode normally means that mode,
// even if the working directory has a folder of that name. Only in "rg_test test rules", where a second mode follows
// that is not also a file, can it mean the folder.
func (t *rgTestCmd) isAgentDir(args []string) bool {
	isFile := func(name string) bool {
		info, err := t.env.FS.Stat(name)
		return err == nil && !info.IsDir()
	}
	modes := []string{"rules", "test", "noop", "delta"}
	if slices.Contains(modes, args[0]) {
		modeFollows := len(args) > 1 && slices.Contains(modes, args[1]) && !isFile(args[1])
		if !modeFollows {
			return false
		}
	}
	info, err := t.env.FS.Stat(args[0])
	return err == nil && info.IsDir()
}

func (t *rgTestCmd) flush() {
	t.env.Stdout.Write(t.out.Bytes())
	t.out.Reset()
}

func (t *rgTestCmd) mode(args []string) error {
	switch args[0] {
	case "rules":
		t.progress("Running in rules mode.")
		rules := t.rules()
		t.progress(fmt.Sprintf("Loaded %d resource rules", len(rules)))
		resource.PrintRules(t.out, rules)
		return nil
	case "test", "noop":
		t.progress("Running in test mode.")
		return t.test(args[1:], args[0] == "noop")
	case "delta":
		t.progress("Running in resource tree delta test mode.")
		return t.delta(args[1:])
	}
	return badUsage(t.env)
}

func (t *rgTestCmd) progress(text string) { fmt.Fprintln(t.env.Stderr, text) }

// agents is the agent directory.
func (t *rgTestCmd) agents() string { return cmp.Or(t.dir, resource.AgentDir) }

// rules asks the agents for their metadata. If the command line names a directory, the rules are only those of its
// agents, and none if it is missing. Otherwise they are the rules that rgmanager uses, including the built-in ones.
func (t *rgTestCmd) rules() resource.Rules {
	rules, err := resource.LoadRules(t.ctx, t.env.FS, t.env.Runner, t.agents(), t.printMessage)
	noDefaultFolder := t.dir == "" && errors.Is(err, fs.ErrNotExist)
	if err != nil && !noDefaultFolder {
		t.progress("rg_test: " + err.Error())
	}
	if t.dir == "" {
		rules.Complete() // This adds the built-in rules.
	}
	return rules
}

func (t *rgTestCmd) printMessage(m resource.Message) {
	if m.Kind == resource.KindStderr {
		t.progress(m.String())
		return
	}
	t.out.WriteString(m.String())
	if !m.NoNewline {
		t.out.WriteByte('\n')
	}
}

func (t *rgTestCmd) printMessages(list []resource.Message) {
	for _, m := range list {
		t.printMessage(m)
	}
}

// parse reads the configuration in the file args[i]. After an error, it prints the message of the original and returns
// nil. The details go to standard error, where the output may differ from that of the original.
func (t *rgTestCmd) parse(args []string, i int) *xmldoc.Document {
	if i >= len(args) {
		fmt.Fprintln(t.out, "Error parsing (null)") // This is how C prints the missing argument.
		return nil
	}
	text, err := platform.ReadFileAtMost(t.env.FS, args[i], sizelimit.Config)
	if err == nil {
		var doc *xmldoc.Document
		doc, err = xmldoc.Parse(args[i], text)
		if err == nil {
			t.redactor.LearnConfig(doc, &config.SecretSources{})
			return doc
		}
	}
	t.progress("rg_test: " + err.Error())
	fmt.Fprintf(t.out, "Error parsing %s\n", args[i])
	return nil
}

// test shows a configuration, or runs an operation on one of its resources. With noop, no agent is run for it.
func (t *rgTestCmd) test(args []string, noop bool) error {
	rules := t.rules()
	doc := t.parse(args, 0)
	if doc == nil {
		return nil // parse has printed the error. In this mode, the original exits with 0 all the same.
	}
	set := resource.Load(rules, doc.Root)
	t.printMessages(set.Messages)
	has := func(agent string) bool { return configapply.HasResource(t.env, t.agents(), agent) }
	for _, text := range config.MissingAgents(set, has) {
		t.progress("rg_test: warning: " + text)
	}
	if len(args) > 1 {
		return t.operate(set, args[1:], noop)
	}
	t.progress(fmt.Sprintf("Loaded %d resource rules", len(rules)))
	if len(set.Resources) > 0 {
		t.out.WriteString("=== Resources List ===\n")
		printRedacted(t, resource.PrintResources, set.Resources)
	}
	if len(set.Tree) > 0 {
		t.out.WriteString("=== Resource Tree ===\n")
		printRedacted(t, resource.PrintTree, set.Tree)
	}
	if len(set.Domains) > 0 {
		t.out.WriteString("=== Failover Domains ===\n")
		resource.PrintDomains(t.out, set.Domains)
	}
	t.out.WriteString("=== Event Triggers ===\n")
	resource.PrintEvents(t.out, set.Events)
	return nil
}
