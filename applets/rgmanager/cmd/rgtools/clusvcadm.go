//go:build linux

// This file is clusvcadm: it starts, stops, moves and freezes the
// services of rgmanager. Options, texts and exit statuses are those of
// rgmanager 3.2, which the comments call "the original".

package rgtools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// Clusvcadm is the command.
var Clusvcadm = applet.Applet{
	Name: "clusvcadm", Section: 8, Class: applet.Tool,
	Summary: "start, stop, move and freeze services of rgmanager",
	Run:     RunClusvcadm,
}

const (
	clusvcadmExitError = 1
	// statusLimit bounds a question that rgmanager answers from memory.
	statusLimit = 30 * time.Second
	// requestLimit bounds the wait for an operation on a service. Our choice: it exceeds a few tries of the slowest
	// start of an agent. The original waited forever.
	requestLimit = 12 * time.Hour
	// explainPause is the time between two looks at what holds up a request. Our choice.
	explainPause = 5 * time.Second
)

// verb is an option that does something to a service.
type verb struct {
	option, action string
}

var verbs = []verb{
	{"e", "enable"}, {"d", "disable"}, {"s", "stop"},
	{"R", "restart"}, {"Z", "freeze"}, {"U", "unfreeze"},
	{"c", "convalesce"}, {"r", "relocate"}, {"M", "migrate"},
}

// clusvcadmCmd is one call.
type clusvcadmCmd struct {
	ctx context.Context
	env platform.Env
	out io.Writer

	verb     verb
	service  string // the value of the verb's option
	member   string // -m or -n: the node to act on
	byDomain bool   // -F: the failover domain chooses the node
	force    bool   // --force
}

// RunClusvcadm runs the command line args.
func RunClusvcadm(ctx context.Context, env platform.Env, args []string) error {
	ctx = api.WithRequester(ctx, api.UserOf("clusvcadm", localnode.Person(env)))
	t := &clusvcadmCmd{ctx: ctx, env: env, out: env.Stdout}
	help := cmdline.HelpFlag("-h, -?", "")
	if !slices.Equal(args[1:], []string{"--help"}) {
		help.Instead = clusvcadmMisuse // the original's -h fails
	}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: clusvcadmUsage,
		Flags:                 append(t.flags(), help),
		OnUsageError: func(c *cli.Context, err error, _ bool) error {
			fmt.Fprintf(env.Stderr, "%s: %v\n", c.App.Name, err)
			return clusvcadmMisuse(c)
		},
		Action: func(c *cli.Context) error {
			switch {
			case t.service != "":
				return t.request()
			case t.verb.option != "":
				fmt.Fprintf(env.Stderr, "%s: the name of the group is empty\n", c.App.Name)
			case len(args) > 1:
				fmt.Fprintf(env.Stderr, "%s: there is nothing to do: specify an operation, such as -e or -r\n",
					c.App.Name)
			}
			return clusvcadmMisuse(c)
		},
	}, args)
}

// flags returns the options. Of several verbs, the last one wins. -l, -S, -u and -v run at once in place of the
// command (Instead), and the rest of the command line is not read.
func (t *clusvcadmCmd) flags() []cli.Flag {
	locking := func(name string, lock *bool, failure string) cli.Flag {
		return &cmdline.FuncFlag{Name: name, Instead: func(*cli.Context) error { return t.locking(lock, failure) }}
	}
	printVersion := func(*cli.Context) error {
		fmt.Fprintln(t.out, version.String())
		return nil
	}
	flags := []cli.Flag{
		locking("l", new(true), "Lock operation failed"),
		locking("u", new(false), "Unlock operation failed"),
		locking("S", nil, "Query operation failed"),
		&cmdline.FuncFlag{Name: "v", Instead: printVersion},
		&cmdline.FuncFlag{Name: "q", Set: cmdline.NeverFails(func(string) { t.out = io.Discard })},
		&cmdline.FuncFlag{Name: "F", Set: func(string) error { return t.setTarget(t.member, true) }},
		&cmdline.FuncFlag{Name: "m", Aliases: []string{"n"}, Arg: "node", Set: func(member string) error {
			return t.setTarget(member, t.byDomain)
		}},
		&cli.BoolFlag{Name: "force", Destination: &t.force},
	}
	for _, v := range verbs {
		set := cmdline.NeverFails(func(service string) { t.verb, t.service = v, service })
		flags = append(flags, &cmdline.FuncFlag{Name: v.option, Arg: "group", Set: set})
	}
	return flags
}

// setTarget takes -m and -F, which exclude each other.
func (t *clusvcadmCmd) setTarget(member string, byDomain bool) error {
	if byDomain && member != "" {
		return exit.Errorf(clusvcadmExitError, "Cannot use '-F' with '-n' or '-m'")
	}
	t.member, t.byDomain = member, byDomain
	return nil
}

// clusvcadmMisuse prints the usage and fails.
func clusvcadmMisuse(c *cli.Context) error {
	if err := cmdline.ShowHelp(c); err != nil {
		return err
	}
	return exit.With(clusvcadmExitError)
}

// client calls rgmanager.
func (t *clusvcadmCmd) client(limit time.Duration) api.Client {
	return api.NewClient(t.env.FS).WithLimit(limit)
}

// locking locks or unlocks the services, or with a nil lock only asks. fault is the line for a failure.
func (t *clusvcadmCmd) locking(lock *bool, fault string) error {
	answer, err := api.LockServices.Call(t.ctx, t.client(statusLimit), api.Lock{Lock: lock})
	if err != nil {
		fmt.Fprintln(t.out, fault)
		return t.failWithCause(err)
	}
	text := "Resource groups unlocked"
	if answer.Locked {
		text = "Resource groups locked"
	}
	fmt.Fprintln(t.out, text)
	return nil
}

// failWithCause puts a cause that the original did not tell on standard error.
func (t *clusvcadmCmd) failWithCause(err error) error {
	return exit.Errorf(clusvcadmExitError, "clusvcadm: %w", err)
}

// request sends the operation on the service to rgmanager, waits for the answer, and prints it.
func (t *clusvcadmCmd) request() error {
	canForce := t.verb.action == "relocate" || t.verb.action == "restart"
	if t.force && !canForce {
		return exit.Errorf(clusvcadmExitError, "clusvcadm: --force works only with -r and -R")
	}
	if t.verb.action == "migrate" && t.member == "" {
		fmt.Fprintln(t.out, "Migration requires a target cluster member")
		return exit.With(clusvcadmExitError)
	}
	r := clusterops.ServiceRequest{Action: t.verb.action, Service: t.service, Node: t.member}
	st, err := api.GetStatus.Call(t.ctx, t.client(statusLimit))
	if err != nil {
		r.Service = new(api.Status).FullName(r.Service) // An empty status adds the default type to the name.
		fmt.Fprintln(t.out, attempt(r)+"Could not connect to resource group manager")
		return t.failWithCause(err)
	}
	// Resolve completes the names in r, even if it fails. An unknown node becomes the closest match, if there is one.
	in, err := r.Resolve(st)
	if t.member != "" && st.Node(t.member) == nil {
		fmt.Fprintf(t.out, "'%s' not in membership list\n", t.member)
	}
	if r.Node != t.member {
		fmt.Fprintf(t.out, "Closest match: '%s'\n", r.Node)
	}
	if err != nil {
		fmt.Fprintln(t.out, err)
		return exit.With(clusvcadmExitError)
	}
	t.warnOfOthers(in, r.Node)
	io.WriteString(t.out, attempt(r))
	in.ByDomain, in.Force = t.byDomain, t.force
	// As in the original, the node is only a preference, and a disabled service starts even if its stop has failed.
	in.Lenient = true
	stop := t.explainWait(in.Service)
	a, err := api.RequestService.Call(t.ctx, t.client(requestLimit), in)
	stop()
	if err != nil {
		answered := errors.As(err, new(*unixhttp.Error))
		if !answered {
			fmt.Fprintln(t.env.Stderr, "Error receiving reply!")
		}
		return t.failWithCause(err)
	}
	err = t.report(st, in, a)
	if a.Unsaved != "" { // The request is in force, but this node could not write it to its disk.
		fmt.Fprintln(t.env.Stderr, "clusvcadm:", a.Unsaved)
		if err == nil {
			return exit.With(clusvcadmExitError)
		}
	}
	return err
}

// explainWait prints what "haobox status" says that the service is waiting for, until stop is called.
func (t *clusvcadmCmd) explainWait(service string) (stop func()) {
	ctx, cancel := context.WithCancel(t.ctx)
	var done sync.WaitGroup
	done.Go(func() {
		told, newline := "", "\n" // The line on standard output is not complete.
		for ticks := time.Tick(explainPause); ; {
			select {
			case <-ctx.Done():
				return
			case <-ticks:
			}
			const thorough = false // A thorough page takes longer, because it asks all nodes.
			page, err := status.Page(ctx, t.env, thorough)
			if err != nil || ctx.Err() != nil {
				continue
			}
			if text := waitOf(page, service); text != "" && text != told {
				fmt.Fprintf(t.env.Stderr, "%sclusvcadm: %s\n", newline, text)
				told, newline = text, ""
			}
		}
	})
	return func() { cancel(); done.Wait() }
}

// waitOf says what a service is waiting for, and what ends that. It returns "" if the wait is an ordinary one.
func waitOf(page *statuspage.Page, service string) string {
	for _, row := range page.Services {
		needsHelp := row.Waits != "" && row.Remedy != ""
		if row.Name == status.Short(service) && needsHelp {
			return row.Name + ": " + row.Waits + "; " + row.Remedy
		}
	}
	return ""
}

// warnOfOthers names the other services that a request interrupts. The original asks no question.
func (t *clusvcadmCmd) warnOfOthers(in api.Request, node string) {
	event := api.PlanLenient + in.Action + " " + in.Service + " " + node
	// After an error there is no warning.
	plan, _ := api.GetPlan.Call(t.ctx, t.client(statusLimit), api.PlanRequest{Event: event})
	if warning := api.WarningOf(plan, nil); warning != "" {
		fmt.Fprintln(t.env.Stderr, "clusvcadm: warning:", warning)
	}
}

// report prints rgmanager's answer and turns it into an exit status.
func (t *clusvcadmCmd) report(st *api.Status, in api.Request, a api.Answer) error {
	fmt.Fprintln(t.out, a.Code)
	reason := a.Reason
	switch {
	case a.Code == api.ResultAgain && st.Locked:
		reason = "clusvcadm: services are locked; clusvcadm -u unlocks them"
	case a.Code == api.ResultNoQuorum, a.Code == api.ResultFencePending, a.Code == api.ResultAgain && reason == "":
		reason = strings.TrimSpace(reason + "\nclusvcadm: " + cluster.StatusAdvice)
	}
	if reason != "" {
		fmt.Fprintln(t.env.Stderr, reason) // scripts read the other lines
	}
	switch {
	case a.Code == api.ResultAlreadyRunning:
		return nil
	case a.Code != api.ResultOK:
		return exit.With(a.Code.ExitCode())
	}
	choosesNode := t.verb.action == "enable" || t.verb.action == "relocate"
	if choosesNode && st.Instances(in.Service) == nil { // A clone has instances, and no single node.
		warning := ""
		if in.Target != 0 && a.Owner != in.Target {
			warning = "Warning: "
		}
		fmt.Fprintf(t.out, "%s%s is now running on %s\n", warning, in.Service, st.NodeName(a.Owner))
	}
	return nil
}

// attempt says what is being tried. The result can follow on the same line.
func attempt(r clusterops.ServiceRequest) string {
	moves := r.Action == "relocate" || r.Action == "migrate"
	doing := map[string]string{
		"enable": "trying to enable", "disable": "disabling", "stop": "stopping", "restart": "trying to restart",
		"freeze": "freezing", "unfreeze": "unfreezing", "convalesce": "convalescing",
	}[r.Action]
	switch {
	case moves && r.Node != "":
		return fmt.Sprintf("Trying to %s %s to %s...", r.Action, r.Service, r.Node)
	case moves:
		return fmt.Sprintf("Trying to %s %s...", r.Action, r.Service)
	case r.Node != "":
		return fmt.Sprintf("Member %s %s %s...", r.Node, doing, r.Service)
	}
	return fmt.Sprintf("Local machine %s %s...", doing, r.Service)
}
