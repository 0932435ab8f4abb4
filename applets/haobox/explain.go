package haobox

import (
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/config/explain"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/exit"
)

// fileCommands read a cluster.conf and derive something from it. They need no running cluster.
type fileCommands struct{ terminal }

// explain is "haobox config explain FILE": what a cluster.conf does.
func (fc fileCommands) explain() *cli.Command {
	return &cli.Command{
		Name:      "explain",
		Usage:     "describe what a cluster.conf does",
		ArgsUsage: "[FILE]",
		Description: "Describes the nodes and votes, quorum, fencing, the resources of each service in start order, " +
			"and what happens after each kind of failure. " +
			"FILE defaults to " + config.Path + ". Passwords are omitted.",
		Flags: []cli.Flag{&cli.StringFlag{
			Name: "format", Value: "text", Usage: "the output `FORMAT`: text, json or svg (a diagram)",
		}, jsonFlag()},
		Action: func(c *cli.Context) error {
			if c.NArg() > 1 {
				return exit.Errorf(cmdline.ExitUsage, "haobox config explain: one file at a time, not %d", c.NArg())
			}
			file := config.File(fc.env.Getenv)
			if c.Args().Present() {
				file = c.Args().First()
			}
			format := c.String("format")
			if c.Bool("json") {
				format = "json"
			}
			write, ok := map[string]func(*explain.Page) error{
				"text": func(p *explain.Page) error { return p.Text(fc.env.Stdout) },
				"json": func(p *explain.Page) error { return p.JSON(fc.env.Stdout) },
				"svg":  func(p *explain.Page) error { return p.SVG(fc.env.Stdout) },
			}[format]
			if !ok {
				return exit.Errorf(cmdline.ExitUsage,
					"haobox config explain: unknown format '%s'; use text, json or svg", format)
			}
			doc, err := fc.readConf("haobox config explain", file)
			if err != nil {
				return err
			}
			if err := write(explain.New(doc, resource.Builtin())); err != nil {
				return fmt.Errorf("haobox config explain: write the page: %w", err)
			}
			return nil
		},
	}
}
