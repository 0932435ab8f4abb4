// This file has "haobox service". Each command sends an operation of package service to a node, and prints the result.
// It relies on these helpers:
//
//   - action(least, most, f) checks the number of operands, and runs f.
//   - call runs an operation, and asks the user its questions. callLong also passes Ctrl-C on to the operation.
//   - sc.serviceResult(c) returns a function that takes the two results of call, and prints them.
//   - withDryRun adds --dry-run. With it, the command only prints the forecast for the event of forecastAction, whose
//     number is the most operands.

package haobox

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/rgmanager/availability"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
)

// serviceCommands are "haobox service".
type serviceCommands struct{ connection }

// service is "haobox service".
func (sc serviceCommands) service() *cli.Command {
	return &cli.Command{
		Name:  "service",
		Usage: "add, change, start, stop and move services",
		Subcommands: []*cli.Command{
			sc.serviceAdd(),
			{Name: "list", Usage: "list the services, and where they are running", Flags: []cli.Flag{jsonFlag()},
				Action: action(0, 0, sc.listServices)},
			{Name: "show", Usage: "show the state, settings and resources of a service", ArgsUsage: "NAME",
				Flags: []cli.Flag{
					&cli.BoolFlag{Name: "command", Usage: "print the command that adds the service as it is now"},
					jsonFlag(),
				}, Action: action(1, 1, sc.showService)},
			withDryRun(sc.forecastAction("start", 2), &cli.Command{
				Name: "start", Usage: "start a stopped or failed service", ArgsUsage: "NAME [NODE]",
				Description: "If the service has failed, this asks for confirmation, " +
					"and tries to stop it cleanly before starting it.",
				Flags:  serviceFlags("start a failed service even if it still cannot be stopped cleanly"),
				Action: sc.place(service.Start),
			}),
			withDryRun(sc.forecastAction("disable", 1), &cli.Command{
				Name: "stop", Usage: "stop a service, and keep it stopped", ArgsUsage: "NAME",
				Description: `It stays stopped until "haobox service start", even if all nodes restart.`,
				Flags:       serviceFlags("if the stop fails, confirm that no part of the service is running"),
				Action:      sc.act(service.Stop),
			}),
			withDryRun(sc.forecastAction("restart", 1), &cli.Command{
				Name: "restart", Usage: "stop a service, and start it again", ArgsUsage: "NAME",
				Flags: serviceFlags("skip the check that the service can start again"),
				Action: action(1, 1, func(c *cli.Context) error { // Restarting a database's clone is a long operation.
					return sc.serviceResult(c)(callLong(c, sc.connection, service.Restart, serviceRequest(c)))
				}),
			}),
			withDryRun(sc.forecastAction("move", 2), &cli.Command{
				Name: "move", Usage: "move a service to another node; by default, the best available one",
				ArgsUsage: "NAME [NODE]",
				Flags:     serviceFlags("skip the check that the target node can start the service"),
				Action:    sc.place(service.Move),
			}),
			sc.serviceFreeze(), sc.serviceThaw(), sc.serviceRefresh(),
			sc.promote(), sc.serviceSet(), sc.serviceRename(), sc.serviceGrow(),
			sc.serviceRemove(),
		},
	}
}

func serviceName(c *cli.Context) service.Name { return service.Name{Service: c.Args().First()} }

func serviceRequest(c *cli.Context) service.Request {
	return service.Request{Service: c.Args().First(), Force: c.Bool("force"), Waiting: waiting(c)}
}

// act returns the action of a command whose operand is a service.
func (sc serviceCommands) act(op rpc.Operation[service.Request, service.Result]) cli.ActionFunc {
	return action(1, 1, func(c *cli.Context) error {
		return sc.serviceResult(c)(call(c, sc.connection, op, serviceRequest(c)))
	})
}

// place is act for a command that may also name a node.
func (sc serviceCommands) place(op rpc.Operation[service.Placement, service.Result]) cli.ActionFunc {
	return action(1, 2, func(c *cli.Context) error {
		in := service.Placement{Request: serviceRequest(c), Node: c.Args().Get(1)}
		return sc.serviceResult(c)(call(c, sc.connection, op, in))
	})
}

// serviceWait returns the flag --wait. what completes its description, "how long to wait for ...".
func serviceWait(preset time.Duration, what string) cli.Flag {
	return &cli.DurationFlag{Name: "wait", Value: preset, Usage: "how long to wait for " + what,
		Action: func(c *cli.Context, limit time.Duration) error {
			if limit <= 0 {
				return usage(c, "--wait needs a time, such as 90s")
			}
			return nil
		}}
}

// serviceFlags returns the options of a command that acts on a service. force describes --force, if it has that.
func serviceFlags(force string) []cli.Flag {
	flags := []cli.Flag{serviceWait(service.DefaultWait, "a start or a stop"), yesFlag(), jsonFlag()}
	if force != "" {
		flags = append(flags, &cli.BoolFlag{Name: "force", Usage: force})
	}
	return flags
}

// specOptions are the options that describe a service.
type specOptions struct{ settings []service.Setting }

func (o *specOptions) add(option, value string) {
	o.settings = append(o.settings, service.Setting{Option: option, Value: value})
}

// flag returns an option that may be repeated. Unlike the library's lists, it leaves commas in its value alone.
func (o *specOptions) flag(name, arg, text string) cli.Flag {
	return &cmdline.FuncFlag{Name: name, Arg: arg, Usage: text,
		Set: cmdline.NeverFails(func(value string) { o.add(name, value) })}
}

// flags returns the options that "service add" and "service set" share.
func (o *specOptions) flags() (all []cli.Flag) {
	for _, option := range service.Options() {
		if option.Arg == "" {
			all = append(all, &cli.BoolFlag{Name: option.Name, Usage: option.Usage})
		} else {
			all = append(all, o.flag(option.Name, option.Arg, option.Usage))
		}
	}
	return append(all, dataFromFlag(), noFirewallFlag(), dryRunFlag())
}

// input returns the request that the command line describes. The repeatable options were collected during parsing. It
// adds the boolean options and the KEY=VALUE operands, which have no option name, so it must be called only once.
func (o *specOptions) input(c *cli.Context) service.Edit {
	for _, option := range service.Options() {
		if option.Arg == "" && c.IsSet(option.Name) {
			o.add(option.Name, strconv.FormatBool(c.Bool(option.Name)))
		}
	}
	for _, word := range c.Args().Tail() {
		o.add("", word)
	}
	return service.Edit{
		Name: serviceName(c), Settings: o.settings, NoFirewall: c.Bool("no-firewall"), NoTrial: c.Bool("no-trial"),
		DataFrom:      c.String("data-from"),
		ChangeOptions: changeOptions(c), Waiting: waiting(c),
	}
}

// accepts asks the person whether to take an offer, and returns false if offer is nil. An offer is a further change
// that the node proposes in its result, such as opening a port.
func (sc serviceCommands) accepts(c *cli.Context, offer *service.Offer) bool {
	return offer != nil && sc.confirm(c, offer.Question) == nil
}

// takeOffer makes the change that the node has offered in answer to the request in. If offer.Repeat is set, that
// request was rolled back, so its settings are sent again. The person has just agreed, so no question is asked again.
func (sc serviceCommands) takeOffer(c *cli.Context, in service.Edit, offer *service.Offer) (service.Result, error) {
	if !offer.Repeat {
		in.Settings, in.Force = nil, false
	}
	in.Service, in.Settings = offer.Service, slices.Concat(in.Settings, offer.Settings)
	agreed := sc.connection
	agreed.yes = true
	return call(c, agreed, service.Set, in)
}

// edit adds or changes a service, and asks about the ports that the node then offers to open.
func (sc serviceCommands) edit(
	c *cli.Context, op rpc.Operation[service.Edit, service.Result], in service.Edit,
) (service.Result, error) {
	first, err := call(c, sc.connection, op, in)
	if !sc.accepts(c, first.Offer) {
		return first, err
	}
	result, err := sc.takeOffer(c, in, first.Offer)
	// The first request has stayed in force, so its change is the one to report.
	if !first.Offer.Repeat {
		result.Change, result.Trials, result.ProposedCheck = first.Change, first.Trials, first.ProposedCheck
	}
	return result, err
}

// addPostgres is "haobox service add --postgres". If the node offers to open a port and the person agrees, the request
// is sent a second time, and continues the work.
func (sc serviceCommands) addPostgres(c *cli.Context, in service.PostgresAddition) (service.Result, error) {
	first, err := call(c, sc.connection, service.AddPostgres, in)
	if !sc.accepts(c, first.Offer) {
		return first, err
	}
	if _, err := sc.takeOffer(c, in.Edit, first.Offer); err != nil {
		return first, err
	}
	result, err := call(c, sc.connection, service.AddPostgres, in)
	result.Changed = true
	return result, err
}

func (sc serviceCommands) serviceAdd() *cli.Command {
	var options specOptions
	return &cli.Command{
		Name: "add", Usage: "add a service, and wait until it is running",
		ArgsUsage: "NAME [KEY=VALUE...]",
		Description: "Example: haobox service add shop --ip 10.0.0.5/24 --fs LABEL=shop:/var/www/html --unit " +
			"nginx\n\nNothing changes unless all nodes can run the service. Its units are stopped on all nodes, " +
			"and from then on systemd starts them only where the service runs. If the service fails to start, " +
			"they are restored. The service then moves to each other node that may run it, and back, to prove that " +
			"it works there.\n\nIf a mount point has files and its disk is empty, " +
			"the command offers to copy them. Run it on the node that has the data." +
			"\n\nYou can repeat each resource option. Without --health, the service gets the best standard " +
			"health check that it passes. If a node cannot stop the service, it is fenced, unless you add " +
			"hardrecovery=0. KEY=VALUE sets a service attribute, such as max_restarts=3, " +
			"prefer=service:db or uses=memory=8.\n\nA health check URL without a host, such as " +
			"http://:8080/ready, means the first IP address of the service.",
		Flags: slices.Concat([]cli.Flag{&cli.StringFlag{Name: "postgres",
			Usage: "replicate the PostgreSQL server with this data `DIR` to all nodes"},
			&cli.BoolFlag{Name: "no-trial", Usage: "do not try the service on the other nodes"}},
			options.flags(), serviceFlags("add the service even if a node reports a problem")),
		Action: action(1, anyNumber, func(c *cli.Context) error {
			if c.IsSet("postgres") {
				in := service.PostgresAddition{Edit: options.input(c), Data: c.String("postgres")}
				return sc.serviceResult(c)(sc.addPostgres(c, in))
			}
			return sc.serviceResult(c)(sc.edit(c, service.Add, options.input(c)))
		}),
	}
}

func (sc serviceCommands) serviceSet() *cli.Command {
	var options specOptions
	add := &cli.BoolFlag{Name: "add", Usage: "keep the addresses, disks, units and scripts that the service has"}
	drop := options.flag("drop", "TYPE[:NAME]", "remove resources, such as fs or ip:10.0.0.5")
	return &cli.Command{
		Name: "set", Usage: "change the resources or settings of a service", ArgsUsage: "NAME [KEY=VALUE...]",
		Description: "Example: haobox service set shop --ip 10.0.0.6/24\n\n--ip, --fs, --lvm, --unit and --script " +
			"replace all resources of their kind, unless you give --add.\n--resource changes the attributes of " +
			"one, or adds it. " +
			"An empty value removes an attribute, --prefer '' all preferences, and\n--depend '' all dependencies. " +
			"\n\nSettings such as preferences, dependencies, max_restarts and priority need no restart. " +
			"The command asks before it interrupts the service. If the service then fails to start, " +
			"the change is rolled back.",
		Flags: slices.Concat(options.flags(), []cli.Flag{add, drop},
			serviceFlags("continue even if a node reports a problem, and do not roll back")),
		Action: action(1, anyNumber, func(c *cli.Context) error {
			if c.Bool("add") {
				options.add("add", "true")
			}
			return sc.serviceResult(c)(sc.edit(c, service.Set, options.input(c)))
		}),
	}
}

func (sc serviceCommands) listServices(c *cli.Context) error {
	all, err := call(c, sc.connection, service.List, rpc.None{})
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return sc.result(c, all, "There are no services; add one with \"haobox service add\".\n")
	}
	var text, notes strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SERVICE\tSTATE\tNODE\tHEALTH\tRESOURCES")
	for _, s := range all {
		var parts []string
		for _, r := range s.Resources {
			parts = append(parts, r.Summary)
		}
		_, why := s.Health.Verdict()
		s.Note = cmp.Or(s.Note, why)
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", s.Name, serviceState(s), cmp.Or(s.Node, "-"), healthText(s.Health),
			cmp.Or(strings.Join(parts, ", "), "-"))
		if s.Note != "" {
			fmt.Fprintf(&notes, "%s: %s\n", s.Name, s.Note)
		}
		if more := (statuspage.ServiceRow{Instances: s.Instances, Failover: s.Failover}).Notes(); more != "" {
			fmt.Fprintf(&notes, "%s: %s\n", s.Name, more)
		}
	}
	_ = table.Flush() // It writes to memory.
	return sc.result(c, all, text.String()+notes.String())
}

// healthText says how a service does in its health check. A service without a check is never called passing: the text
// then says only whether its ports are listening.
func healthText(h api.ServiceHealth) string {
	verdict, _ := h.Verdict()
	if h.Check != "" {
		return strings.TrimPrefix(string(verdict)+", "+h.Check, ", ")
	}
	switch verdict {
	case api.HealthPassing:
		return "listening, no check"
	case api.HealthPending:
		return "not serving yet, no check"
	case api.HealthFailing:
		return "not serving, no check"
	}
	return "no check"
}

func serviceState(s service.Info) string {
	return strings.Join(append([]string{s.State}, s.Flags...), ", ")
}

func (sc serviceCommands) showCommand(c *cli.Context) error {
	command, err := call(c, sc.connection, service.ShowCommand, serviceName(c))
	if err != nil {
		return err
	}
	return sc.result(c, command, command.Script())
}

func (sc serviceCommands) showService(c *cli.Context) error {
	if c.Bool("command") {
		return sc.showCommand(c)
	}
	s, err := call(c, sc.connection, service.Show, serviceName(c))
	if err != nil {
		return err
	}
	var text strings.Builder
	row := func(label, value string) {
		if value != "" {
			fmt.Fprintf(&text, "%-12s%s\n", label, value)
		}
	}
	state := serviceState(s)
	if s.Node != "" {
		state += " on " + s.Node
	}
	if !s.Since.IsZero() {
		state += ", since " + s.Since.In(cmdline.Zone(sc.env)).Format(time.DateTime)
	}
	nodes := cmp.Or(strings.Join(s.Prefers, ", "), "any")
	if s.Only {
		nodes += ", and no other"
	} else if s.Prefers != nil {
		nodes += ", then any other"
	}
	if s.Stays {
		nodes += "; it does not move back"
	}
	row("service", s.Name)
	row("state", state)
	row("note", s.Note)
	verdict, why := s.Health.Verdict()
	row("check", strings.TrimSpace(cmp.Or(s.HealthCheck["url"], s.HealthCheck["command"], "none")+"  "+
		pairs(s.HealthCheck, "url", "command")))
	if s.Health.Check == "" && verdict == api.HealthPassing {
		verdict = "listening"
	}
	row("health", strings.TrimSuffix(string(verdict)+": "+why, ": "))
	row("answer", s.Health.Output)
	row("ports", strings.Trim(fmt.Sprint(s.Health.Ports), "[]"))
	for _, d := range s.Disks {
		row("disk", diskText(s.Name, d))
	}
	label := "instances" // Only the first row of a list has a label.
	for _, instance := range s.Instances {
		row(label, strings.TrimSuffix(instance.String()+": "+instance.Why, ": "))
		label = ""
	}
	if s.Failover != nil {
		row("failover", s.Failover.Text)
	}
	row("nodes", nodes)
	row(resource.AttrRecovery, s.Recovery)
	if s.DependsOn != nil {
		row("depends on", strings.Join(s.DependsOn, ", ")+" ("+s.DependMode+")")
	}
	row("needed by", strings.Join(s.NeededBy, ", "))
	row("attributes", pairs(s.Attributes, "name", resource.AttrDomain, resource.AttrRecovery, resource.AttrDepend))
	label = "resources"
	for _, r := range s.Resources {
		line := fmt.Sprintf("%s:%s  %s", r.Type, r.Name, pairs(r.Attributes, "name", "address", "service"))
		row(label, strings.Repeat("  ", r.Depth)+strings.TrimSpace(line))
		label = ""
	}
	return sc.result(c, s, text.String()+availabilityText(s.Availability, cmdline.Zone(sc.env)))
}

// shownPeriods is how many outages and other periods "service show" lists. Our choice: they fit on a screen.
const shownPeriods = 20

// availabilityText returns "" if the node has sent no report.
func availabilityText(r *availability.Report, zone *time.Location) string {
	if r == nil {
		return ""
	}
	var text strings.Builder
	fmt.Fprintf(&text, "\nAvailability %s: %s (%s)\n", r.Scope(), r.Share(), r.Totals())
	older := max(0, len(r.Periods)-shownPeriods)
	if older > 0 {
		fmt.Fprintf(&text, "  (--json also lists %s)\n", phrase.Count(older, "earlier period"))
	}
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	for _, p := range r.Periods[older:] {
		fmt.Fprintf(table, "  %s\t%s\t%s\t%s\n", p.From.In(zone).Format(time.DateTime), p.State, p.Length(), p.Cause)
	}
	_ = table.Flush() // It writes to memory.
	if caveat := r.Caveat(); caveat != "" {
		fmt.Fprintf(&text, "Note: %s.\n", caveat)
	}
	return text.String()
}

// pairs returns "KEY=VALUE ..." for the attributes, sorted by key. It leaves out the keys in except.
func pairs(attributes map[string]string, except ...string) string {
	var words []string
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		if !slices.Contains(except, key) {
			words = append(words, key+"="+attributes[key])
		}
	}
	return strings.Join(words, " ")
}
