// Package smapictl calls one function of a SMAPI server, the management API of z/VM, and prints the return and reason
// codes with their meaning. It is modelled on the RECYCLE EXEC, a REXX script in section 9.3 of the HAO manual.
// --trace writes the same log as that script.
package smapictl

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

const (
	name    = "smapictl"
	summary = "call a z/VM SMAPI server and explain its responses"
)

// Applet registers smapictl as one of the programs in the haobox binary.
var Applet = applet.Applet{Name: name, Section: 8, Class: applet.Tool, Summary: summary, Run: run}

// These are the exit statuses. They follow no earlier tool.
const (
	exitRefused   = 1 // the server answered, and not with success
	exitUsage     = 2
	exitTransport = 3 // there is no answer
)

// The environment variables that stand for options.
const (
	connectVariable  = "SMAPI_CONNECT"
	userVariable     = "SMAPI_USER"
	passwordVariable = "SMAPI_PASSWORD"
)

// tool is one run of the command.
type tool struct {
	env    platform.Env
	client *smapi.Client
	// out prints the results, as text or as JSON.
	out printer
	// log is the file of --trace, or nil. It is closed when the command has run.
	log    *traceLog
	server transport.Endpoint
	// inactiveState is the cached result of stateOfInactive.
	inactiveState string
}

func run(ctx context.Context, env platform.Env, args []string) error {
	t := &tool{env: env}
	app := t.app()
	// The options may stand before or after the command.
	return cmdline.Dialect{Shared: app.Flags}.Run(ctx, env, app, args)
}

// app builds the command line.
func (t *tool) app() *cli.App {
	usage := func(c *cli.Context, err error, _ bool) error {
		return exit.Errorf(exitUsage, "smapictl: %v; see 'smapictl --help'", err)
	}
	return &cli.App{
		Name:      name,
		Usage:     summary,
		UsageText: "smapictl [options] COMMAND [options] [GUEST ...]",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "connect", Aliases: []string{"c"}, Value: "iucv:" + smapi.RequestServer,
				Usage: "`ENDPOINT` of the server: tcp:HOST[:PORT], tls:HOST[:PORT], iucv:GUEST[:PROGRAM], " +
					"vsock:CID[:PORT] or unix:[NAME@]PATH; or set " + connectVariable},
			&cli.StringFlag{
				Name: "user", Aliases: []string{"u"},
				Usage: "the `USER` ID to log in with, except over IUCV; or set " + userVariable,
			},
			&cli.StringFlag{
				Name:  "password-file",
				Usage: "read the password from the first line of `FILE`; or put it in " + passwordVariable,
			},
			&cli.StringFlag{
				Name: "password-script", Aliases: []string{"S"},
				Usage: "read the password from the first line that the shell command `SCRIPT` prints",
			},
			&cli.StringFlag{
				Name: "password", Aliases: []string{"p"},
				Usage: "the `PASSWORD`; other users of this machine can see it here",
			},
			&cli.StringFlag{Name: "ca", Usage: "trust the certificates in `FILE`, not the system's"},
			&cli.StringFlag{
				Name: "server-name", Usage: "the `NAME` that must be in the server's certificate, if not HOST",
			},
			&cli.BoolFlag{Name: "insecure", Usage: "trust any certificate"},
			&cli.StringFlag{Name: "timeout", Aliases: []string{"t"}, Value: smapi.DefaultExchangeLimit.String(),
				Usage: "the time `LIMIT` for each call, including connecting, in seconds or as 1m30s"},
			&cli.BoolFlag{Name: "json", Usage: "print one JSON object per line, for each result"},
			&cli.StringFlag{Name: "trace", Usage: "log requests and responses to `FILE`, - for standard output"},
		},
		Commands:     t.commands(),
		Action:       t.noCommand,
		OnUsageError: usage,
	}
}

func (t *tool) noCommand(c *cli.Context) error {
	if c.Args().Present() {
		return exit.Errorf(exitUsage, "smapictl: unknown command '%s'; see 'smapictl --help'", c.Args().First())
	}
	return exit.Errorf(exitUsage, "smapictl: the command is missing; see 'smapictl --help'")
}

// newClient builds the client from the options, and sets t.server, t.out and t.log. It does not connect, so every
// error is a usage error.
func (t *tool) newClient(c *cli.Context) (*smapi.Client, error) {
	text := t.value(c, "connect", connectVariable)
	endpoint, err := transport.Parse(text, transport.Defaults{Port: smapi.Port, Program: smapi.Program})
	if err != nil {
		return nil, exit.Errorf(exitUsage, "smapictl: --connect: %v", err)
	}
	limit, err := parseLimit(c.String("timeout"))
	if err != nil {
		return nil, exit.Errorf(exitUsage, "smapictl: --timeout: %v", err)
	}
	password, err := t.password(c)
	if err != nil {
		return nil, exit.Errorf(exitUsage, "smapictl: %v", err)
	}
	dialer := &transport.Dialer{
		Endpoint: endpoint, Clock: t.env.Clock,
		TLS: transport.ClientTLS{
			CAFile: c.String("ca"), Insecure: c.Bool("insecure"), ServerName: c.String("server-name"),
			Warn: func(text string) { fmt.Fprintln(t.env.Stderr, "smapictl: warning: "+text) },
		},
	}
	if dialer.TLS.CAFile != "" {
		dialer.TLS.CAFile = t.env.FS.Path(dialer.TLS.CAFile)
	}
	client := &smapi.Client{
		Dialer: smapi.DialFunc(dialer.Dial), User: t.value(c, "user", userVariable), Password: password,
		Self: t.self(endpoint), ExchangeLimit: limit, Clock: t.env.Clock, Log: t.env.Log,
	}
	t.server = endpoint
	t.out = printer{w: t.env.Stdout, json: c.Bool("json")}
	if file := c.String("trace"); file != "" {
		if t.log, err = openTrace(t.env, file); err != nil {
			return nil, exit.Errorf(exitUsage, "smapictl: --trace: %v", err)
		}
		client.Trace = t.log.message
	}
	return client, nil
}

// value is an option, or the environment variable if it is not given.
func (t *tool) value(c *cli.Context, option, variable string) string {
	if v := t.env.Getenv(variable); v != "" && !c.IsSet(option) {
		return v
	}
	return c.String(option)
}

// self returns the user ID by which the server knows this client without a login, as over IUCV. That is the NAME of a
// unix: endpoint, or else the name of this z/VM guest.
func (t *tool) self(e transport.Endpoint) string {
	if e.Name != "" {
		return e.Name
	}
	return machineid.Read(t.env.FS).ZVMGuest()
}

// parseLimit reads seconds or a duration.
func parseLimit(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if n, nerr := strconv.ParseUint(s, 10, 31); nerr == nil {
		d, err = time.Duration(n)*time.Second, nil
	}
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("'%s' is not a valid time; use a positive number of seconds, or a form such as 1m30s", s)
	}
	return d, nil
}
