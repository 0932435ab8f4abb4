package haobox

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon/history"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// why is "haobox why": the decisions about a service, or the story of a node.
func (t tool) why() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "say why a service is where it is, or what happened to a node",
		ArgsUsage: "SERVICE | NODE",
		Description: "For a service: the decisions about it, each with what it was based on. For a node: " +
			"when it was last heard, how\n" +
			"it was missed, who fenced it and how, what moved, and when it was back. " +
			"node:NAME always means the node.\n" +
			"Every node keeps this history on disk, and answers even while the cluster is stopped.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON"}},
		Action: func(c *cli.Context) error {
			name, isNode := strings.CutPrefix(c.Args().First(), "node:")
			if c.NArg() != 1 || name == "" {
				return exit.Errorf(cmdline.ExitUsage, "haobox why: the name of one service or node is needed")
			}
			conf := sync.OnceValue(func() *config.Config { return nodeConf(t.env) })
			if isNode {
				return t.whyNode(c, conf(), name,
					cmdline.Fail("haobox why: '%s' is not a node of the cluster; clustat lists them", name))
			}
			if !strings.HasPrefix(name, "service:") && configuredNode(conf(), name) != "" {
				if !configuredService(conf(), name) {
					return t.whyNode(c, conf(), name, nil)
				}
				fmt.Fprintf(t.env.Stderr,
					"haobox why: '%s' is also a node; \"haobox why node:%[1]s\" tells its story\n", name)
			}
			return t.whyService(c, conf, name)
		},
	}
}

// configuredService reports whether conf has a service or virtual machine of this name.
func configuredService(conf *config.Config, name string) bool {
	rm := conf.Doc.Root.Child("rm")
	return rm != nil && slices.ContainsFunc(rm.Elements(), func(e *xmldoc.Element) bool {
		return e.Get("name") == name || e.Name+":"+e.Get("name") == name
	})
}

// whyService asks rgmanager. If that does not know the service now, the history may.
func (t tool) whyService(c *cli.Context, conf func() *config.Config, name string) error {
	out, silent := t.daemons().Why(c.Context, name)
	if silent == nil {
		return t.printWhy(c, &out)
	}
	past := t.history(api.RGManager, conf())
	decided := func(service string) []api.Decision {
		// the error is silent
		events, _ := past.Events(c.Context, api.EventQuery{Kind: api.EventDecided, Service: service})
		return history.Decisions(events, nil)
	}
	out.Service.Name = config.FullName(name, func(service string) bool { return len(decided(service)) > 0 })
	out.Decisions, out.Error = decided(out.Service.Name), silent.Error()
	if len(out.Decisions) > 0 {
		return t.printWhy(c, &out)
	}
	var refused *unixhttp.Error
	unknown := conf() != nil && !configuredService(conf(), name)
	if errors.As(silent, &refused) {
		unknown = refused.Status == http.StatusNotFound
	}
	if unknown {
		return t.whyNode(c, conf(), name,
			cmdline.Fail("haobox why: there is no service or node '%s'; clustat lists them", name))
	}
	return cmdline.Fail("haobox why: ask rgmanager: %v", silent)
}

func (t tool) printWhy(c *cli.Context, answer interface{ Text(*time.Location) string }) error {
	if c.Bool("json") {
		return cmdline.PrintJSON(t.env.Stdout, answer)
	}
	return cmdline.Print(t.env.Stdout, answer.Text(cmdline.Zone(t.env)))
}

// plan is "haobox plan EVENT": what would happen, without doing it.
func (t tool) plan() *cli.Command {
	return &cli.Command{
		Name:      "plan",
		Usage:     "say what would happen after an event, without doing it",
		ArgsUsage: "EVENT",
		Description: "EVENT is one of: kill NODE, leave NODE, fail SERVICE, enable SERVICE [NODE], disable SERVICE, " +
			"stop SERVICE,\n" +
			"restart SERVICE, relocate SERVICE [NODE], migrate SERVICE NODE. " +
			"Rgmanager of this node answers, from the running\n" +
			"state and by the code that would decide.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON"}},
		Action: func(c *cli.Context) error {
			if c.NArg() == 0 {
				return exit.Errorf(cmdline.ExitUsage, "haobox plan: an event is needed, like 'kill CNODE1'")
			}
			out, err := t.daemons().Plan(c.Context, strings.Join(c.Args().Slice(), " "))
			if err != nil {
				return callFailed(c, "ask rgmanager", err)
			}
			if c.Bool("json") {
				return cmdline.PrintJSON(t.env.Stdout, out)
			}
			return cmdline.Print(t.env.Stdout, out.Text())
		},
	}
}
