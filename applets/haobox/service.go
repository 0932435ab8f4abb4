package haobox

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/service"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/platform/proc"
)

// serviceCommands are "haobox service" and "haobox promote".
type serviceCommands struct{ connection }

// service is "haobox service".
func (sc serviceCommands) service() *cli.Command {
	return &cli.Command{
		Name:  "service",
		Usage: "add, change, start, stop and move services",
		Subcommands: []*cli.Command{
			sc.serviceAdd(),
			{Name: "list", Usage: "list the services, and where they run", Flags: []cli.Flag{jsonFlag()},
				Action: sc.withOperator(0, 0, sc.listServices)},
			{Name: "show", Usage: "show the state, settings and resources of a service", ArgsUsage: "NAME",
				Flags: []cli.Flag{jsonFlag()}, Action: sc.withOperator(1, 1, sc.showService)},
			{
				Name: "start", Usage: "start a service, also one that has failed", ArgsUsage: "NAME [NODE]",
				Description: "For a service that has failed, it asks first, and has the stop tried again.",
				Flags:       serviceFlags("start a failed service although its stop fails again"),
				Action: sc.withOperator(1, 2, func(c *cli.Context, o service.Operator) error {
					return sc.serviceResult(c)(o.Start(c.Context, c.Args().First(), c.Args().Get(1)))
				}),
			},
			{
				Name: "stop", Usage: "stop a service, and keep it stopped", ArgsUsage: "NAME",
				Description: `It stays stopped until "haobox service start", even if all nodes restart.`,
				Flags:       serviceFlags("confirm that nothing of it is running, although its stop fails"),
				Action: sc.withOperator(1, 1, func(c *cli.Context, o service.Operator) error {
					return sc.serviceResult(c)(o.Stop(c.Context, c.Args().First()))
				}),
			},
			{
				Name: "restart", Usage: "stop a service, and start it again", ArgsUsage: "NAME",
				Flags: serviceFlags("stop it without checking that it can start again"),
				Action: sc.withOperator(1, 1, func(c *cli.Context, o service.Operator) error {
					return sc.serviceResult(c)(o.Restart(c.Context, c.Args().First()))
				}),
			},
			{
				Name: "move", Usage: "move a service to a node, or to the best other one", ArgsUsage: "NAME [NODE]",
				Flags: serviceFlags("stop it without checking that the other node can start it"),
				Action: sc.withOperator(1, 2, func(c *cli.Context, o service.Operator) error {
					return sc.serviceResult(c)(o.Move(c.Context, c.Args().First(), c.Args().Get(1)))
				}),
			},
			sc.serviceFreeze(), sc.serviceThaw(), sc.serviceRefresh(),
			sc.serviceSet(),
			{
				Name: "remove", Usage: "stop a service, and take it out of the cluster", ArgsUsage: "NAME",
				Description: "Its data stay on the disks, and its units stay disabled. A role takes its copies along.",
				Flags:       append(serviceFlags("remove it although its stop fails"), checkFlag()),
				Action: sc.withOperator(1, 1, func(c *cli.Context, o service.Operator) error {
					return sc.serviceResult(c)(o.Remove(c.Context, c.Args().First()))
				}),
			},
		},
	}
}

// serviceFlags returns the options of a command that acts on a service. force describes --force, if it has that.
func serviceFlags(force string) []cli.Flag {
	flags := []cli.Flag{
		&cli.DurationFlag{Name: "wait", Value: service.DefaultWait, Usage: "how long a start or a stop may take"},
		yesFlag(), jsonFlag(),
	}
	if force != "" {
		flags = append(flags, &cli.BoolFlag{Name: "force", Usage: force})
	}
	return flags
}

// specOptions are the options that describe a service.
type specOptions struct {
	spec service.Spec
	// fault is the first wrong value.
	fault error
}

// flag returns an option that may be repeated. Unlike the library's lists, it leaves commas in its value alone.
func (o *specOptions) flag(name, arg, text string, take func(string) error) cli.Flag {
	return &cmdline.FuncFlag{Name: name, Arg: arg, Usage: text, Set: cmdline.NeverFails(func(value string) {
		if err := take(value); err != nil && o.fault == nil {
			o.fault = fmt.Errorf("--%s: %w", name, err)
		}
	})}
}

func (o *specOptions) flags() []cli.Flag {
	s := &o.spec
	check := func(attr, arg, text string) cli.Flag {
		return o.flag("health-"+attr, arg, text, func(value string) error { return s.Health(attr, value) })
	}
	seconds := func(attr, text string, preset time.Duration) cli.Flag {
		return check(attr, "SECONDS", fmt.Sprintf("%s (default: %.0f)", text, preset.Seconds()))
	}
	return []cli.Flag{
		o.flag("ip", "ADDRESS", "an address that moves with the service, such as 10.0.0.5/24", s.Address),
		o.flag("fs", "DEVICE:FOLDER", "a file system, such as LABEL=shop:/srv/www or nas:/shop:/srv/www",
			s.FileSystem),
		o.flag("lvm", "GROUP", "a volume group that only the node with the service activates", s.Volume),
		o.flag("unit", "UNIT", "a unit of systemd, such as nginx", s.Unit),
		o.flag("script", "FILE", "a script that knows start, stop and status", s.Script),
		o.flag("resource", "TYPE,KEY=VALUE...", "any other resource, or attributes of one", s.Resource),
		o.flag("prefer", "NODE,...", "the nodes on which it should run, the best first", s.Prefer),
		&cli.BoolFlag{Name: "only", Usage: "run it on no other nodes than those"},
		&cli.BoolFlag{Name: "stay", Usage: "do not move it back when a better node returns"},
		o.flag(resource.AttrRecovery, "WHAT",
			"after a failure: "+strings.Join(resource.Choices(resource.AttrRecovery), ", ")+" (default: restart)",
			func(value string) error { return s.Attribute("recovery=" + value) }),
		o.flag("depend", "SERVICE,...", "the services that must run first; it stops when one of them does", s.Depend),
		o.flag("copies", "all|NUMBER", "run it on all nodes, or on so many",
			func(value string) error { return s.Attribute("copies=" + value) }),
		o.flag("promote", "SERVICE", "promote the copy of that service on its node",
			func(value string) error { return s.Resource("promote,service=" + value) }),
		o.flag("require", "CONDITIONS", "run it only where all hold, such as 'service:db site=east'",
			func(value string) error { return s.Attribute("require=" + value) }),
		o.flag("health", "URL|none", "the health check, such as http://:8080/ready, https://:443/ or tcp://:5432",
			func(value string) error { return s.Health("url", value) }),
		check("command", "COMMAND", "check with a command instead; exit status 0 passes"),
		check("status", "LIST", "the HTTP statuses that pass, such as 200,401 (default: 200-399)"),
		check("text", "TEXT", "text that the page must contain"),
		check("host", "NAME", "the Host header, and the name that the certificate must have"),
		check("ca", "FILE", "the certificates to trust, or none to accept any (default: those of the system)"),
		seconds("interval", "how often to check", resource.DefaultHealthInterval),
		seconds("timeout", "how long an answer may take", resource.DefaultHealthTimeout),
		check("threshold", "NUMBER",
			fmt.Sprintf("how many attempts in a row must fail (default: %d)", resource.DefaultHealthThreshold)),
		seconds("grace", "how long it may take to pass after a start", resource.DefaultHealthGrace),
		check("peer", "on|off", "whether other nodes try its address too (default: on)"),
		check("sockets", "on|off", "whether its ports are watched if it has no check (default: on)"),
		o.flag("open-port", "PORT,...", "open these in firewalld on all its nodes, such as 80,53/udp", s.OpenPort),
		noFirewallFlag(), checkFlag(),
	}
}

// finish adds the switches and the attributes among the operands.
func (o *specOptions) finish(c *cli.Context) error {
	if c.IsSet("only") {
		o.spec.Only(c.Bool("only"))
	}
	if c.IsSet("stay") {
		o.spec.Stay(c.Bool("stay"))
	}
	for _, word := range c.Args().Tail() {
		o.fault = cmp.Or(o.fault, o.spec.Attribute(word))
	}
	if o.fault != nil {
		return usage(c, "%w", o.fault)
	}
	return nil
}

func (sc serviceCommands) serviceAdd() *cli.Command {
	var options specOptions
	return &cli.Command{
		Name: "add", Usage: "check a new service on all nodes, add it, and wait until it runs",
		ArgsUsage: "NAME [KEY=VALUE...]",
		Description: "Example: haobox service add shop --ip 10.0.0.5/24 --fs LABEL=shop:/srv/www --unit nginx\n\n" +
			"Nothing changes unless all nodes can run it. From then on only the cluster starts its units: they are\n" +
			"stopped and disabled at boot on all nodes. If it does not start, they are given back as they were.\n" +
			"Each option for a resource can be given several times. Without a check, it proposes one.\n" +
			"KEY=VALUE is an attribute of the service, such as max_restarts=3, prefer=service:db or uses=memory=8.",
		Flags: slices.Concat([]cli.Flag{&cli.StringFlag{Name: "postgres",
			Usage: "replicate the PostgreSQL server that runs in this data `FOLDER` to all nodes"}},
			options.flags(), serviceFlags("add it although a node finds a problem")),
		Action: sc.withOperator(1, -1, func(c *cli.Context, o service.Operator) error {
			options.fault = cmp.Or(service.CheckName(c.Args().First()), options.fault)
			if err := options.finish(c); err != nil {
				return err
			}
			if c.IsSet("postgres") {
				if sc.server.cluster != nil {
					return usage(c, "--postgres works only on the node that runs the server")
				}
				return sc.serviceResult(c)(o.AddPostgres(c.Context, sc.env, c.Args().First(), c.String("postgres"),
					&options.spec))
			}
			if !options.spec.HasResources() {
				return usage(c, "say what it is made of, such as --ip 10.0.0.5/24 --unit nginx")
			}
			result, err := o.Add(c.Context, c.Args().First(), &options.spec)
			if err == nil && !c.Bool("check") && !options.spec.ChoosesCheck() {
				ask := proc.IsTerminal(sc.env.Stdin) && !c.Bool("yes") && !c.Bool("json")
				err = o.ProposeCheck(c.Context, &result, ask)
			}
			return sc.serviceResult(c)(result, err)
		}),
	}
}

func (sc serviceCommands) serviceSet() *cli.Command {
	var options specOptions
	drop := options.flag("drop", "TYPE[:NAME]", "take resources out, such as fs or ip:10.0.0.5", options.spec.Drop)
	return &cli.Command{
		Name: "set", Usage: "change a service, and wait until it runs again", ArgsUsage: "NAME [KEY=VALUE...]",
		Description: "Example: haobox service set shop --ip 10.0.0.6/24\n\n" +
			"--ip, --fs, --lvm, --unit and --script replace all resources of their kind. --resource changes the\n" +
			"attributes of one, or adds it. An empty value removes an attribute, --prefer '' all preferences, and\n" +
			"--depend '' all dependencies. Settings such as these, max_restarts and priority restart nothing.\n" +
			"It asks before it interrupts the service. If the service then does not start, the change is rolled back.",
		Flags: slices.Concat(options.flags(), []cli.Flag{drop},
			serviceFlags("change it although a node finds a problem, and keep the change if it does not start")),
		Action: sc.withOperator(1, -1, func(c *cli.Context, o service.Operator) error {
			if err := options.finish(c); err != nil {
				return err
			}
			if options.spec.IsEmpty() {
				return usage(c, "say what is to change, such as --ip 10.0.0.6/24; see '%s --help'", c.Command.HelpName)
			}
			return sc.serviceResult(c)(o.Set(c.Context, c.Args().First(), &options.spec))
		}),
	}
}

func (sc serviceCommands) listServices(c *cli.Context, o service.Operator) error {
	all, err := o.List(c.Context)
	if err != nil {
		return err
	}
	if len(all) == 0 {
		return sc.result(c, all, `There are no services; "haobox service add" makes one.`+"\n")
	}
	var text, notes strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "SERVICE\tSTATE\tNODE\tHEALTH\tRESOURCES")
	for _, s := range all {
		var parts []string
		for _, r := range s.Resources {
			parts = append(parts, r.Summary)
		}
		verdict, why := s.Health.Verdict()
		check := strings.TrimPrefix(string(verdict)+", "+cmp.Or(s.Health.Check, "no check"), ", ")
		s.Note = cmp.Or(s.Note, why)
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\t%s\n", s.Name, serviceState(s), cmp.Or(s.Node, "-"), check,
			cmp.Or(strings.Join(parts, ", "), "-"))
		if s.Note != "" {
			fmt.Fprintf(&notes, "%s: %s\n", s.Name, s.Note)
		}
		if more := (health.ServiceRow{Copies: s.Copies, Failover: s.Failover}).Notes(); more != "" {
			fmt.Fprintf(&notes, "%s: %s\n", s.Name, more)
		}
	}
	_ = table.Flush() // It writes to memory.
	return sc.result(c, all, text.String()+notes.String())
}

func serviceState(s service.Info) string {
	return strings.Join(append([]string{s.State}, s.Flags...), ", ")
}

func (sc serviceCommands) showService(c *cli.Context, o service.Operator) error {
	s, err := o.Show(c.Context, c.Args().First())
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
	row("health", strings.TrimSuffix(string(verdict)+": "+why, ": "))
	row("answer", s.Health.Output)
	row("ports", strings.Trim(fmt.Sprint(s.Health.Ports), "[]"))
	label := "copies"
	for _, c := range s.Copies {
		row(label, strings.TrimSuffix(c.String()+": "+c.Why, ": "))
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
	return sc.result(c, s, text.String())
}

// pairs returns "KEY=VALUE ..." for all attributes but some.
func pairs(attributes map[string]string, except ...string) string {
	var words []string
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		if !slices.Contains(except, key) {
			words = append(words, key+"="+attributes[key])
		}
	}
	return strings.Join(words, " ")
}
