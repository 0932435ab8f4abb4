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

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/sim/hmcsim"
	"github.com/haobox/haobox/internal/sim/smapid"
	"github.com/haobox/haobox/internal/sim/zvmsim"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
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

func ctlCommand(ctx context.Context, env platform.Env) *cli.Command {
	t := &control{ctx: ctx, env: env}
	command := func(
		name, args, usage string, least, most int, f func(c *cli.Context) error, flags ...cli.Flag,
	) *cli.Command {
		return &cli.Command{Name: name, ArgsUsage: args, Usage: usage, Flags: flags, HideHelpCommand: true,
			Action: func(c *cli.Context) error {
				if n := c.NArg(); n < least || n > most {
					return exit.Errorf(exitUsage, "smapid ctl %s: got %d arguments; usage: 'smapid ctl %s %s'",
						name, n, name, args)
				}
				return t.failed(name, f(c))
			}}
	}
	guest := func(do string) func(c *cli.Context) error {
		return func(c *cli.Context) error { return t.guest(c, do, c.Args().Get(1)) }
	}
	system := &cli.StringFlag{Name: "system", Usage: "look for the guest on the system `NAME`"}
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
		Subcommands: []*cli.Command{
			command("status", "", "show members, guests, endpoints and faults", 0, 0, t.status),
			command("guest", "NAME [on|off]", "show a guest, or put it into a state at once, without hooks", 1, 2,
				func(c *cli.Context) error {
					return t.guest(c, c.Args().Get(1), "")
				}, system),
			command("logoff", "NAME", "force a guest off as an operator does", 1, 1, guest("logoff"), system),
			command("logon", "NAME [MEMBER]", "log a guest on as an operator does", 1, 2, guest("logon"), system),
			command("relocate", "NAME MEMBER", "move a guest to another member of its SSI cluster while it runs", 2, 2,
				guest("relocate"), system),
			command("die", "NAME", "simulate a guest that logs itself off", 1, 1, guest("die"), system),
			command("panic", "NAME", "report that the kernel of a guest has stopped", 1, 1, guest("panic"), system),
			command("wait", "NAME STATE", "wait until a guest is OFF, STARTING, ON or STOPPING", 2, 2, t.wait, system,
				&cli.DurationFlag{Name: "limit", Value: time.Minute, Usage: "give up after `TIME`"}),
			command("member", "NAME STATE", "make a member "+strings.Join(zvmsim.MemberStates(), ", "), 2, 2,
				func(c *cli.Context) error {
					return t.client().SetMemberState(t.ctx, c.Args().First(), c.Args().Get(1))
				}),
			command("authority", "MEMBER", "replace the AUTHLIST and NAMELIST of a member", 1, 1, t.authority,
				&cli.StringFlag{Name: "authlist",
					Usage: "use the AUTHLIST in `FILE`; without this option, the member has none"},
				&cli.StringFlag{Name: "namelist", Usage: "use the NAMELIST in `FILE`"}),
			command("faults", "", "show the faults", 0, 0, func(*cli.Context) error {
				out, err := t.client().Faults(t.ctx)
				return t.show(out, err, func(w io.Writer) { printFaults(w, out) })
			}),
			command("fault", "FAULT", "add a fault, and print its number", 1, 1, func(c *cli.Context) error {
				out, err := t.client().AddFault(t.ctx, c.Args().First())
				return t.show(out, err, func(w io.Writer) { fmt.Fprintln(w, out.ID) })
			}),
			command("unfault", "[NUMBER]", "remove a fault, or all", 0, 1, func(c *cli.Context) error {
				return t.client().RemoveFault(t.ctx, c.Args().First())
			}),
			command("verbs", "", "list what a fault can do", 0, 0, func(*cli.Context) error { return t.verbs() }),
			command("tls", "FAULT [ENDPOINT]",
				"inject a TLS fault into one endpoint, or all: "+strings.Join(smapid.TLSFaults(), ", "),
				1, 2, func(c *cli.Context) error {
					in := smapid.TLSRequest{Fault: c.Args().First(), Endpoint: c.Args().Get(1)}
					return t.client().SetTLSFault(t.ctx, in)
				}),
			command("hmc", "[TASK CPC/PARTITION | status NAME [STATUS] | fault FAULT]",
				"show the partitions of the HMC, change one, or add a fault", 0, 3, t.hmc),
			command("clock", "[advance TIME | rate FACTOR]", "show the clock, move it forward, or change its speed",
				0, 2, t.clock),
			command("log", "", "show the operator's log", 0, 0, t.log,
				&cli.BoolFlag{Name: "follow", Usage: "keep printing new lines until interrupted"}),
			command("stop", "", "stop the simulator", 0, 0, func(*cli.Context) error {
				return t.client().Stop(t.ctx)
			}),
		},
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

// guest shows a guest or does something to it.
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

// authority sends the files of a member.
func (t *control) authority(c *cli.Context) error {
	var in smapid.AuthorityRequest
	if name := c.String("authlist"); name != "" {
		text, err := t.env.FS.ReadFile(name)
		if err != nil {
			return err
		}
		in.AuthList = new(string(text))
	}
	if name := c.String("namelist"); name != "" {
		text, err := t.env.FS.ReadFile(name)
		if err != nil {
			return err
		}
		in.NameList = string(text)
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

func (t *control) verbs() error {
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
