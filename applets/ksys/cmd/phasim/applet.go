// Package phasim is the command line of the simulated AIX, RSCT and PowerHA environment. When it is called by the name
// of a simulated command, it acts as that command. It does so only inside a simulation, so that it never replaces the
// real command.
//
// It exists to test the KSYS scripts, with which PowerHA, the cluster manager of AIX, keeps IBM's KSYS daemon running.
// A simulation is a directory (phasim.Dir) that holds the state of all nodes (phasim.World).
package phasim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/applets/ksys/phasim"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
)

const name = "phasim"

const speedUsage = "simulate `SECONDS` in each real second; with 0, time passes only while a script waits"

// Summary describes this command in the list of applets.
const Summary = "simulate AIX, RSCT and PowerHA for the KSYS scripts"

// Names are the simulated commands.
func Names() []string { return phasim.Names() }

const (
	exitFailed = 1
	exitUsage  = 2
	// signalBase is what a shell adds to the number of a signal.
	signalBase = 128
)

const (
	// onDemand is the speed at which simulated time passes only while a command or a script waits.
	onDemand = 0
	// msPerSecond converts seconds to the unit of World.Now.
	msPerSecond = 1000
	// maxStep bounds "phasim step", in seconds.
	maxStep = 1e7
)

// Run runs "phasim", or the simulated command that args[0] names. program returns one of our own programs for KSYS
// nodes by its name, or nil. "phasim exec" runs such a program in this process.
func Run(
	ctx context.Context, env platform.Env, machine ksys.Machine, program func(name string) Program, args []string,
) error {
	t := &tool{env: env, machine: machine, program: program}
	if slices.Contains(phasim.Names(), args[0]) {
		return exit.With(phasim.Command(ctx, env, t.machine.OpenStore, args))
	}
	usage := func(_ *cli.Context, err error, _ bool) error {
		return exit.Errorf(exitUsage, "%s: %v; see '%[1]s --help'", name, err)
	}
	sub := func(word, args, what string, do func(c *cli.Context) error, flags ...cli.Flag) *cli.Command {
		return &cli.Command{Name: word, ArgsUsage: args, Usage: what, Action: do, Flags: flags, HideHelpCommand: true}
	}
	app := &cli.App{
		Name: name, Usage: Summary, UsageText: name + " [--dir DIR] COMMAND",
		Description: "To watch a failover: phasim init --defined sim && phasim --dir sim run --scenario node-crash",
		Flags: []cli.Flag{&cli.StringFlag{Name: "dir", Usage: "use the simulation in `DIR` " +
			"(default: $PHASIM_DIR)"}},
		Commands: []*cli.Command{
			sub("init", "DIR", "create a simulation", t.init,
				&cli.StringFlag{Name: "nodes", Value: "ksys7001,ksys7002", Usage: "the `NAMES` of the nodes"},
				&cli.StringFlag{Name: "type", Value: "ha", Usage: "the `TYPE` of the cluster: ha or dr"},
				&cli.StringFlag{Name: "domain", Value: phasim.DefaultSuffix, Usage: "the nodes' domain `SUFFIX`"},
				&cli.Uint64Flag{Name: "seed", Value: 1, Usage: "derive delays and process IDs from `NUMBER`"},
				&cli.BoolFlag{Name: "defined", Usage: "start with the cluster already set up and online"}),
			sub("run", "", "call the scripts as PowerHA would", t.run,
				&cli.Float64Flag{Name: "speed", Usage: speedUsage},
				&cli.StringFlag{Name: "scenario", Usage: "play the scenario `NAME`; 'list' lists them"},
				&cli.StringFlag{
					Name: "until", Value: "600",
					Usage: "stop at `CONDITION`: a number of further seconds, or an expression of assert",
				},
				&cli.BoolFlag{Name: "normalize", Usage: "leave times and process ids out of the log"}),
			sub("show", "", "print the simulated cluster", t.show),
			sub("exec", "NODE COMMAND...", "run a command on a node", t.exec,
				&cli.Float64Flag{Name: "speed", Usage: speedUsage}),
			sub("step", "SECONDS", "let time pass", t.step),
			sub("inject", "NODE WHAT [VALUE]", "inject a fault; without arguments, list the faults", t.inject,
				&cli.Float64Flag{Name: "after", Usage: "begin the fault after `SECONDS`"},
				&cli.Float64Flag{Name: "for", Usage: "end the fault after `SECONDS`"}),
			sub("assert", "EXPRESSION...",
				"fail unless each is true: leader=NODE, group=NODE, vmr:NODE=STATE, up:NODE=yes|no", t.assert),
		},
		OnUsageError: usage,
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				fmt.Fprint(env.Stderr, cmdline.Help(c))
				return exit.With(exitUsage)
			}
			return usage(c, fmt.Errorf("unknown command %q", c.Args().First()), false)
		},
	}
	return cmdline.Dialect{Syntax: getopt.Go, Shared: app.Flags, Wrapper: "exec"}.Run(ctx, env, app, args)
}

// tool is one run of the command.
type tool struct {
	env     platform.Env
	machine ksys.Machine
	program func(name string) Program
}

// open opens the simulation that the command line or the environment names.
func (t *tool) open(c *cli.Context, speed float64) (*phasim.Dir, error) {
	dir := cmp.Or(c.String("dir"), t.env.Getenv(phasim.EnvDir))
	if dir == "" {
		return nil, exit.Errorf(exitUsage, "%s: no simulation given: use --dir or PHASIM_DIR, or create one with "+
			"'phasim init DIR'", name)
	}
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, err
	}
	return phasim.OpenDir(t.env, t.machine.OpenStore, abs, speed)
}

// with opens the simulation and calls f with exclusive access to its World.
func (t *tool) with(c *cli.Context, f func(*phasim.Dir, *phasim.World) error) error {
	d, err := t.open(c, onDemand)
	if err != nil {
		return err
	}
	return d.With(func(w *phasim.World) error { return f(d, w) })
}

// init creates a simulation. With --defined, it also sets up the cluster and gives each node its KSYS configuration.
func (t *tool) init(c *cli.Context) error {
	if c.NArg() != 1 {
		return exit.Errorf(exitUsage, "%s init: give one directory for the new simulation", name)
	}
	dir, err := filepath.Abs(c.Args().First())
	if err != nil {
		return err
	}
	self, err := os.Executable()
	if err != nil {
		return err
	}
	o := phasim.Options{
		Nodes: strings.Split(c.String("nodes"), ","), Type: c.String("type"), Suffix: c.String("domain"),
		Seed: c.Uint64("seed"),
	}
	if err := phasim.Init(t.env, t.machine.OpenStore, dir, self, o); err != nil {
		return err
	}
	if !c.Bool("defined") {
		return nil
	}
	d, err := phasim.OpenDir(t.env, t.machine.OpenStore, dir, onDemand)
	if err != nil {
		return err
	}
	return d.With(func(w *phasim.World) error {
		w.Define()
		for _, n := range w.Nodes {
			x := ksys.NewConfigXML(
				ksys.KsysCluster{Name: w.Cluster.Name, State: "Online", Type: strings.ToUpper(w.Type)})
			if err := d.Write(n.Name, ksys.ConfigXML, x); err != nil {
				return err
			}
		}
		return nil
	})
}

// run lets the simulation run. A scenario has its own duration and its own final check. Without one, --until is a
// number of seconds, or an expression: the run then ends when that holds, or after a simulated day.
func (t *tool) run(c *cli.Context) error {
	var sc phasim.Scenario // It stays zero without --scenario.
	scenario := c.String("scenario")
	if scenario == "list" {
		for _, listed := range phasim.Scenarios() {
			fmt.Fprintf(t.env.Stdout, "%-24s %s\n", listed.Name, listed.About)
		}
		return nil
	}
	if scenario != "" {
		var err error
		sc, err = phasim.FindScenario(scenario)
		if err != nil {
			return exit.Errorf(exitUsage, "%s run: %v", name, err)
		}
	}
	d, err := t.open(c, c.Float64("speed"))
	if err != nil {
		return err
	}
	limit, stop := sc.Until, neverStop
	if sc.Name == "" {
		limit, stop, err = parseUntil(c.String("until"))
		if err != nil {
			return exit.Errorf(exitUsage, "%s run: --until: %v", name, err)
		}
	}
	if err := d.With(sc.Prepare); err != nil {
		return err
	}
	l := &phasim.Loop{Dir: d, Env: t.env, Out: t.env.Stdout, Normalize: c.Bool("normalize")}
	if err := l.Run(c.Context, limit, stop); err != nil {
		return err
	}
	if sc.Name != "" {
		return sc.Check(l.Calls)
	}
	return nil
}

// parseUntil reads the value of --until. The run ends after limit simulated seconds, or as soon as stop returns true.
func parseUntil(until string) (limit int, stop func(*phasim.World) bool, err error) {
	if n, err := strconv.Atoi(until); err == nil {
		return n, neverStop, nil
	}
	// Trying the expression on an empty world finds its syntax errors, so stop need not look for them.
	if _, err := phasim.Holds(&phasim.World{}, until); err != nil {
		return 0, nil, err
	}
	const day = 86400
	return day, func(w *phasim.World) bool {
		holds, _ := phasim.Holds(w, until)
		return holds
	}, nil
}

func neverStop(*phasim.World) bool { return false }

func (t *tool) show(c *cli.Context) error {
	return t.with(c, func(_ *phasim.Dir, w *phasim.World) error {
		const preconfig = false // These are the checks for normal operation, not those before KSYS is configured.
		fmt.Fprintf(t.env.Stdout, "T+%06d\n%s", w.Now/msPerSecond, ksys.Judge(w.Observe(), preconfig).Table())
		for _, f := range w.Faults {
			fmt.Fprintf(t.env.Stdout, "FAULT %s %s %s\n", f.Node, f.What, f.Value)
		}
		return nil
	})
}

// exec runs one of our programs, a simulated command or any other program as if on a simulated node. It passes the
// exit status on as a shell does.
func (t *tool) exec(c *cli.Context) error {
	if c.NArg() < 2 {
		return exit.Errorf(exitUsage, "%s exec: give a node and a command", name)
	}
	d, err := t.open(c, c.Float64("speed"))
	if err != nil {
		return err
	}
	node, argv := c.Args().First(), c.Args().Tail()
	env, machine, err := d.Machine(t.env, t.machine, node)
	if err != nil {
		return fmt.Errorf("%s exec: %w", name, err)
	}
	if program := t.program(argv[0]); program != nil {
		return program(c.Context, env, machine, argv)
	}
	cmd := argv[0]
	if slices.Contains(phasim.Names(), cmd) {
		cmd = path.Join(d.Path, "bin", cmd)
	}
	// The child stays in this process group, so that it can read from the terminal.
	child := exec.CommandContext(c.Context, cmd, argv[1:]...)
	child.Env, child.Stdin, child.Stdout, child.Stderr = d.NodeEnv(node), t.env.Stdin, t.env.Stdout, t.env.Stderr
	err = child.Run()
	var ended *exec.ExitError
	switch {
	case errors.As(err, &ended):
		if ws, ok := ended.Sys().(syscall.WaitStatus); ok && ws.Signaled() {
			return exit.With(signalBase + int(ws.Signal()))
		}
		return exit.With(ended.ExitCode())
	case err != nil:
		return fmt.Errorf("%s exec: %w", name, err)
	}
	return nil
}

func (t *tool) step(c *cli.Context) error {
	s, err := strconv.ParseFloat(c.Args().First(), 64)
	outOfRange := s < 0 || s > maxStep
	if err != nil || outOfRange {
		return exit.Errorf(exitUsage, "%s step: %q is not a number of seconds", name, c.Args().First())
	}
	return t.with(c, func(_ *phasim.Dir, w *phasim.World) error {
		w.AdvanceTo(w.Now + int64(s*msPerSecond))
		return nil
	})
}

func (t *tool) inject(c *cli.Context) error {
	if !c.Args().Present() {
		return cmdline.Print(t.env.Stdout, strings.Join(phasim.Faults(), "\n")+"\n")
	}
	return t.with(c, func(d *phasim.Dir, w *phasim.World) error {
		i, err := w.ParseInjection(c.Args().First(), c.Args().Tail(), seconds(c.Float64("after")),
			seconds(c.Float64("for")))
		if err != nil {
			return exit.Errorf(exitUsage, "%s: %v", name, err)
		}
		// These faults replace the flag file of the KSYS scripts. That is a real file, and not a part of the World.
		if strings.HasPrefix(i.What, "flag ") {
			if i.Node == "*" {
				return exit.Errorf(exitUsage, "%s: inject %s: name one node", name, i.What)
			}
			return phasim.PlantFlag(t.env, d, w, i)
		}
		w.Inject(i)
		return nil
	})
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

func (t *tool) assert(c *cli.Context) error {
	if !c.Args().Present() {
		return exit.Errorf(exitUsage, "%s assert: give an expression, such as leader=NODE", name)
	}
	return t.with(c, func(_ *phasim.Dir, w *phasim.World) error {
		for _, e := range c.Args().Slice() {
			ok, err := phasim.Holds(w, e)
			if err != nil {
				return exit.Errorf(exitUsage, "%s assert: %v", name, err)
			}
			if !ok {
				return exit.Errorf(exitFailed, "%s assert: %s does not hold", name, e)
			}
		}
		return nil
	})
}

// Program is a program for KSYS nodes, which phasim runs on a simulated one.
type Program = func(ctx context.Context, env platform.Env, m ksys.Machine, args []string) error
