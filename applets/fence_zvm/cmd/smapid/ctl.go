// This file is "smapid ctl", which inspects and controls a running simulator of z/VM through its control socket. A
// member is one z/VM system of an SSI cluster, a guest is a virtual machine on it, and the HMC is the Hardware
// Management Console of the mainframe.

package smapid

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/fence_zvm/hmcsim"
	"github.com/haobox/haobox/applets/fence_zvm/smapid"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// waitStep is how long one request waits for news; commands ask again.
const waitStep = 20 * time.Second

// retryPause is the time between attempts to connect with --patience.
const retryPause = 20 * time.Millisecond

// control is "smapid ctl".
type control struct {
	ctx  context.Context
	env  platform.Env
	path string
	json bool
	// patience is how long to wait for the simulator to come up.
	patience time.Duration
}

// subcommand describes one command of "smapid ctl".
type subcommand struct {
	// args shows the arguments in the help, and usage says what the command does.
	name, args, usage string
	minArgs, maxArgs  int
	run               func(*cli.Context) error
	flags             []cli.Flag
}

func ctlCommand(ctx context.Context, env platform.Env) *cli.Command {
	t := &control{ctx: ctx, env: env}
	var commands []*cli.Command
	for _, s := range t.subcommands() {
		commands = append(commands, t.command(s))
	}
	return &cli.Command{
		Name: "ctl", Usage: "inspect and control a running simulator", ArgsUsage: "COMMAND [argument ...]",
		HideHelpCommand: true,
		Flags: []cli.Flag{
			&cli.StringFlag{
				Name: "control", Usage: "the simulator's control socket `PATH` (SMAPID_CONTROL)", Destination: &t.path,
			},
			&cli.BoolFlag{Name: "json", Usage: "print the simulator's answer as JSON", Destination: &t.json},
			&cli.DurationFlag{
				Name: "patience", Usage: "wait up to `TIME` for the simulator to come up", Destination: &t.patience,
			},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return exit.Errorf(exitUsage, "smapid ctl: unknown command '%s'; see 'smapid ctl --help'",
					c.Args().First())
			}
			return cmdline.ShowHelp(c)
		},
		Subcommands: commands,
	}
}

// command returns the command that checks the number of arguments, and then runs s.
func (t *control) command(s subcommand) *cli.Command {
	return &cli.Command{
		Name: s.name, ArgsUsage: s.args, Usage: s.usage, Flags: s.flags, HideHelpCommand: true,
		Action: func(c *cli.Context) error {
			n := c.NArg()
			if n < s.minArgs || n > s.maxArgs {
				return exit.Errorf(exitUsage, "smapid ctl %s: got %d arguments; usage: 'smapid ctl %s %s'",
					s.name, n, s.name, s.args)
			}
			return t.failed(s.name, s.run(c))
		},
	}
}

// subcommands returns all commands, in the order of the help.
func (t *control) subcommands() []subcommand {
	system := &cli.StringFlag{Name: "system", Usage: "look for the guest on the system `NAME`"}
	limit := &cli.DurationFlag{Name: "limit", Value: time.Minute, Usage: "give up after `TIME`"}
	authList := &cli.StringFlag{
		Name: "authlist", Usage: "use the AUTHLIST in `FILE`; without this option, the member has none",
	}
	nameList := &cli.StringFlag{Name: "namelist", Usage: "use the NAMELIST in `FILE`"}
	follow := &cli.BoolFlag{Name: "follow", Usage: "keep printing new lines until interrupted"}
	return []subcommand{
		{name: "status", usage: "show members, guests, endpoints and faults", run: t.status},
		{name: "guest", args: "NAME [on|off]", usage: "show a guest, or put it into a state at once, without hooks",
			minArgs: 1, maxArgs: 2, run: t.showOrSetGuest, flags: []cli.Flag{system}},
		{name: "logoff", args: "NAME", usage: "force a guest off as an operator does",
			minArgs: 1, maxArgs: 1, run: t.changeGuest("logoff"), flags: []cli.Flag{system}},
		{name: "logon", args: "NAME [MEMBER]", usage: "log a guest on as an operator does",
			minArgs: 1, maxArgs: 2, run: t.changeGuest("logon"), flags: []cli.Flag{system}},
		{name: "relocate", args: "NAME MEMBER",
			usage:   "move a guest to another member of its SSI cluster while it runs",
			minArgs: 2, maxArgs: 2, run: t.changeGuest("relocate"), flags: []cli.Flag{system}},
		{name: "die", args: "NAME", usage: "simulate a guest that logs itself off",
			minArgs: 1, maxArgs: 1, run: t.changeGuest("die"), flags: []cli.Flag{system}},
		{name: "panic", args: "NAME", usage: "report that the kernel of a guest has stopped",
			minArgs: 1, maxArgs: 1, run: t.changeGuest("panic"), flags: []cli.Flag{system}},
		{name: "wait", args: "NAME STATE", usage: "wait until a guest is OFF, STARTING, ON or STOPPING",
			minArgs: 2, maxArgs: 2, run: t.wait, flags: []cli.Flag{system, limit}},
		{name: "member", args: "NAME STATE", usage: "make a member " + strings.Join(zvmsim.MemberStates(), ", "),
			minArgs: 2, maxArgs: 2, run: t.setMemberState},
		{name: "authority", args: "MEMBER", usage: "replace the AUTHLIST and NAMELIST of a member",
			minArgs: 1, maxArgs: 1, run: t.authority, flags: []cli.Flag{authList, nameList}},
		{name: "faults", usage: "show the faults", run: t.faults},
		{name: "fault", args: "FAULT", usage: "add a fault, and print its number",
			minArgs: 1, maxArgs: 1, run: t.addFault},
		{name: "unfault", args: "[NUMBER]", usage: "remove a fault, or all", maxArgs: 1, run: t.removeFault},
		{name: "verbs", usage: "list what a fault can do", run: t.verbs},
		{name: "tls", args: "FAULT [ENDPOINT]",
			usage:   "inject a TLS fault into one endpoint, or all: " + strings.Join(smapid.TLSFaults(), ", "),
			minArgs: 1, maxArgs: 2, run: t.setTLSFault},
		{name: "hmc", args: "[TASK CPC/PARTITION | status NAME [STATUS] | fault FAULT]",
			usage: "show the partitions of the HMC, change one, or add a fault", maxArgs: 3, run: t.hmc},
		{name: "clock", args: "[advance TIME | rate FACTOR]",
			usage: "show the clock, move it forward, or change its speed", maxArgs: 2, run: t.clock},
		{name: "log", usage: "show the operator's log", run: t.log, flags: []cli.Flag{follow}},
		{name: "stop", usage: "stop the simulator", run: t.stop},
	}
}

// failed gives an error its exit status.
func (t *control) failed(name string, err error) error {
	var ended *exit.Error
	if err == nil || errors.As(err, &ended) {
		return err
	}
	return exit.Errorf(exitFailed, "smapid ctl %s: %w", name, err)
}

// client returns a client of the control socket.
func (t *control) client() smapid.Client {
	return smapid.Client{Socket: unixhttp.Client{Dial: t.dial, Limit: t.patience + unixhttp.DefaultLimit}}
}

// dial connects to the control socket, and tries again for as long as --patience allows.
func (t *control) dial(ctx context.Context) (net.Conn, error) {
	path := cmp.Or(t.path, t.env.Getenv(controlVariable))
	if path == "" {
		return nil, exit.Errorf(exitUsage,
			"smapid ctl: no control socket; use the same --control PATH as for the simulator, or set %s",
			controlVariable)
	}
	var err error
	for range platform.Poll(ctx, t.env.Clock, retryPause, t.patience) {
		var conn net.Conn
		conn, err = new(net.Dialer).DialContext(ctx, "unix", t.env.FS.Path(path))
		if err == nil {
			return conn, nil
		}
	}
	return nil, fmt.Errorf("%w: is the simulator running with --control %s?", err, path)
}

// show prints the answer of a call, as JSON or with text. It returns err if the call has failed.
func (t *control) show(out any, err error, text func(w io.Writer)) error {
	if err != nil {
		return err
	}
	if t.json {
		enc := json.NewEncoder(t.env.Stdout)
		enc.SetIndent("", "  ")
		return enc.Encode(out)
	}
	w := tabwriter.NewWriter(t.env.Stdout, 0, 8, 2, ' ', 0)
	text(w)
	return w.Flush()
}

func (t *control) status(*cli.Context) error {
	s, err := t.client().Status(t.ctx)
	return t.show(s, err, func(w io.Writer) {
		fmt.Fprintf(w, "time %s, rate %v, up %s\n\n", s.Time.Format("2006-01-02 15:04:05.000"), s.Rate, s.Up)
		fmt.Fprintln(w, "MEMBER\tSYSTEM\tSTATE\tUSERS\tWORKERS\tAUTHLIST")
		for _, m := range s.Members {
			fmt.Fprintf(w, "%s\t%s\t%s\t%d\t%d of %d busy\t%d entries\n",
				m.Name, m.System, m.State, m.Users, m.Busy, m.Workers, m.Entries)
		}
		fmt.Fprintln(w, "\nGUEST\tSTATE\tMEMBER\t")
		for _, g := range s.Guests {
			printGuest(w, g)
		}
		fmt.Fprintln(w, "\nENDPOINT\tMEMBER\tPEER\tTLS")
		for _, e := range s.Endpoints {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", e.Endpoint, e.Member, e.Peer, e.TLS)
		}
		if len(s.Faults) > 0 {
			fmt.Fprintln(w)
			printFaults(w, s.Faults)
		}
	})
}

func printGuest(w io.Writer, g zvmsim.GuestStatus) {
	var notes []string
	if g.Waiting {
		notes = append(notes, "its logoff hook is running")
	}
	if g.HookFailed {
		notes = append(notes, "its logoff hook failed")
	}
	if g.Recycling {
		notes = append(notes, "to be logged on again")
	}
	fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", g.Name, g.State, g.Member, strings.Join(notes, ", "))
}

func printFaults(w io.Writer, faults []zvmsim.FaultStatus) {
	fmt.Fprintln(w, "NUMBER\tHITS\tLEFT\tFAULT")
	for _, f := range faults {
		left := "no end"
		if f.Left >= 0 {
			left = strconv.Itoa(f.Left)
		}
		fmt.Fprintf(w, "%d\t%d\t%s\t%s\n", f.ID, f.Hits, left, f.Fault)
	}
}

func (t *control) showOrSetGuest(c *cli.Context) error { return t.guest(c, c.Args().Get(1), "") }

// changeGuest returns the command that performs the action do. Its second argument, if any, is a member.
func (t *control) changeGuest(do string) func(*cli.Context) error {
	return func(c *cli.Context) error { return t.guest(c, do, c.Args().Get(1)) }
}

// guest performs the action do on the guest that the first argument names, and prints its state. If do is "", it only
// prints. member is where a logon or a relocation puts the guest.
func (t *control) guest(c *cli.Context, do, member string) error {
	name, system := c.Args().First(), c.String("system")
	var g zvmsim.GuestStatus
	var err error
	if do == "" {
		g, err = t.client().Guest(t.ctx, name, system)
	} else {
		g, err = t.client().ChangeGuest(t.ctx, name, smapid.GuestRequest{Do: do, System: system, Member: member})
	}
	return t.show(g, err, func(w io.Writer) { printGuest(w, g) })
}

// wait waits for the state of a guest.
func (t *control) wait(c *cli.Context) error {
	name, state, limit := c.Args().First(), strings.ToUpper(c.Args().Get(1)), c.Duration("limit")
	for end := t.env.Clock.Now().Add(limit); ; {
		left := end.Sub(t.env.Clock.Now())
		g, err := t.client().AwaitGuest(t.ctx, name, c.String("system"), state, max(min(left, waitStep), 0))
		if err != nil {
			return err
		}
		if g.State.String() == state {
			return nil
		}
		if left <= 0 || c.Context.Err() != nil {
			return fmt.Errorf("guest %s is %s after %v, not %s", g.Name, g.State, phrase.Duration(limit), state)
		}
	}
}

func (t *control) setMemberState(c *cli.Context) error {
	return t.client().SetMemberState(t.ctx, c.Args().First(), c.Args().Get(1))
}

// authority replaces the files with which a member decides who may call which function of SMAPI.
func (t *control) authority(c *cli.Context) error {
	var in smapid.AuthorityRequest
	if name := c.String("authlist"); name != "" {
		text, err := platform.ReadFileAtMost(t.env.FS, name, sizelimit.Settings)
		if err != nil {
			return err
		}
		in.AuthList = new(platform.Text(text))
	}
	if name := c.String("namelist"); name != "" {
		text, err := platform.ReadFileAtMost(t.env.FS, name, sizelimit.Settings)
		if err != nil {
			return err
		}
		in.NameList = platform.Text(text)
	}
	out, err := t.client().SetAuthority(t.ctx, c.Args().First(), in)
	if err != nil {
		return err
	}
	for _, w := range out.Warnings {
		fmt.Fprintf(t.env.Stderr, "smapid ctl authority: %s\n", w)
	}
	return nil
}

func (t *control) faults(*cli.Context) error {
	out, err := t.client().Faults(t.ctx)
	return t.show(out, err, func(w io.Writer) { printFaults(w, out) })
}

func (t *control) addFault(c *cli.Context) error {
	out, err := t.client().AddFault(t.ctx, c.Args().First())
	return t.show(out, err, func(w io.Writer) { fmt.Fprintln(w, out.ID) })
}

func (t *control) removeFault(c *cli.Context) error {
	return t.client().RemoveFault(t.ctx, c.Args().First())
}

func (t *control) setTLSFault(c *cli.Context) error {
	return t.client().SetTLSFault(t.ctx, smapid.TLSRequest{Fault: c.Args().First(), Endpoint: c.Args().Get(1)})
}

func (t *control) stop(*cli.Context) error { return t.client().Stop(t.ctx) }

func (t *control) verbs(*cli.Context) error {
	w := tabwriter.NewWriter(t.env.Stdout, 0, 8, 2, ' ', 0)
	for _, v := range zvmsim.Verbs() {
		fmt.Fprintf(w, "%s\t%s\n", v.Name, v.Meaning)
	}
	return w.Flush()
}

// hmc shows and changes the HMC.
func (t *control) hmc(c *cli.Context) error {
	args := c.Args()
	s, err := t.client().HMC(t.ctx, hmcsim.Command{Do: args.First(), Target: args.Get(1), Status: args.Get(2)})
	return t.show(s, err, func(w io.Writer) {
		fmt.Fprintln(w, "PARTITION\tSTATUS\tCPC\tHOLDS")
		for _, p := range s.Partitions {
			fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", p.Name, p.Status, p.CPCStatus, cmp.Or(p.Member, "a node"))
		}
		fmt.Fprintf(w, "\nsessions %d, jobs %d, operations %d, refused logons %d\n",
			s.Sessions, s.Jobs, s.Operations, s.Refused)
	})
}

// clock shows and changes the clock.
func (t *control) clock(c *cli.Context) error {
	var in smapid.ClockRequest
	switch what, arg := c.Args().First(), c.Args().Get(1); {
	case c.NArg() == 2 && what == "advance":
		in.Advance = arg
	case c.NArg() == 2 && what == "rate":
		rate, err := strconv.ParseFloat(arg, 64)
		// In the request, 0 would mean no change. The simulator itself refuses the other rates that are out of range.
		if err != nil || rate == 0 {
			return exit.Errorf(exitUsage, "smapid ctl clock: rate '%s' is not a number above 0", arg)
		}
		in.Rate = rate
	case c.NArg() > 0:
		return exit.Errorf(exitUsage, "smapid ctl clock: use 'clock', 'clock advance TIME' or 'clock rate FACTOR'")
	}
	out, err := t.client().Clock(t.ctx, in)
	return t.show(out, err, func(w io.Writer) {
		fmt.Fprintf(w, "%s, rate %v\n", out.Time.Format("2006-01-02 15:04:05.000"), out.Rate)
	})
}

// log prints the operator's log.
func (t *control) log(c *cli.Context) error {
	s, err := t.client().Status(t.ctx)
	if err != nil {
		return err
	}
	var wait time.Duration
	if c.Bool("follow") {
		wait = waitStep
	}
	for after := 0; ; {
		lines, err := t.client().Log(t.ctx, after, wait)
		if err != nil {
			return err
		}
		for _, l := range lines {
			after = l.N
			var err error
			switch {
			case t.json:
				err = json.NewEncoder(t.env.Stdout).Encode(l)
			case len(s.Members) > 1:
				_, err = fmt.Fprintf(t.env.Stdout, "%s | %s\n", l.Member, l.Line)
			default:
				_, err = fmt.Fprintln(t.env.Stdout, l.Line)
			}
			if err != nil {
				return err
			}
		}
		if !c.Bool("follow") || c.Context.Err() != nil {
			return nil
		}
	}
}
