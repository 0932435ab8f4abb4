package smapictl

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/fence_zvm/assumption"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
)

func (t *tool) selftestCommand() *cli.Command {
	return t.command("selftest", "[GUEST ...]",
		"test haobox's assumptions about z/VM, and print a report; this changes no node, and takes a minute",
		t.selftest,
		&cli.StringFlag{
			Name: "listen", Value: assumption.DefaultListen.String(), Usage: "wait for events for this `TIME`",
		},
		&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Usage: "also write the report to `FILE`"})
}

func (t *tool) selftest(c *cli.Context) error {
	listen, err := parseLimit(c.String("listen"))
	if err != nil {
		return exit.Errorf(exitUsage, "smapictl: --listen: %v", err)
	}
	guests := c.Args().Slice()
	for _, g := range guests {
		if !smapi.ValidUserID(strings.ToUpper(g)) {
			return exit.Errorf(exitUsage, "smapictl: selftest: '%s' is not the user id of a guest", g)
		}
	}
	if !c.IsSet("timeout") { // The test has its own default for this global option.
		t.client.ExchangeLimit = assumption.CallLimit
	}
	save, err := t.openReport(c.String("output"))
	if err != nil {
		return exit.Errorf(exitUsage, "smapictl: --output: %v", err)
	}
	report, err := assumption.Test{
		Client: t.client, Clock: t.env.Clock, Guests: guests, Listen: listen,
		OnListening: func() { t.invite(guests, listen) },
	}.Run(c.Context)
	t.out.print(report.Text(), report) // The report is printed and saved even if the test has failed.
	saveErr := save(report)
	if saveErr != nil {
		return exit.Errorf(exitTransport, "smapictl: write the report: %v", saveErr)
	}
	return err
}

// openReport opens the file for the report, and returns a function that writes and closes it. It is called before the
// test, so that a bad path is noticed before the user has followed invite and logged a guest off.
func (t *tool) openReport(name string) (save func(assumption.Report) error, err error) {
	if name == "" {
		return func(assumption.Report) error { return nil }, nil
	}
	f, err := t.env.FS.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return func(report assumption.Report) error {
		p := printer{w: f, json: t.out.json}
		p.print(report.Text(), report)
		return errors.Join(p.err, f.Close())
	}, nil
}

// invite says what a person can do to settle the questions that no request can.
func (t *tool) invite(guests []string, listen time.Duration) {
	guest := "GUEST"
	if len(guests) > 0 {
		guest = strings.ToUpper(guests[0])
	}
	fmt.Fprintf(t.env.Stderr, `smapictl: listening to events for %v.
To learn more, do one of these now, with a guest that you can spare:
  log it off         CP FORCE %[2]s
  let it panic       echo c > /proc/sysrq-trigger, in %[2]s, without kdump
  move it (SSI)      CP VMRELOCATE MOVE %[2]s TO MEMBER
`, phrase.Duration(listen), guest)
}
