// Package ccs is ccs(8): it shows and changes a cluster.conf, every part of it.
// What each option does is in conf/edit.
package ccs

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/haobox/config/explain"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Applet is the command.
var Applet = applet.Applet{
	Name: "ccs", Section: 8, Class: applet.Tool,
	Summary: "configure a cluster: nodes, fencing, services",
	Run:     run,
}

// exitFailed is the only status of ccs(8) besides 0.
const exitFailed = 1

// help lists the general options, and then the commands. %[1]d is the number of general options.
const help = `Usage: ccs [-f FILE | -h HOST] --COMMAND [arguments] [name=value ...]
{{define "line"}}  {{spellings . | printf "%%-44s"}}  {{.Usage}}
{{end}}
Options:
{{range slice .Flags 0 %[1]d}}{{template "line" .}}{{end}}
Commands, one at a time:
{{range slice .Flags %[1]d}}{{template "line" .}}{{end}}`

// tool is one call.
type tool struct {
	ctx context.Context
	env platform.Env
	set map[string]string // the general options, by their long names
	// command is the one command of the line, or nil. attached holds its value, as in --rmnode=NAME.
	command  *edit.Command
	attached []string
	client   *client.Dialer // made when it is needed
	// source is the session that the configuration was read with; nil for a file.
	source       *client.Session
	fingerprints client.Fingerprints
}

func (t *tool) has(option string) bool { _, ok := t.set[option]; return ok }

func fail(format string, args ...any) error { return exit.Errorf(exitFailed, format, args...) }

func run(ctx context.Context, env platform.Env, args []string) error {
	t := &tool{ctx: ctx, env: env, set: map[string]string{}, fingerprints: client.Fingerprints{}}
	general := t.generalFlags()
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: fmt.Sprintf(help, len(general)),
		Flags:                 append(general, t.commandFlags()...),
		OnUsageError:          func(_ *cli.Context, err error, _ bool) error { return misuse(err) },
		Action:                func(c *cli.Context) error { return t.run(append(t.attached, c.Args().Slice()...)) },
	}, args)
}

func misuse(err error) error { return fail("ccs: %v; 'ccs --help' prints all options", err) }

// run checks the command line as a whole, and runs its command with these words.
func (t *tool) run(words []string) error {
	command := t.command
	err := t.checkOptions(command)
	switch {
	case err != nil:
		return misuse(err)
	case command == nil && !t.has("sync"):
		return fail("ccs: no command given: 'ccs --help' prints all options")
	case command == nil && len(words) > 0:
		return fail("ccs: --sync takes no argument, but got '%s'", words[0])
	}
	for _, attribute := range []string{"nodeid", "votes"} {
		if t.has(attribute) {
			words = append(words, attribute+"="+t.set[attribute])
		}
	}
	if command != nil {
		command.NoUnfence, command.Ignore = t.has("nounfence"), t.has("ignore")
	}
	err = t.do(command, words)
	var refused config.EditError
	if errors.As(err, &refused) {
		return fail("ccs: %v", err)
	}
	return err
}

// generalFlags returns the options that say where and how.
func (t *tool) generalFlags() []cli.Flag {
	option := func(short, long, arg, usage string) cli.Flag {
		f := &cmdline.FuncFlag{Name: long, Arg: arg, Usage: usage}
		f.Set = cmdline.NeverFails(func(value string) { t.set[long] = value })
		if short != "" {
			f.Name, f.Aliases = short, []string{long}
		}
		return f
	}
	return []cli.Flag{
		cmdline.HelpFlag("--help", "show help"),
		option("f", "file", "FILE", "edit this cluster.conf file"),
		option("h", "host", "HOST", "edit the cluster.conf of this node, through ricci (default: localhost)"),
		option("", "sync", "", "send the configuration to all its nodes afterwards"),
		option("", "activate", "", "with --sync: activate the configuration in the running cluster"),
		option("i", "ignore", "", "write the configuration even if it has errors"),
		option("b", "backup", "", "back up the old configuration in ~/.ccs/backup"),
		option("p", "password", "PASSWORD", "the password of the user ricci; other users can see it here"),
		cmdline.FingerprintFlag("accept this node certificate, and do not prompt for any", t.fingerprints.Add),
		option("", "usealt", "", "try a node's alternate name if it does not respond"),
		option("d", "debug", "", "print the requests to ricci, and its responses"),
		option("", "noenable", "", "with --start or --startall: do not enable the cluster at boot"),
		option("", "nodisable", "", "with --stop or --stopall: leave the cluster enabled at boot"),
		option("", "nodeid", "ID", "with --addnode: the node ID (default: the lowest unused one)"),
		option("", "votes", "VOTES", "with --addnode: the node's votes (default: 1)"),
		option("", "nounfence", "", "with --addfenceinst: do not add unfencing for fence_scsi and fence_mpath"),
	}
}

// commandFlags returns a flag for each command. The words of a command are the operands of the line.
func (t *tool) commandFlags() (flags []cli.Flag) {
	for _, c := range edit.Commands() {
		choose := func(attached string) error {
			if t.command != nil {
				return fmt.Errorf("one command at a time: --%s or --%s", t.command.Name, c.Name)
			}
			t.command = edit.Find(c.Name)
			if attached != "" {
				t.attached = []string{attached}
			}
			return nil
		}
		flags = append(flags, &cmdline.FuncFlag{Name: c.Name, Arg: c.Args, Optional: true, Usage: c.Help, Set: choose})
	}
	return flags
}

// checkOptions refuses options that do not go with the command, which may be nil.
func (t *tool) checkOptions(command *edit.Command) error {
	given := ""
	if command != nil {
		given = strings.TrimSuffix(command.Name, "all") // startall and stopall have the options of start and stop.
	}
	for _, only := range []struct{ option, command string }{
		{"nodeid", "addnode"}, {"votes", "addnode"}, {"nounfence", "addfenceinst"},
		{"noenable", "start"}, {"nodisable", "stop"},
	} {
		if t.has(only.option) && given != only.command {
			return fmt.Errorf("--%s needs --%s", only.option, only.command)
		}
	}
	if t.has("activate") && !t.has("sync") {
		return errors.New("--activate needs --sync")
	}
	return nil
}

// do runs a command. args are all its operands, and words are those in front of the first name=value. c is nil for a
// bare --sync.
func (t *tool) do(c *edit.Command, args []string) error {
	var words []string
	if c != nil {
		var err error
		if words, _, err = c.Words(args); err != nil {
			return err
		}
		switch c.Name {
		case "getschema":
			return t.print(string(config.RelaxNG(resource.Builtin())))
		case "lsserviceopts", "lsresourceopts":
			return t.options(edit.Resources(resource.Builtin()), words)
		case "lsfenceopts":
			return t.options(t.fenceAgents(words), words)
		case "start", "stop":
			return t.startStop(c.Name, nil) // Without a configuration, it acts only on the host of -h.
		}
	}
	return t.onConfig(c, args, words)
}

// onConfig runs a command that needs a configuration. c is nil for a bare --sync.
func (t *tool) onConfig(c *edit.Command, args, words []string) error {
	place, err := t.open(c)
	if err != nil {
		return err
	}
	// commit may close the store early, so a second call must do nothing.
	place.close = sync.OnceFunc(place.close)
	defer place.close()
	old, err := place.read()
	if err != nil {
		return err
	}
	var now *xmldoc.Document // This is the configuration after the command.
	var message string
	switch {
	case c != nil && c.Name == "createcluster":
		now, err = t.create(place.name, old, words[0]) // Command.Words has checked that there is a name.
	case old == nil:
		return fail("ccs: %s does not exist; --createcluster creates a new one", place.name)
	case c == nil || c.Name == "setconf":
		return t.commit(c, place, old, old, "")
	case c.Name == "checkconf":
		return t.check(old)
	case c.Name == "startall", c.Name == "stopall":
		return t.startStop(strings.TrimSuffix(c.Name, "all"), old)
	case !c.Edits():
		text, err := c.Show(old, args)
		if err != nil {
			return err
		}
		return t.print(text)
	default:
		now, message, err = t.change(c, old, args)
	}
	if err != nil {
		return err
	}
	return t.commit(c, place, old, now, message)
}

// commit saves the result of a command, prints its message, and with --sync distributes the file. With --sync, all
// nodes are asked first, so that a refusal leaves the file unchanged. c is nil for a bare --sync.
//
// old is nil for a new file. --setconf and a bare --sync edit nothing, so they pass one document as both old and now.
func (t *tool) commit(c *edit.Command, place *store, old, now *xmldoc.Document, message string) (err error) {
	var hosts []string
	if t.has("sync") {
		if hosts, err = t.approve(now); err != nil {
			return err
		}
	}
	if c != nil {
		replacesOld := old != nil && old != now
		if replacesOld {
			if err := t.backup(old); err != nil {
				return err
			}
		}
		if err := place.write(old, now); err != nil {
			return err
		}
	}
	if message != "" {
		if err := t.print(message + "\n"); err != nil {
			return err
		}
	}
	if t.has("sync") {
		place.close() // ricci of this node may be about to replace the file
		return t.sync(now, hosts)
	}
	return nil
}

// store is where a configuration is kept: a local file, or the cluster.conf of a host.
type store struct {
	name string
	// read returns nil without an error if there is none.
	read func() (*xmldoc.Document, error)
	// write replaces old, which may be nil.
	write func(old, now *xmldoc.Document) error
	close func()
}

// open returns the store of the configuration that -f or -h names. If the command changes the file of -f, open locks
// that file until store.close is called.
func (t *tool) open(c *edit.Command) (*store, error) {
	file := t.set["file"]
	sends := c != nil && c.Name == "setconf"
	hasFileAndHost := file != "" && t.has("host")
	if sends && !hasFileAndHost {
		return nil, fail("ccs: --setconf needs both -f FILE and -h HOST")
	}
	creates := c != nil && c.Name == "createcluster"
	replaces := creates && t.has("ignore") // The old configuration need not even be readable then.
	if file == "" {
		return t.openHost(replaces)
	}
	place := &store{name: file, close: func() {}}
	edits := c != nil && c.Edits()
	if edits || creates {
		release, err := configapply.Lock(t.ctx, t.env, file)
		if err != nil {
			return nil, fail("ccs: %v", err)
		}
		place.close = release
	}
	place.read = func() (*xmldoc.Document, error) { return t.readFile(file, replaces) }
	place.write = func(_, now *xmldoc.Document) error {
		warn := func(line string) { t.warn("%s", line) }
		if t.has("sync") {
			warn = nil // With --sync, approve has already printed the warnings.
		}
		if err := assemble.ConfigApply(t.env).CheckEdit(t.ctx, file, now, warn); err != nil {
			return fail("ccs: %v", err)
		}
		if err := config.Write(t.env.FS, file, now.Bytes()); err != nil {
			return fail("ccs: write the configuration: %v", err)
		}
		return nil
	}
	switch {
	case sends: // --setconf reads the file, and writes to the host.
		place.write = t.send
	case t.has("host"):
		place.close()
		return nil, fail("ccs: use either -f or -h: only --setconf takes both")
	}
	return place, nil
}

// readFile returns nil for a missing file, and for a broken one that is being replaced.
func (t *tool) readFile(file string, replaces bool) (*xmldoc.Document, error) {
	text, err := config.Read(t.env.FS, file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fail("ccs: read the configuration: %v", err)
	}
	doc, err := config.Parse(file, text)
	if err != nil && replaces {
		return nil, nil
	}
	if err != nil {
		return nil, fail("%v", err)
	}
	return doc, nil
}

func (t *tool) print(text string) error {
	if _, err := io.WriteString(t.env.Stdout, text); err != nil {
		return fmt.Errorf("ccs: write the output: %w", err)
	}
	return nil
}

// options prints a list of agents, or the parameters of one.
func (t *tool) options(agents []edit.Agent, words []string) error {
	text, err := edit.Options(agents, words)
	if err != nil {
		return err
	}
	return t.print(text)
}

// create makes a new configuration, in the place of old, which may be nil.
func (t *tool) create(place string, old *xmldoc.Document, name string) (*xmldoc.Document, error) {
	if old != nil && !t.has("ignore") {
		return nil, fail("ccs: %s already exists: -i replaces it", place)
	}
	const nodeCount, twoNode, fenceAgent = 0, false, "" // Later commands add the nodes and their fencing.
	doc := edit.Create(place, name, nodeCount, twoNode, fenceAgent)
	doc.Root.SortAdded()
	malformed := func(i config.Issue) bool { return i.Schema }
	if slices.ContainsFunc(config.Validate(doc, config.Options{}).Issues, malformed) ||
		utf8.RuneCountInString(name) > config.ShortClusterName {
		return nil, fail("ccs: invalid cluster name '%s': it must have 1 to 15 characters", name)
	}
	if old != nil {
		t.warnOfChanges(old, doc)
	}
	return doc, nil
}

// change applies an edit to a copy of old, validates the result, and prints the warnings. It writes nothing.
func (t *tool) change(
	c *edit.Command, old *xmldoc.Document, args []string,
) (now *xmldoc.Document, message string, err error) {
	now = old.Clone()
	if message, err = c.Edit(now, args); err != nil {
		return nil, "", err
	}
	now.Root.SortAdded() // The original sorts attributes, and scripts search the file in that order.
	// Parse the result again, so that the issues refer to the lines of the new file.
	if now, err = config.Parse(old.Name, now.Bytes()); err != nil {
		return nil, "", fail("ccs: the changed configuration cannot be read: %v", err)
	}
	issues := edit.NewIssues(old, now, config.Options{})
	// fault is an error for which the edit is refused. open is a contradiction that a later edit has to repair.
	fault, open, warnings := issues.Fault, issues.Open, issues.Warnings
	switch {
	case fault != nil && !t.has("ignore"):
		return nil, "",
			fail("Validation Failure, unable to modify configuration file (use -i to ignore this error): %v", fault)
	case fault != nil:
		t.warn("this error was ignored: %v", fault)
	case open != nil:
		t.warn("the file needs another edit before the cluster can use it: %v", open)
	}
	for _, w := range warnings {
		// A command such as --addnode makes only a part of something, and the next commands add the rest. So after
		// such a command, only the warnings about a known pitfall are printed. Those have a Rule.
		if w.Kind != "" || !strings.HasPrefix(c.Name, "add") {
			t.warn("%v", w)
		}
	}
	t.warnOfChanges(old, now)
	return now, message, nil
}

// warnOfChanges says what a running cluster loses by a new configuration.
func (t *tool) warnOfChanges(old, now *xmldoc.Document) {
	for _, line := range explain.Change(old, now, resource.Builtin()) {
		t.warn("%s", line)
	}
	if hint := trust.RemovalHint(old, now); hint != "" {
		t.warn("%s", hint)
	}
}

// warn is for what a person should know and a script need not.
func (t *tool) warn(format string, args ...any) {
	fmt.Fprintf(t.env.Stderr, "ccs: "+format+"\n", args...)
}

// backup keeps a configuration that is to be replaced, if that is wanted.
func (t *tool) backup(doc *xmldoc.Document) error {
	if !t.has("backup") {
		return nil
	}
	home := t.env.Getenv("HOME")
	if home == "" {
		return fail("ccs: keep a backup: HOME is not set")
	}
	dir := path.Join(home, ".ccs", "backup")
	name := path.Join(dir,
		fmt.Sprintf("%s-%d-%s.conf", strings.ReplaceAll(config.NameOf(doc), "/", "_"),
			config.VersionOf(doc), t.env.Clock.Now().Format("20060102-150405")))
	err := t.env.FS.MkdirAll(dir, 0o700)
	if err == nil {
		err = t.env.FS.WriteFile(name, doc.Bytes(), 0o600)
	}
	if err != nil {
		return fail("ccs: keep a backup: %v", err)
	}
	return nil
}
