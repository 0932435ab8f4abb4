// Package doctor is the command line of "haobox doctor".
// applets/haobox/monitor/doctor collects the facts and judges them.
package doctor

import (
	"errors"
	"sync"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/monitor/doctor"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
)

type tool struct {
	env platform.Env
}

// Command returns "haobox doctor".
func Command(env platform.Env) *cli.Command {
	t := tool{env: env}
	return &cli.Command{
		Name:      "doctor",
		Usage:     "check this node for problems, and show how to fix them",
		UsageText: "haobox doctor [--fix] [--json]\nhaobox doctor --times [--json]",
		Description: "Checks this machine and " + config.Path + ". You can run it at any time, even before the node " +
			"joins; it changes nothing without --fix. The exit status is 1 if a problem would keep the cluster or a " +
			`service from working, and whenever that of "haobox status" is 1 on a node that has started. ` +
			"Warnings and inconclusive checks do not affect it.",
		Flags: []cli.Flag{
			&cli.BoolFlag{
				Name: "fix", Usage: "first apply the fixes that are marked as safe for running services",
			},
			&cli.BoolFlag{Name: "json", Usage: "print JSON"},
			&cli.BoolFlag{
				Name: "times", Usage: "print all timeouts that result from cluster.conf, and where each comes from",
			},
		},
		Action: func(c *cli.Context) error {
			switch {
			case c.Args().Present():
				return cmdline.Misuse(c, errors.New("doctor takes no arguments"))
			case c.Bool("times") && c.Bool("fix"):
				return cmdline.Misuse(c, errors.New("--times cannot be combined with --fix"))
			case c.Bool("times"):
				return t.times(c)
			}
			return t.examine(c)
		},
	}
}

func (t tool) times(c *cli.Context) error {
	file := config.File(t.env.Getenv)
	text, err := config.Read(t.env.FS, file)
	if err != nil {
		return cmdline.Fail("haobox doctor: read the configuration: %v", err)
	}
	doc, err := config.Parse(file, text)
	if err != nil {
		return cmdline.Fail("%v", err)
	}
	times := doctor.Times(config.Decode(doc))
	if c.Bool("json") {
		return cmdline.PrintJSON(t.env.Stdout, times)
	}
	return cmdline.Print(t.env.Stdout, doctor.TimesText(times))
}

// gather collects the facts about this node.
func (t tool) gather(c *cli.Context) (*doctor.Facts, error) {
	// This counts the checks that still hang when Gather returns. The command exits without waiting for them.
	var unfinished sync.WaitGroup
	facts, err := doctor.Gather(c.Context, t.env, &unfinished)
	if err != nil {
		return nil, cmdline.Fail("haobox doctor: %v", err)
	}
	return facts, nil
}

// examine prints the findings. With --fix, they are those that are left after the fixes.
func (t tool) examine(c *cli.Context) error {
	if c.Bool("fix") && t.env.InFolder() { // The fixes are shell commands, which would change the real machine.
		return cmdline.Fail("haobox doctor: --fix only works on the real machine: unset HAOBOX_ROOT")
	}
	facts, err := t.gather(c)
	if err != nil {
		return err
	}
	ranFixes := c.Bool("fix") && doctor.Fix(c.Context, t.env, facts, doctor.Judge(facts))
	if ranFixes {
		facts, err = t.gather(c)
		if err != nil {
			return err
		}
	}
	findings := doctor.Judge(facts)
	if c.Bool("json") {
		err = cmdline.PrintJSON(t.env.Stdout, doctor.Lines(findings))
	} else {
		err = cmdline.Print(t.env.Stdout, doctor.Text(findings))
	}
	if err != nil {
		return err
	}
	if doctor.Worst(findings) == finding.Bad {
		return exit.With(cmdline.ExitFailed)
	}
	return nil
}
