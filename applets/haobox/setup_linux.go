// This file has the commands that build a cluster: init, invite and join.

package haobox

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/invitation"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/platform/argv"
	"github.com/haobox/haobox/platform/proc"
)

const notStarted = `the files are written; "systemctl enable --now haobox-cluster.target" starts the node` + "\n"

// machineFlags are the options that init and join share.
func machineFlags() []cli.Flag {
	return []cli.Flag{
		&cli.StringFlag{Name: "guest",
			Usage: "this machine's `NAME` at the fence device (default: what z/VM says, or the host name)"},
		&cli.StringFlag{Name: "address", Usage: "this machine's `IP` address in the cluster (default: found out)"},
		&cli.BoolFlag{Name: "no-start", Usage: "only write the files"},
		jsonFlag(),
	}
}

// machine returns this machine, and what the command line says about it. words are KEY=VALUE.
func (t tool) machine(c *cli.Context, words []string) (setup.Machine, setup.Options, error) {
	m := setup.Machine{Node: assemble.Rollout(t.env), Progress: t.progress}
	args, err := config.ParseArgs(words)
	if err != nil { // Its text has the word, which may be a password or a token.
		return m, setup.Options{}, usage(c, "the options of a fence agent have the form KEY=VALUE")
	}
	for _, a := range args {
		if a.Name == "name" || a.Name == "agent" || a.Name == "action" {
			return m, setup.Options{}, usage(c, "the cluster sets %s itself: leave it out", a.Name)
		}
		if config.Password("device", a.Name) && a.Value != "" {
			argv.Hide(a.Value)
			t.progress(fmt.Sprintf("warning: others can see a command line; %s= without a value asks for it", a.Name))
		}
	}
	return m, setup.Options{
		Address: c.String("address"), Guest: c.String("guest"), FenceArgs: args, NoStart: c.Bool("no-start"),
	}, nil
}

func (t tool) askSecret(c *cli.Context) func(string) (string, error) {
	return func(what string) (string, error) {
		if !proc.IsTerminal(t.env.Stdin) {
			defer t.progress("") // Nobody presses Enter.
		}
		return t.prompter.Secret(c.Context, t.env, what)
	}
}

// initCluster is "haobox init".
func (t tool) initCluster() *cli.Command {
	return &cli.Command{
		Name:      "init",
		Usage:     "make this machine the first node of a new cluster, with proven fencing",
		ArgsUsage: "NAME (--zvm HOST --user USER | --fence AGENT KEY=VALUE...)",
		Description: "Asks for the password, tries the fence device, makes the key, and starts the cluster, now and " +
			"at each boot.\nThen it prints the command for the second node. After a failure, run it again.",
		Flags: append([]cli.Flag{
			&cli.StringFlag{Name: "zvm", Usage: "z/VM's SMAPI server, as `HOST[:PORT]`; for SSI all, with commas"},
			&cli.StringFlag{Name: "user", Usage: "the z/VM `USER` that may log the guests off"},
			&cli.BoolFlag{Name: "no-tls", Usage: "send the password to z/VM in clear"},
			&cli.StringFlag{Name: "ca", Usage: "trust the authorities in this `FILE` for z/VM's certificate"},
			&cli.StringSliceFlag{Name: "fingerprint", Usage: "trust z/VM's certificate if it has this `SHA256`"},
			&cli.StringFlag{Name: "fence", Usage: "another fence `AGENT`; its options follow as KEY=VALUE"},
		}, machineFlags()...),
		Action: t.runInit,
	}
}

func (t tool) runInit(c *cli.Context) error {
	if err := operands(c, 1, -1); err != nil {
		return err
	}
	m, options, err := t.machine(c, c.Args().Tail())
	p := setup.Plan{Options: options, Name: c.Args().First(), Agent: c.String("fence"), Password: t.askSecret(c),
		Trust: func(host, fingerprint string) error { return t.trustCertificate(c, host, fingerprint) }}
	switch {
	case err != nil:
		return err
	case strings.Contains(p.Name, "="):
		return usage(c, "the name of the cluster comes first: haobox init NAME --fence AGENT KEY=VALUE...")
	case (c.String("zvm") == "") == (p.Agent == ""):
		return usage(c, "say how nodes are fenced: either --zvm HOST --user USER, or --fence AGENT KEY=VALUE...")
	case p.Agent != "" && slices.ContainsFunc([]string{"user", "no-tls", "ca", "fingerprint"}, c.IsSet):
		return usage(c, "--user, --no-tls, --ca and --fingerprint belong to --zvm; an agent takes KEY=VALUE")
	case p.Agent == "" && c.String("user") == "":
		return usage(c, "--zvm needs --user, the z/VM user that may log the guests off")
	case c.Bool("no-tls") && (c.IsSet("ca") || c.IsSet("fingerprint")):
		return usage(c, "with --no-tls there is no certificate to trust")
	case p.Agent == "":
		p.ZVM = &setup.ZVM{Hosts: c.String("zvm"), User: c.String("user"), NoTLS: c.Bool("no-tls"),
			CAFile: c.String("ca")}
	}
	var out struct {
		setup.Result
		*invitation.Ticket
	}
	out.Result, err = m.Init(c.Context, p)
	if err != nil {
		return failed(c, err)
	}
	if !out.Started {
		return t.result(c, out, notStarted)
	}
	ticket, err := invitation.Invite(c.Context, t.env, invitation.Terms{})
	if err != nil {
		return failed(c, fmt.Errorf(`the cluster runs, but "haobox invite" fails: %w`, err))
	}
	out.Ticket = &ticket
	return t.result(c, out, fmt.Sprintf("Cluster %s runs on %s, and its fencing is proven. "+
		"Within an hour, run this on the next node:\n\n%s\n", out.Cluster, out.Node, ticket.Join))
}

// trustCertificate has the person confirm a certificate that no known authority has signed.
func (t tool) trustCertificate(c *cli.Context, host, fingerprint string) error {
	plain := func(s string) string { return strings.ToUpper(strings.ReplaceAll(s, ":", "")) }
	if c.IsSet("fingerprint") {
		same := func(s string) bool { return plain(s) == plain(fingerprint) }
		if slices.ContainsFunc(c.StringSlice("fingerprint"), same) {
			return nil
		}
		return fmt.Errorf("the certificate of %s has another fingerprint, %s: ask z/VM's administrator which is right",
			host, fingerprint)
	}
	answer, err := t.prompter.Line(c.Context, t.env, fmt.Sprintf("No known authority has signed the certificate "+
		"of %s. Its SHA-256 fingerprint is\n  %s\nIs that the one of your z/VM? [y/N] ", host, fingerprint))
	if err != nil && !errors.Is(err, prompt.ErrNoAnswer) {
		return err
	}
	if !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer))) {
		return fmt.Errorf("the certificate of %s is not trusted, and no password was sent: "+
			"answer 'y', or give --fingerprint SHA256 or --ca FILE", host)
	}
	return nil
}

// invite is "haobox invite": a token with which one node joins once.
func (t tool) invite() *cli.Command {
	return &cli.Command{
		Name:      "invite",
		Usage:     "print the command with which one more node joins this cluster",
		ArgsUsage: "[NODE]",
		Description: "Without NODE, the first machine that shows the token may join. " +
			"A NODE that is in cluster.conf keeps its entry.",
		Flags: []cli.Flag{&cli.DurationFlag{Name: "valid", Usage: "for how long", Value: invitation.Lifetime},
			&cli.StringFlag{Name: "from", Usage: "the `ADDRESS` from which the node comes, or any"},
			&cli.BoolFlag{Name: "secret", Usage: "print a token for the prompt of \"haobox join\", not a command"},
			jsonFlag()},
		Action: func(c *cli.Context) error {
			if err := operands(c, 0, 1); err != nil {
				return err
			}
			if c.Duration("valid") <= 0 {
				return usage(c, "--valid must be a time such as 30m")
			}
			ticket, err := invitation.Invite(c.Context, t.env, invitation.Terms{Node: c.Args().First(),
				From: c.String("from"), Valid: c.Duration("valid"), Secret: c.Bool("secret")})
			if err != nil {
				return failed(c, err)
			}
			if !ticket.Served {
				t.progress(`No systemd runs for this node: run "haobox invitations" here until the other has joined.`)
			}
			until := "It works once, until " + ticket.Until.Format(time.DateTime) + ".\n"
			if c.Bool("secret") {
				t.progress(fmt.Sprintf("Run %q on the new node, and give it this token. %s", ticket.Join, until))
				return t.result(c, ticket, ticket.Token+"\n")
			}
			t.progress("Run this as root on the new node. " + until)
			return t.result(c, ticket, ticket.Join+"\n")
		},
	}
}

// invitations is "haobox invitations", which haobox-invitations.service runs.
func (t tool) invitations() *cli.Command {
	return &cli.Command{
		Name:  "invitations",
		Usage: "let invited nodes in, until no invitation is open; haobox-invitations.service calls this",
		Flags: []cli.Flag{&cli.IntFlag{Name: "port", Usage: "the TCP port", Value: invitation.Port},
			&cli.BoolFlag{Name: "listener", Usage: "be only the part without rights, which talks to the network"},
			&cli.BoolFlag{Name: "worker", Usage: "be only the part that runs as root"}},
		Action: func(c *cli.Context) error {
			if err := operands(c, 0, 0); err != nil {
				return err
			}
			s := invitation.Server{Env: t.env, Cluster: t.local(), Log: t.progress}
			switch {
			case c.Bool("listener"):
				return failed(c, invitation.Listen(c.Context, t.env, c.Int("port")))
			case c.Bool("worker"):
				return failed(c, s.Work(c.Context))
			}
			return failed(c, s.Run(c.Context, c.Int("port")))
		},
	}
}

// join is "haobox join": this machine becomes a node of the cluster that invited it.
func (t tool) join() *cli.Command {
	return &cli.Command{
		Name:      "join",
		Usage:     "make this machine a node of the cluster that invited it",
		ArgsUsage: "HOST [TOKEN] [KEY=VALUE...]",
		Description: "\"haobox init\" and \"haobox invite\" print this command. Without TOKEN, it is read from " +
			"standard input.\nThe node is fenced as HOST is; KEY=VALUE are options of the fence agent that differ. " +
			"After a failure, run it again.",
		Flags: append(machineFlags(),
			&cli.StringSliceFlag{Name: "altname", Usage: "this machine's `NAME` on a further ring"},
			&cli.IntFlag{Name: "port", Usage: "the TCP port on HOST", Value: invitation.Port}),
		Action: t.runJoin,
	}
}

func (t tool) runJoin(c *cli.Context) (err error) {
	if err := operands(c, 1, -1); err != nil {
		return err
	}
	j := invitation.Joiner{Host: c.Args().First(), Port: c.Int("port")}
	words, token := c.Args().Tail(), ""
	if len(words) > 0 && !strings.Contains(words[0], "=") {
		token, words = words[0], words[1:]
		argv.Hide(token)
	}
	if token == "" {
		token, err = t.askSecret(c)("token")
		if err != nil {
			return failed(c, fmt.Errorf(`read the token that "haobox invite" printed: %w`, err))
		}
		token = strings.TrimSpace(token)
		token = token[strings.LastIndexByte(token, ' ')+1:] // The whole line of "haobox invite" will do.
	}
	j.Invitation, err = ricci.ParseInvitation(token)
	if err != nil {
		return usage(c, "%v", err)
	}
	j.Claim(c.Context, t.env)
	j.Machine, j.Options, err = t.machine(c, words)
	if err != nil {
		return err
	}
	j.AltNames = c.StringSlice("altname")
	j.FenceArgs, err = setup.AskPasswords(j.FenceArgs, t.askSecret(c))
	if err != nil {
		return failed(c, err)
	}
	r, err := j.Join(c.Context)
	if err != nil {
		return failed(c, err)
	}
	text := fmt.Sprintf("%s is a member of cluster %s, which has the nodes %s. ", r.Node, r.Cluster,
		strings.Join(r.Nodes, ", "))
	switch {
	case !r.Started:
		text = notStarted
	case r.Proven:
		text += "Fencing is proven.\nNext: \"haobox service add\", or \"haobox invite\" for one more node.\n"
	default:
		text += "It has no fence device: add one with \"haobox config edit\".\n"
	}
	if r.Started {
		var warning string
		r.Lacks, warning = t.shortfalls(c, r.Node)
		text += warning
	}
	return t.result(c, r, text)
}

// shortfalls returns what this node lacks for the services that it may have to take, and the lines that say so.
func (t tool) shortfalls(c *cli.Context, node string) (lacks []api.Shortfall, warning string) {
	lacks, known := status.Shortfalls(c.Context, t.env)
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
