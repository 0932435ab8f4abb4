// This file is phaksyssetup, the command that builds, checks and removes the PowerHA cluster of the KSYS nodes. KSYS
// is the controller of IBM VM Recovery Manager, and PowerHA is IBM's cluster software for AIX. "The paper" in the help
// is IBM's "Achieving KSYS high availability through IBM PowerHA". The work is done by package ksyssetup.

package ksystools

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/applets/ksys/ksyssetup"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
)

const (
	setupName = "phaksyssetup"
	// SetupSummary is the command's line in the table of applets.
	SetupSummary = "build, check and remove the PowerHA cluster of the KSYS nodes"
	// lockFile keeps two runs apart.
	lockFile = "phaksyssetup.lock"
	// createKind stands for the command without a subcommand, which creates the cluster.
	createKind = ""
)

// RunSetup runs the command on a machine.
func RunSetup(ctx context.Context, env platform.Env, m ksys.Machine, args []string) error {
	do := func(kind string) cli.ActionFunc {
		return func(c *cli.Context) error {
			if c.NArg() > 0 {
				const isSubcommand = false
				return usageError(c, fmt.Errorf("unknown command %q", c.Args().First()), isSubcommand)
			}
			if kind == createKind && c.Bool("fix-scope") {
				return perform(c, env, m, "fix-type")
			}
			return perform(c, env, m, kind)
		}
	}
	flags := setupFlags(ksyssetup.DefaultOptions())
	sub := func(word, what string) *cli.Command {
		return &cli.Command{Name: word, Usage: what, Flags: flags, Action: do(word), HideHelpCommand: true}
	}
	app := &cli.App{
		Name: setupName, Usage: SetupSummary, UsageText: setupName + " [options] [plan | remove | fix-type | verify]",
		Flags: flags, Action: do(createKind), OnUsageError: usageError,
		Commands: []*cli.Command{
			sub("plan", "print the commands as JSON without running them"),
			sub("remove", "delete the KSYS host groups and the PowerHA cluster"),
			sub("fix-type", "set the management scope and the cluster type HA"),
			sub("verify", "run PowerHA's verification"),
		},
	}
	return cmdline.Dialect{Syntax: getopt.Go}.Run(ctx, env, app, args)
}

// setupFlags returns the flags, which the command shares with all its subcommands. d has their defaults.
func setupFlags(d ksyssetup.Options) []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "type", Usage: "the `TYPE` of the cluster: ha (standard) or dr (linked)"},
		&cli.StringFlag{Name: "nodes", Usage: "the `NODES` of a standard cluster, separated by commas"},
		&cli.StringFlag{Name: "disk", Usage: "the shared repository `DISK` of a standard cluster"},
		&cli.StringFlag{Name: "site1-nodes", Usage: "the `NODES` of the first site"},
		&cli.StringFlag{Name: "site1-disk", Usage: "the repository `DISK` of the first site"},
		&cli.StringFlag{Name: "site2-nodes", Usage: "the `NODES` of the second site"},
		&cli.StringFlag{Name: "site2-disk", Usage: "the repository `DISK` of the second site"},
		&cli.StringFlag{Name: "site1-name", Value: d.Site1.Name, Usage: "the `NAME` of the first site"},
		&cli.StringFlag{Name: "site2-name", Value: d.Site2.Name, Usage: "the `NAME` of the second site"},
		&cli.StringFlag{Name: "cluster-name", Usage: "the `NAME` of the cluster (default: FIRSTNODE_cluster)"},
		&cli.StringFlag{Name: "startup", Value: d.Startup, Usage: "the group's startup `POLICY`: OFAN or OHN"},
		&cli.StringFlag{Name: "start-mode", Usage: "the `MODE` of the start script: background or foreground"},
		&cli.IntFlag{
			Name: "monitor-interval", Value: d.Interval,
			Usage: "run the long-running monitor every `SECONDS`",
		},
		&cli.IntFlag{Name: "stabilization", Value: d.Stabilize, Usage: "allow `SECONDS` for the start"},
		&cli.IntFlag{Name: "restart-count", Value: d.Restarts, Usage: "allow `N` restarts on the same node"},
		&cli.StringFlag{Name: "heartbeat", Usage: "the `KIND` of heartbeat: unicast or multicast"},
		&cli.StringFlag{
			Name: "existing", Value: d.Existing,
			Usage: "the `ACTION` for an existing cluster: reuse, update or abort",
		},
		&cli.StringFlag{
			Name: "rhosts", Value: d.Rhosts,
			Usage: "the `ACTION` for /etc/cluster/rhosts: write (add the missing addresses) or keep",
		},
		&cli.StringFlag{
			Name: "layout", Value: d.Layout,
			Usage: "install missing scripts in this `FORM`: wrapper, hardlink or copy",
		},
		&cli.BoolFlag{Name: "no-online", Usage: "do not bring the cluster online"},
		&cli.DurationFlag{
			Name: "wait", Value: d.Wait, Usage: "wait at most `TIME` for the resource group",
		},
		&cli.BoolFlag{Name: "dry-run", Usage: "print the commands without running them"},
		&cli.BoolFlag{Name: "probe", Usage: "with --dry-run: run the queries, and print only what is left to do"},
		&cli.BoolFlag{Name: "resume", Usage: "continue after a failed step"},
		&cli.BoolFlag{Name: "rollback", Usage: "undo what this run added when a step fails"},
		&cli.StringFlag{
			Name: "progress", Value: "plain", Usage: "show progress in this `FORM`: plain, json or none",
		},
		&cli.BoolFlag{Name: "paper-output", Usage: "print the paper's lines even where they are wrong"},
		&cli.BoolFlag{Name: "force-xml", Usage: "replace a ksysmgr.xml whose format is not recognised"},
		&cli.BoolFlag{Name: "fix-scope", Usage: "run the command fix-type"},
		&cli.BoolFlag{Name: "yes", Usage: "do not ask any questions"},
		&cli.BoolFlag{Name: "json", Usage: "print the progress and the plan as JSON"},
	}
}

// contextOf returns the context in which a flag was set, because a flag may stand before or after the subcommand.
func contextOf(c *cli.Context, flag string) *cli.Context {
	for _, l := range c.Lineage() {
		if l.Command != nil && l.IsSet(flag) {
			return l
		}
	}
	return c
}

func wantsJSON(c *cli.Context) bool { return contextOf(c, "json").Bool("json") }

func setupOptions(c *cli.Context) (ksyssetup.Options, error) {
	o := ksyssetup.DefaultOptions()
	text := func(flag string) string { return contextOf(c, flag).String(flag) }
	number := func(flag string) int { return contextOf(c, flag).Int(flag) }
	yes := func(flag string) bool { return contextOf(c, flag).Bool(flag) }
	switch t := text("type"); t {
	case "", "ha", "dr":
		o.Type = t
	case "standard":
		o.Type = "ha"
	case "linked":
		o.Type = "dr"
	default:
		return o, fmt.Errorf("--type %q must be ha, standard, dr or linked", t)
	}
	o.Nodes, o.Disk = ksyssetup.SplitNodes(text("nodes")), text("disk")
	o.Site1 = ksyssetup.Site{
		Name: text("site1-name"), Nodes: ksyssetup.SplitNodes(text("site1-nodes")), Disk: text("site1-disk"),
	}
	o.Site2 = ksyssetup.Site{
		Name: text("site2-name"), Nodes: ksyssetup.SplitNodes(text("site2-nodes")), Disk: text("site2-disk"),
	}
	o.ClusterName, o.Startup, o.StartMode = text("cluster-name"), text("startup"), text("start-mode")
	o.Interval, o.Stabilize, o.Restarts = number("monitor-interval"), number("stabilization"), number("restart-count")
	o.Heartbeat, o.Existing, o.Rhosts, o.Layout = text("heartbeat"), text("existing"), text("rhosts"), text("layout")
	o.NoOnline, o.DryRun, o.Probe, o.Resume = yes("no-online"), yes("dry-run"), yes("probe"), yes("resume")
	o.Rollback, o.PaperOutput, o.ForceXML, o.Yes = yes("rollback"), yes("paper-output"), yes("force-xml"), yes("yes")
	o.Wait = contextOf(c, "wait").Duration("wait")
	if p := text("progress"); !slices.Contains([]string{"plain", "json", "none"}, p) {
		return o, fmt.Errorf("--progress %q must be plain, json or none", p)
	}
	return o, nil
}

// perform runs the subcommand kind, or createKind. If that changes something, it holds the lock meanwhile.
func perform(c *cli.Context, env platform.Env, m ksys.Machine, kind string) error {
	o, err := setupOptions(c)
	if err != nil {
		return exit.Errorf(ksyssetup.ExitUsage, "%s: %v", setupName, err)
	}
	cfg, faults := ksys.ReadConfig(env, m)
	for _, fault := range faults {
		fmt.Fprintf(env.Stderr, "warning: %v\n", fault)
	}
	commands := ksys.Commands{Runner: env.Runner, Dirs: cfg.Path}
	have := func(cmd string) bool {
		return slices.ContainsFunc(cfg.Path, func(dir string) bool {
			_, err := exec.LookPath(filepath.Join(dir, cmd))
			return err == nil
		})
	}
	host, _ := env.Hostname() // It is only the default for the node's name in the configuration.
	o.LocalNode, o.StateDir, o.Root = cmp.Or(cfg.Node, host), cfg.StateDir, m.Root
	o.HavePHA, o.HaveLspv, o.HaveLslpp, o.HaveRemote = have("clmgr"), have("lspv"), have("lslpp"), have("cl_rsh")
	o.DryRun = o.DryRun || kind == "plan"
	// A dry run changes nothing, so it also works on a machine that is not a KSYS node.
	if err := requireNode(env, setupName, ksys.ExitNoCluster); err != nil && !o.DryRun {
		return err
	}
	h := &ksyssetup.Host{
		Env: env, Progress: contextOf(c, "progress").String("progress"),
		Commands: commands, Resolve: m.Resolve,
		Link: linkOwnExecutable, Self: readOwnExecutable,
	}
	if wantsJSON(c) {
		h.Progress = "json"
	}
	if !o.DryRun && kind != "verify" {
		store, err := m.OpenStore(env.FS.Path(cfg.StateDir))
		if err != nil {
			return stateDirError(err)
		}
		release, err := store.Lock(lockFile, fmt.Sprintf("pid=%d\n", m.PID))
		if err != nil {
			return stateDirError(err)
		}
		defer release()
	}
	return sequence(c, env, h, o, kind)
}

// stateDirError explains why the state directory cannot be opened or locked.
func stateDirError(err error) error {
	if ksys.IsLocked(err) {
		return exit.Errorf(ksyssetup.ExitLocked, "%s: another run is in progress: %v", setupName, err)
	}
	return exit.Errorf(ksys.ExitStateDir, "%s: cannot use the state directory: %v", setupName, err)
}

// linkOwnExecutable installs this program under another name, as a hard link (--layout hardlink).
func linkOwnExecutable(to string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	return os.Link(self, to)
}

// readOwnExecutable returns the content of this program, so that it can be copied (--layout copy).
func readOwnExecutable() ([]byte, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	return os.ReadFile(filepath.Clean(self))
}

// sequence runs the steps of a subcommand. They print their own errors, and return an exit status.
func sequence(c *cli.Context, env platform.Env, h *ksyssetup.Host, o ksyssetup.Options, kind string) error {
	var plan []ksyssetup.PlanStep
	var code int
	dryRunAsJSON := o.DryRun && wantsJSON(c)
	asJSON := kind == "plan" || dryRunAsJSON
	switch kind {
	case "remove":
		code = h.Remove(c.Context, o)
	case "fix-type":
		code = h.FixType(c.Context, o)
	case "verify":
		code = h.Verify(c.Context, o)
	default: // This is createKind, or "plan", which is a dry run of it.
		if asJSON {
			// The plan alone goes to standard output.
			h.Env.Stdout = env.Stderr
		}
		plan, code = h.Create(c.Context, o)
	}
	hasPlan := code == ksyssetup.ExitOK && plan != nil
	if asJSON && hasPlan {
		e := json.NewEncoder(env.Stdout)
		e.SetIndent("", "  ")
		if err := e.Encode(plan); err != nil {
			return err
		}
	}
	return exit.With(code)
}
