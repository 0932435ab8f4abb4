// This file has the commands that build a cluster: init, invite and join.

package haobox

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/applets/haobox/setup/invitation"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/platform/argv"
)

// notStarted is the result of init and join with --no-start.
const notStarted = "the files are written; start the node with \"haobox node start\"\n"

// noFencing follows the result for a cluster without fence devices.
const noFencing = "It has no fencing, so \"haobox status\" shows a problem until you add a fence device.\n" +
	"If a node fails, make sure that it is off, and run \"haobox fence confirm NODE\": " +
	"only then do its services move.\n"

// machineFlags are the options that init and join share.
func machineFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "guest",
			Usage: "this machine's `NAME` at the fence device (default: from the hypervisor, or the hostname)"},
		&cli.StringFlag{Name: "address", Usage: "this machine's `IP` address in the cluster (default: detected)"},
		&cli.StringFlag{Name: "site",
			Usage: "the `NAME` of this machine's data centre (default: its z/VM system or host)"},
		&cli.BoolFlag{Name: "no-start", Usage: "write the files, but do not start the cluster"},
		&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "open the ports in firewalld without asking"},
		noFirewallFlag(), jsonFlag(),
	}
}

// machine returns this machine, and what the command line says about it. words are KEY=VALUE.
func (sc setupCommands) machine(c *cli.Context, words []string) (setup.Machine, setup.Options, error) {
	m := setup.Machine{Node: assemble.ConfigApply(sc.env), Progress: sc.progress, MayOpen: sc.mayOpen(c)}
	args, err := setup.ParseFenceArgs(words)
	if err != nil {
		return m, setup.Options{}, usage(c, "%w", err)
	}
	for _, a := range args {
		if config.Password("device", a.Name) && a.Value != "" {
			argv.Hide(a.Value) // From now on, ps does not show it.
			sc.progress(fmt.Sprintf("warning: other users can see the command line; "+
				"use %s= without a value to be prompted for it", a.Name))
		}
	}
	return m, setup.Options{
		Address: c.String("address"), Guest: c.String("guest"), FenceArgs: args, NoStart: c.Bool("no-start"),
		Site: c.String("site"),
	}, nil
}

// mayOpen returns a setup.Machine.MayOpen that asks once. The default is yes, also at the end of the input, because
// the command cannot do what it is for without these ports.
func (t terminal) mayOpen(c *cli.Context) func(string) bool {
	answered := c.Bool("yes") || c.Bool("no-firewall")
	agreed := !c.Bool("no-firewall")
	return func(ports string) bool {
		if !answered {
			// After an error, the answer is empty, which means yes. An interrupt is caught by c.Err below.
			answer, _ := t.prompter.Line(c.Context, t.env,
				"firewalld blocks the cluster's ports "+ports+". Open them? [Y/n] ")
			answered = true
			agreed = slices.Contains([]string{"", "y", "yes"}, strings.ToLower(strings.TrimSpace(answer)))
		}
		return agreed && c.Err() == nil
	}
}

// initCluster is "haobox init".
func (sc setupCommands) initCluster() *cli.Command {
	var flags []cli.Flag
	for _, a := range guidedAgents() {
		for _, f := range a.Setup.Flags {
			if f.Switch {
				flags = append(flags, &cli.BoolFlag{Name: f.Name, Usage: f.Usage})
			} else {
				flags = append(flags, &cli.StringFlag{Name: f.Name, Usage: f.Usage})
			}
		}
	}
	return &cli.Command{
		Name:      "init",
		Usage:     "create a cluster, with this machine as its first node",
		ArgsUsage: "NAME (" + strings.Join(fencingWays(), " | ") + ")",
		Description: "Prompts for the fence device's password, tests the device, creates the cluster key, " +
			"starts the cluster, and enables it at boot. Then it prints the command to run on the second node. " +
			"If it fails, you can safely run it again.",
		Flags: slices.Concat(flags, []cli.Flag{
			&cli.StringSliceFlag{Name: "fingerprint",
				Usage: "trust the hypervisor's certificate or host key if it has this `SHA256` fingerprint"},
			&cli.StringFlag{Name: "fence", Usage: "use any other fence `AGENT`; add its options as KEY=VALUE"},
			&cli.BoolFlag{Name: "no-fencing",
				Usage: "only for testing: each failover waits for \"haobox fence confirm\""},
		}, machineFlags()),
		Action: sc.runInit,
	}
}

// guidedAgents returns the fence agents for which init has flags.
func guidedAgents() []driver.Agent {
	return slices.DeleteFunc(hypervisor.Agents(), func(a driver.Agent) bool { return a.Setup == nil })
}

// fencingWays returns the ways to tell init how nodes are fenced.
func fencingWays() (ways []string) {
	for _, a := range guidedAgents() {
		ways = append(ways, a.Setup.Synopsis)
	}
	return append(ways, "--fence AGENT KEY=VALUE...", "--no-fencing")
}

// isGiven reports whether the command line has a flag with a value that is neither empty nor false.
func isGiven(c *cli.Context, flag string) bool {
	return c.IsSet(flag) && c.Value(flag) != "" && c.Value(flag) != false
}

// chooseFencing puts the fence agent of the command line into p, and the options that its flags set.
func chooseFencing(c *cli.Context, p *setup.Plan) error {
	p.Agent = c.String("fence")
	// Exactly one of these flags must be given. The first flag of a guided agent, such as --zvm, chooses that agent.
	choices := []string{"fence", "no-fencing"}
	for _, a := range guidedAgents() {
		choices = append(choices, a.Setup.Flags[0].Name)
		if isGiven(c, a.Setup.Flags[0].Name) {
			p.Agent, p.Setup = a.Name, a.Setup
		}
	}
	given := slices.DeleteFunc(choices, func(flag string) bool { return !isGiven(c, flag) })
	if len(given) != 1 {
		return usage(c, "specify how nodes are fenced, in one of these ways: %s", strings.Join(fencingWays(), " | "))
	}
	var options []config.Arg
	for _, a := range guidedAgents() {
		set, err := optionsOfFlags(c, a.Setup.Flags)
		if err != nil {
			return err
		}
		options = append(options, set...)
	}
	hasDeviceOptions := p.NamesGuest() || len(p.FenceArgs) > 0
	switch {
	case p.Setup == nil && c.IsSet("fingerprint"):
		return usage(c, "--fingerprint cannot be combined with --fence or --no-fencing")
	case p.Agent == "" && hasDeviceOptions:
		return usage(c, "with --no-fencing there is no fence device: omit --guest and KEY=VALUE")
	}
	p.FenceArgs = append(options, p.FenceArgs...)
	return nil
}

// optionsOfFlags returns the options that the flags of one driver set. The first flag chooses that driver.
func optionsOfFlags(c *cli.Context, flags []driver.Flag) (options []config.Arg, err error) {
	chosen := isGiven(c, flags[0].Name)
	for _, f := range flags {
		given := isGiven(c, f.Name)
		required := chosen && f.Required
		clash := slices.IndexFunc(f.Excludes, c.IsSet)
		switch {
		case given && !chosen:
			return nil, usage(c, "--%s can only be used with --%s", f.Name, flags[0].Name)
		case !given && required:
			return nil, usage(c, "--%s needs --%s, %s", flags[0].Name, f.Name, strings.ReplaceAll(f.Usage, "`", ""))
		case given && clash >= 0:
			return nil, usage(c, "--%s cannot be combined with --%s", f.Name, f.Excludes[clash])
		case given && f.Switch:
			options = append(options, config.Arg{Name: f.Option, Value: "1"})
		case given:
			options = append(options, config.Arg{Name: f.Option, Value: c.String(f.Name)})
		}
	}
	return options, nil
}

func (sc setupCommands) runInit(c *cli.Context) error {
	if err := operands(c, 1, anyNumber); err != nil {
		return err
	}
	m, options, err := sc.machine(c, c.Args().Tail())
	if err != nil {
		return err
	}
	p := setup.Plan{Options: options, Name: c.Args().First(), Password: sc.askSecret(c),
		Trust: func(x driver.Credential) error { return sc.trustCredential(c, x) }}
	if strings.Contains(p.Name, "=") {
		return usage(c, "the name of the cluster comes first: haobox init NAME --fence AGENT KEY=VALUE...")
	}
	if err := chooseFencing(c, &p); err != nil {
		return err
	}
	// Starting the cluster needs root and systemd, but writing the files does not.
	if err := setup.CheckCaller(); err != nil && !p.NoStart {
		return failed(c, err)
	}
	// The JSON has the fields of both in one object.
	var out struct {
		setup.Result
		*invitation.Ticket
	}
	out.Result, err = m.Init(c.Context, p)
	if err != nil {
		return failed(c, err)
	}
	if !out.Started {
		return sc.result(c, out, notStarted)
	}
	ticket, err := call(c, sc.connection, invitation.Invite, invitation.Terms{})
	if err != nil {
		sc.progress(`The cluster is running, but "haobox node invite" has failed.`)
		return err
	}
	out.Ticket = &ticket
	fencing := ", and its fencing is proven. "
	if !out.Proven {
		fencing = ". " + noFencing
	}
	return sc.result(c, out, fmt.Sprintf("Cluster %s is running on %s%sWithin an hour, "+
		"run this on the next node:\n\n%s\n", out.Cluster, out.Node, fencing, ticket.Join))
}

// invite is "haobox node invite": a token with which one node joins once.
func (sc setupCommands) invite() *cli.Command {
	return &cli.Command{
		Name:      "invite",
		Usage:     "print the command that a new node runs to join this cluster",
		ArgsUsage: "[NODE]",
		Description: "Without NODE, a machine in this node's own network can join. " +
			"If NODE is already in cluster.conf, it keeps its settings.",
		Flags: []cli.Flag{&cli.DurationFlag{Name: "valid", Usage: "how long the invitation is valid",
			Value: invitation.Lifetime},
			&cli.StringFlag{Name: "from", Usage: "the `ADDRESS` that the node will connect from, or any"},
			&cli.BoolFlag{Name: "secret", Usage: `print only a token, to enter at the prompt of "haobox join"`},
			jsonFlag()},
		Action: sc.runInvite,
	}
}

func (sc setupCommands) runInvite(c *cli.Context) error {
	if err := operands(c, 0, 1); err != nil {
		return err
	}
	if c.Duration("valid") <= 0 {
		return usage(c, "--valid must be a time such as 30m")
	}
	ticket, err := call(c, sc.connection, invitation.Invite, invitation.Terms{Node: c.Args().First(),
		From: c.String("from"), ValidSeconds: c.Duration("valid").Seconds(), Secret: c.Bool("secret")})
	if err != nil {
		return err
	}
	if !ticket.Served {
		sc.progress(`This node has no systemd: run "haobox invitations" here until the new node has joined.`)
	}
	if ticket.Blocked != "" {
		sc.progress(fmt.Sprintf(`Warning: the firewall blocks %s; run "firewall-cmd --add-port=%d/tcp".`,
			ticket.Blocked, peer.Port))
	}
	until := "It can be used once, until " + ticket.Until.Format(time.DateTime) + ".\n"
	if c.Bool("secret") {
		sc.progress(fmt.Sprintf("Run %q on the new node, and enter this token. %s", ticket.Join, until))
		return sc.result(c, ticket, ticket.Token+"\n")
	}
	sc.progress("Run this as root on the new node. " + until)
	return sc.result(c, ticket, ticket.Join+"\n")
}

// invitations is "haobox invitations".
func (sc setupCommands) invitations() *cli.Command {
	return &cli.Command{
		Name:  "invitations",
		Usage: "on a node without systemd: admit invited nodes until no invitation is left",
		Flags: []cli.Flag{&cli.IntFlag{Name: "port", Usage: "the TCP `PORT` to listen on",
			Value: invitation.SparePort}},
		Action: func(c *cli.Context) error {
			if err := operands(c, 0, 0); err != nil {
				return err
			}
			return failed(c, invitation.Serve(c.Context, sc.env, c.Int("port")))
		},
	}
}

// join is "haobox join": this machine becomes a node of the cluster that invited it.
func (sc setupCommands) join() *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "add this machine to an existing cluster",
		ArgsUsage: "HOST [TOKEN] [KEY=VALUE...]",
		Description: `"haobox init" and "haobox node invite" print this command for you. If you omit TOKEN, ` +
			"it is read from standard input. The new node is fenced in the same way as HOST; " +
			"use KEY=VALUE for fence agent options that differ. If the command fails, you can safely run it again.",
		Flags: append(machineFlags(),
			&cli.StringFlag{Name: "ca",
				Usage: "verify this machine's z/VM or other fence device with the CA certificates in `FILE`"},
			&cli.StringSliceFlag{Name: "fingerprint",
				Usage: "trust the certificate of this machine's fence device if it has this `SHA256` fingerprint"},
			&cli.StringSliceFlag{Name: "altname",
				Usage: "this machine's `NAME` or address on an additional link; repeat for each link"},
			&cli.IntFlag{Name: "port", Usage: "the TCP `PORT` on HOST", DefaultText: "11111, then 11112"}),
		Action: sc.runJoin,
	}
}

func (sc setupCommands) runJoin(c *cli.Context) (err error) {
	if err := operands(c, 1, anyNumber); err != nil {
		return err
	}
	j := invitation.Joiner{Host: c.Args().First(), Port: c.Int("port")}
	words, token := c.Args().Tail(), ""
	if len(words) > 0 && !strings.Contains(words[0], "=") {
		token, words = words[0], words[1:]
		argv.Hide(token)
	}
	if token == "" {
		token, err = sc.askSecret(c)("token")
		if err != nil {
			return failed(c, fmt.Errorf(`read the token that "haobox node invite" printed: %w`, err))
		}
		token = strings.TrimSpace(token)
		token = token[strings.LastIndexByte(token, ' ')+1:] // The whole line of "haobox node invite" will do.
	}
	j.Invitation, err = truststore.ParseToken(token)
	if err != nil {
		return usage(c, "%v", err)
	}
	// Claim the invitation before anything can fail or wait, so that nobody who has seen the token can use it. If the
	// claim fails, Join reports why.
	j.Claim(c.Context, sc.env)
	j.Machine, j.Options, err = sc.machine(c, words)
	if err != nil {
		return err
	}
	// Starting the cluster needs root and systemd, but writing the files does not.
	if err := setup.CheckCaller(); err != nil && !j.NoStart {
		return failed(c, err)
	}
	j.AltNames = c.StringSlice("altname")
	j.Trust = setup.Trust{CAFile: c.String("ca"),
		Confirm: func(x driver.Credential) error { return sc.trustCredential(c, x) }}
	j.FenceArgs, err = setup.AskPasswords(j.FenceArgs, sc.askSecret(c))
	if err != nil {
		return failed(c, err)
	}
	r, err := j.Join(c.Context)
	if err != nil {
		return failed(c, err)
	}
	text := fmt.Sprintf("%s is a member of cluster %s (nodes: %s). ", r.Node, r.Cluster,
		strings.Join(r.Nodes, ", "))
	switch {
	case !r.Started:
		text = notStarted
	case r.Proven:
		text += "Fencing is proven.\nNext: \"haobox service add\", or \"haobox node invite\" to add another node.\n"
	default:
		text += noFencing + "Next: \"haobox service add\".\n"
	}
	if r.Started {
		var warning string
		r.Lacks, warning = sc.shortfalls(c, r.Node)
		text += warning
	}
	return sc.result(c, r, text)
}

// shortfalls returns what this node lacks for the services that it may have to take, and the lines that say so.
func (sc setupCommands) shortfalls(c *cli.Context, node string) (lacks []api.Shortfall, warning string) {
	lacks, known := status.Shortfalls(c.Context, sc.env)
	if !known {
		return nil, "It is not known yet whether " + node + " could start the services: see \"haobox status\".\n"
	}
	for _, x := range lacks {
		warning += "Warning: " + x.On(node) + ".\n"
	}
	if warning != "" {
		warning += "Until that is fixed, " + node + " cannot take over. \"haobox status\" shows when it is ready.\n"
	}
	return lacks, warning
}
