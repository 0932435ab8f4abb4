package smapictl

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/util/exit"
)

// commands are the subcommands, sorted by name.
func (t *tool) commands() []*cli.Command {
	return []*cli.Command{
		t.command("activate", "GUEST ...", "log guests on", t.activate),
		t.command("check", "", "check that the server accepts the user and password", t.check),
		t.command("config", "GUEST ...", "print memory, processors and devices of active guests", t.config),
		t.command("console", "GUEST ...",
			"send the console output of active guests to the reader of the calling user", t.console),
		t.command("deactivate", "GUEST ...",
			"log guests off, by default with a shutdown signal and the system's shutdown timeout", t.deactivate,
			&cli.BoolFlag{
				Name:  "now",
				Usage: "force the guests off immediately, as fencing does: the same as --force-time=IMMED",
			},
			&cli.StringFlag{
				Name:  "force-time",
				Usage: "`WHEN` to force the guests off: IMMED, 'WITHIN n' seconds or 'BY hh:mm:ss'",
			}),
		t.command("directory", "GUEST ...", "print the user directory entries of guests", t.directory),
		t.command("events", "", "print events of guests until interrupted", t.events,
			&cli.StringFlag{Name: "key", Usage: "show only events that match `KEY`"},
			&cli.IntFlag{Name: "count", Aliases: []string{"n"}, Usage: "exit after `N` events"}),
		t.command("level", "", "print the functional level of the API", t.level),
		t.command("links", "GUEST ...",
			"print who uses a minidisk of the first guest, and whether the other guests do", t.links,
			&cli.StringFlag{
				Name: "device", Aliases: []string{"d"},
				Usage: "the `ADDRESS` of the disk at the first guest, such as 0200",
			}),
		t.command("list", "", "list the guests of the user directory and whether they are active", t.list,
			&cli.BoolFlag{Name: "active", Usage: "list active guests only, without asking the directory manager"}),
		t.command("recycle", "GUEST ...", "log guests off and on again, as the RECYCLE EXEC does", t.recycle),
		t.command("relocations", "[GUEST ...]", "print which guests are moving to another member of the SSI cluster",
			t.relocations),
		t.selftestCommand(),
		t.command("ssi", "", "print the state of the single-system image cluster", t.ssi),
		t.command("status", "[GUEST ...]", "print whether guests are active; without GUEST, list all active ones",
			t.status),
	}
}

// command builds a subcommand; operands is "", "GUEST ..." or "[GUEST ...]".
func (t *tool) command(name, operands, usage string, do cli.ActionFunc, flags ...cli.Flag) *cli.Command {
	return &cli.Command{
		Name: name, Usage: usage, ArgsUsage: operands, Flags: flags, HideHelpCommand: true,
		Action: func(c *cli.Context) error {
			switch {
			case operands == "" && c.Args().Present():
				return exit.Errorf(exitUsage, "smapictl: %s takes no operand, got '%s'", name, c.Args().First())
			case operands == "GUEST ..." && !c.Args().Present():
				return exit.Errorf(exitUsage, "smapictl: %s needs a guest", name)
			}
			var err error
			if t.client, err = t.newClient(c); err != nil {
				return err
			}
			err = t.finish(do(c))
			if cerr := t.log.end(); cerr != nil {
				fmt.Fprintf(t.env.Stderr, "smapictl: the trace is not complete: %v\n", cerr)
			}
			return err
		},
	}
}

// each calls f for every guest. If the server refuses one, each reports that and continues with the next. Any other
// error ends the loop, because the server has not answered.
func (t *tool) each(c *cli.Context, f func(guest string) error) error {
	var refused error
	for _, guest := range c.Args().Slice() {
		err := f(guest)
		var fault *smapi.ResultError
		if errors.As(err, &fault) {
			err = t.refuse(guest, fault)
		}
		// A refusal has been printed by now, here or by f, and has become an error with the status exitRefused.
		var ended *exit.Error
		switch {
		case errors.As(err, &ended) && ended.Code == exitRefused:
			refused = err
		case err != nil:
			return err
		}
	}
	return refused
}

func (t *tool) check(c *cli.Context) error {
	if err := t.client.CheckAuthentication(c.Context); err != nil {
		return err
	}
	return t.reportSuccess(result{Function: smapi.CheckAuthentication})
}

func (t *tool) level(c *cli.Context) error {
	level, err := t.client.FunctionalLevel(c.Context)
	if err != nil {
		return err
	}
	// SMAPI returns the level as the reason code.
	return t.reportSuccess(
		result{Function: smapi.QueryAPIFunctionalLevel, Reason: level, System: smapi.LevelName(level)})
}

func (t *tool) activate(c *cli.Context) error {
	return t.each(c, func(guest string) error {
		res, err := t.client.ImageActivate(c.Context, guest)
		return t.image(smapi.ImageActivate, guest, res, err)
	})
}

func (t *tool) recycle(c *cli.Context) error {
	return t.each(c, func(guest string) error {
		res, err := t.client.ImageRecycle(c.Context, guest)
		return t.image(smapi.ImageRecycle, guest, res, err)
	})
}

func (t *tool) deactivate(c *cli.Context) error {
	when := c.String("force-time")
	if c.Bool("now") {
		if c.IsSet("force-time") {
			return exit.Errorf(exitUsage, "smapictl: use --now or --force-time, not both")
		}
		when = smapi.Immediate
	}
	if _, err := smapi.ParseForceTime(when); err != nil {
		return exit.Errorf(exitUsage, "smapictl: --force-time: %v", err)
	}
	return t.each(c, func(guest string) error {
		res, err := t.client.ImageDeactivate(c.Context, guest, when)
		return t.image(smapi.ImageDeactivate, guest, res, err)
	})
}

// image reports the answer to an activate, deactivate or recycle. "Image" is SMAPI's word for a guest.
func (t *tool) image(function, guest string, res smapi.ImageResult, err error) error {
	r := result{Function: function, Guest: guest, Reason: res.Reason, RequestID: res.RequestID}
	for _, f := range res.Failing {
		r.Failing = append(r.Failing, result{Function: function, Guest: f.Name, Return: f.Return, Reason: f.Reason})
	}
	var fault *smapi.ResultError
	if errors.As(err, &fault) {
		r.Return = fault.Return
		return t.refuseResult(r)
	}
	if err != nil {
		return err
	}
	return t.reportSuccess(r)
}

func (t *tool) status(c *cli.Context) error {
	if !c.Args().Present() {
		return t.active(c)
	}
	return t.each(c, func(guest string) error {
		power, err := t.client.ImageStatus(c.Context, guest)
		if err != nil {
			return err
		}
		r := result{Function: smapi.ImageStatusQuery, Guest: guest, State: power.String()}
		// ImageStatus has turned the codes of SMAPI into a state. Put them back for the output.
		const returnImageError, reasonNotActive, reasonBeingDeactivated = 200, 12, 16
		switch power {
		case smapi.PowerOff:
			r.Reason, r.State = reasonNotActive, t.stateOfInactive(c)
		case smapi.PowerGoingOff:
			r.Return, r.Reason = returnImageError, reasonBeingDeactivated
		}
		return t.reportSuccess(r)
	})
}

// active lists the active guests. If the answer is damaged, it prints the names before the damage, and then fails.
func (t *tool) active(c *cli.Context) error {
	names, err := t.client.ActiveImages(c.Context)
	slices.Sort(names)
	t.states(c, names, names)
	return err
}

// stateOfInactive returns the state to print for a guest that is not active on this system. In an SSI cluster, the
// guest may be running on another member, so its state is "unknown". The first call asks the server, and prints a
// warning in that case.
//
// A system outside any SSI cluster says so with an error. After any other error, the state is "unknown" too.
func (t *tool) stateOfInactive(c *cli.Context) string {
	if t.inactiveState == "" {
		t.inactiveState = smapi.PowerOff.String()
		switch ssi, err := t.client.SSI(c.Context); {
		case err != nil && !zvm.IsStandalone(err):
			t.inactiveState = "unknown"
			fmt.Fprintf(t.env.Stderr, "smapictl: cannot tell whether a guest that is not active here runs on "+
				"another member of an SSI cluster: %v\n", err)
		case len(ssi.Hosts()) > 1:
			t.inactiveState = "unknown"
			fmt.Fprintf(t.env.Stderr, "smapictl: a guest that is not active here may run on "+
				"another member of the SSI cluster (%s): ask them all\n", smapi.SystemNames(ssi.Hosts()))
		}
	}
	return t.inactiveState
}

func (t *tool) list(c *cli.Context) error {
	if c.Bool("active") {
		return t.active(c)
	}
	names, active, err := t.client.Images(c.Context)
	if err != nil {
		return err
	}
	t.states(c, names, active)
	return nil
}

// states prints a line for each name.
func (t *tool) states(c *cli.Context, names, active []string) {
	for _, n := range names {
		state := smapi.PowerOn.String()
		if !slices.Contains(active, n) {
			state = t.stateOfInactive(c)
		}
		t.out.print(fmt.Sprintf("%-8s  %s", n, state), guestState{n, state})
	}
}

func (t *tool) config(c *cli.Context) error {
	return t.each(c, func(guest string) error {
		config, err := t.client.ActiveConfiguration(c.Context, guest)
		if err != nil {
			return err
		}
		t.out.print(configText(guest, config), configJSON(guest, config))
		return nil
	})
}

func (t *tool) directory(c *cli.Context) error {
	return t.each(c, func(guest string) error {
		entry, err := t.client.DirectoryEntry(c.Context, guest)
		if err != nil {
			return err
		}
		t.out.print(lines(entry), directoryEntry{guest, entry})
		return nil
	})
}

func (t *tool) ssi(c *cli.Context) error {
	ssi, err := t.client.SSI(c.Context)
	if err != nil {
		return err
	}
	if ssi.Members == nil {
		ssi.Members = []smapi.SSIMember{} // [] in JSON, not null
	}
	t.out.print(ssiText(ssi), ssi)
	return nil
}

func (t *tool) console(c *cli.Context) error {
	return t.each(c, func(guest string) error {
		if err := t.client.ConsoleGet(c.Context, guest); err != nil {
			return err
		}
		return t.reportSuccess(result{Function: smapi.ImageConsoleGet, Guest: guest})
	})
}

func (t *tool) links(c *cli.Context) error {
	device := c.String("device")
	if device == "" {
		return exit.Errorf(exitUsage, "smapictl: links needs --device, the address of the disk at the first guest")
	}
	guests := c.Args().Slice() // t.command has checked that there is at least one.
	links, err := t.client.DiskLinks(c.Context, guests[0], device)
	if err != nil {
		return err
	}
	for _, l := range links {
		t.out.print(fmt.Sprintf("%-8s  %-8s  %-4s  %s", l.System, l.User, l.Device, l.Mode), l)
	}
	if missing := smapi.WithoutLink(links, guests); len(missing) > 0 {
		return exit.Errorf(exitRefused, "smapictl: %s: not using disk %s of %s",
			strings.Join(missing, ", "), device, strings.ToUpper(guests[0]))
	}
	return nil
}

func (t *tool) relocations(c *cli.Context) error {
	guests := c.Args().Slice()
	if len(guests) == 0 {
		guests = []string{""} // all
	}
	for _, g := range guests {
		list, err := t.client.Relocations(c.Context, g)
		if err != nil {
			return err
		}
		for _, r := range list {
			t.out.print(
				strings.TrimRight(fmt.Sprintf("%-8s  from %s to %s by %s, %s  %s",
					r.Guest, r.From, r.To, r.By, r.Elapsed, r.Status), " "), r)
		}
	}
	return nil
}

// errCountReached ends a subscription after the number of events asked for.
var errCountReached = errors.New("enough events")

func (t *tool) events(c *cli.Context) error {
	if c.Int("count") < 0 {
		return exit.Errorf(exitUsage, "smapictl: --count: %d is not a number of events", c.Int("count"))
	}
	seen := 0
	err := t.client.Subscribe(c.Context, c.String("key"), func(e smapi.Event) error {
		for _, v := range eventsOf(t.env.Clock.Now(), e) {
			t.out.print(v.text(), v)
			seen++
			if seen == c.Int("count") { // Without --count that is 0, which is never reached.
				return errCountReached
			}
		}
		return t.out.err
	})
	if errors.Is(err, errCountReached) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}
