//go:build linux

// This file is clustat: it shows the members of the cluster and the
// services of rgmanager. Layouts and exit statuses are those of rgmanager 3.2;
// --json is new. "The original" is the clustat of that release.

package rgtools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/proc"
)

// Clustat is the applet clustat.
var Clustat = applet.Applet{
	Name: "clustat", Section: 8, Class: applet.Tool,
	Summary: "show the members and services of the cluster",
	Run:     RunClustat,
}

const (
	clustatExitError = 1
	// clustatExitUnknown is for a member or service that does not exist. The original exits with -1.
	clustatExitUnknown = 255
	// callLimit bounds each query of a daemon. Our choice: a status that takes longer is of no use.
	callLimit = 10 * time.Second
	// problemsLimit bounds each query for the list of problems. Our choice: short, because the output waits for it.
	problemsLimit = 2 * time.Second
)

const clustatHelp = "usage: clustat <options>\n{{options .Flags 4 13}}"

// clustatCmd is one call.
type clustatCmd struct {
	ctx   context.Context
	env   platform.Env
	limit time.Duration // callLimit, except in tests
	view  clustatView

	interval     time.Duration // -i; 0 prints once
	xml, json    bool          // -x, --json
	fast         bool          // -f
	checkQuorum  bool          // -Q
	printLocalID bool          // -I
}

// RunClustat runs the command line args.
func RunClustat(ctx context.Context, env platform.Env, args []string) error {
	return runClustat(ctx, env, args, callLimit)
}

func runClustat(ctx context.Context, env platform.Env, args []string, limit time.Duration) error {
	t := &clustatCmd{ctx: ctx, env: env, limit: limit}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: clustatHelp,
		Flags:                 t.flags(),
		OnUsageError: func(c *cli.Context, err error, _ bool) error {
			fmt.Fprintf(env.Stderr, "%s: %v\n", c.App.Name, err)
			return cmdline.ShowHelp(c) // the original exits with 0
		},
		Action: func(*cli.Context) error { return t.run() },
	}, args)
}

func (t *clustatCmd) run() error {
	if t.view.Member != "" {
		t.view.Service = "" // With -m, the option -s is ignored.
	}
	t.view.Zone = cmdline.Zone(t.env)
	if t.interval > 0 {
		return t.refresh() // It redraws the status at each interval.
	}
	st, err := t.status()
	if err != nil {
		return err
	}
	return t.printOnce(st, t.env.Stdout)
}

func (t *clustatCmd) flags() []cli.Flag {
	return []cli.Flag{
		&cmdline.FuncFlag{
			Name: "i", Arg: "SECONDS", Usage: "refresh every SECONDS seconds; cannot be combined with -x",
			Set: t.setInterval,
		},
		&cli.BoolFlag{Name: "I", Usage: "print the id of the local node", Destination: &t.printLocalID},
		&cli.BoolFlag{Name: "l", Usage: "show services in the long format", Destination: &t.view.Long},
		&cli.StringFlag{
			Name: "m", Usage: "`MEMBER` show only this member; exit status 0 if it is online",
			Destination: &t.view.Member,
		},
		&cli.StringFlag{
			Name: "s", Usage: "`SERVICE` show only this service; exit status 0 if it is started, starting or stopping",
			Destination: &t.view.Service,
		},
		&cli.BoolFlag{Name: "Q", Usage: "print nothing; exit status 0 if there is quorum",
			Destination: &t.checkQuorum},
		cmdline.VersionFlag("print the version", "clustat version "+version.String(), "v"),
		&cmdline.FuncFlag{Name: "x", Usage: "print XML", Set: t.setXML},
		&cli.BoolFlag{
			Name: "f", Usage: "fast mode: show only what this node knows, without the configuration",
			Destination: &t.fast,
		},
		cmdline.HelpFlag("-h, -?", "show help"),
		&cli.BoolFlag{Name: "json", Usage: "print JSON", Destination: &t.json},
	}
}

// setInterval is -i. A value that is not a number means one second.
func (t *clustatCmd) setInterval(value string) error {
	seconds, err := strconv.Atoi(value)
	if err != nil {
		seconds = 1
	}
	t.interval = time.Duration(min(max(seconds, 1), math.MaxInt32)) * time.Second
	return nil
}

// setXML is -x. As in the original, it is refused only after -i.
func (t *clustatCmd) setXML(string) error {
	if t.interval > 0 {
		return exit.Errorf(clustatExitError, "Error: Options '-i' and '-x' are mutually exclusive")
	}
	t.xml = true
	return nil
}

// printOnce prints the status. Its error carries the exit status, on which scripts rely. st.Error says why the
// services are missing from st.
func (t *clustatCmd) printOnce(st *api.Status, w io.Writer) error {
	switch {
	case t.printLocalID:
		fmt.Fprintf(w, "0x%08x\n", st.Local)
		return nil
	case t.checkQuorum:
		if !st.Quorate {
			return exit.With(clustatExitError)
		}
		return nil
	}
	out, code := t.render(st)
	textForScript := !t.xml && !t.json && !proc.IsTerminal(t.env.Stdout)
	if st.Error != "" && t.view.Member == "" {
		fmt.Fprintln(t.env.Stderr, st.Error)
	} else if !st.Quorate && textForScript { // On a terminal, the list of problems says that.
		fmt.Fprintln(t.env.Stderr, "clustat: this node has no quorum; "+cluster.StatusAdvice)
	}
	if _, err := io.WriteString(w, out); err != nil {
		return exit.Errorf(clustatExitError, "clustat: write the output: %v", err)
	}
	if code != clustatExitUnknown {
		return exit.With(code)
	}
	// The original exits without a message here. We add why the member or service is unknown.
	switch {
	case t.view.Member != "":
		return exit.Errorf(code, "clustat: there is no node %s in the cluster", t.view.Member)
	case st.Error != "":
		return exit.With(code) // The reason was printed above.
	case !st.GroupMember:
		return exit.Errorf(code, "clustat: the state of %s is not known: rgmanager is not running on this node",
			t.view.Service)
	}
	return exit.Errorf(code, "clustat: there is no %s", t.view.Service)
}

// render returns the output and the exit status. With -s, the status is 0 for a service that is started, starting or
// stopping, and otherwise the number of its state. render also updates t.view with the time, the width of the terminal
// and the full name of the service.
func (t *clustatCmd) render(st *api.Status) (out string, code int) {
	t.view.Now = t.env.Clock.Now()
	t.view.Width, _ = proc.ScreenSize(t.env.Stdout)
	t.view.Service = st.FullName(t.view.Service)
	switch {
	case t.view.Member != "":
		if n := st.Node(t.view.Member); n == nil {
			code = clustatExitUnknown
		} else if !n.Online {
			code = clustatExitError
		}
	case t.view.Service != "":
		code = clustatExitUnknown
		if g := st.Summary(t.view.Service); g != nil {
			code = int(g.State)
			switch g.State {
			case api.ServiceStarting, api.ServiceStarted, api.ServiceStopping:
				code = 0
			}
		}
	}
	switch {
	case t.json:
		text, err := clustatJSON(st, t.view)
		if err != nil {
			return err.Error() + "\n", clustatExitError
		}
		return text, code
	case t.xml:
		return clustatXML(st, t.view), code
	}
	return clustatText(st, t.view) + t.problems(st), code
}

// problems returns the list of problems that "haobox status" would show. It is only for a terminal, because scripts
// expect the output of the original.
func (t *clustatCmd) problems(st *api.Status) string {
	fullView := !t.fast && t.view.Member == "" && t.view.Service == ""
	if !fullView || !proc.IsTerminal(t.env.Stdout) {
		return ""
	}
	if localnode.CheckRoot(t.env) != nil { // corosync may admit a user whom our daemons do not.
		return ""
	}
	f, _ := status.Facts(t.ctx, t.env, problemsLimit) // f itself records which daemons have not answered.
	if text := statuspage.Judge(f).ProblemsText(statuspage.View{Now: f.Now}); text != "" {
		return "\n" + text
	}
	return ""
}

// status asks rgmanager. If rgmanager does not answer, it asks the cluster engine, which knows only the members.
func (t *clustatCmd) status() (*api.Status, error) {
	st, err := api.GetStatus.Call(t.ctx, api.NewClient(t.env.FS).WithLimit(t.limit))
	if err == nil {
		// The original took these flags of the nodes from its query for the services. So it showed none if there were
		// no services, or with -m, which skipped that query. This output does the same.
		onlyMember := t.view.Member != "" && !t.json
		if len(st.Services) == 0 || onlyMember {
			for i := range st.Nodes {
				st.Nodes[i].RGManager, st.Nodes[i].Master, st.Nodes[i].Worker = false, false, false
			}
		}
		if t.fast {
			st.LiveOnly()
		}
		return st, nil
	}
	// An rgmanager that refuses or hangs is reported. If it is merely not running, fault stays empty.
	fault := ""
	var refused *unixhttp.Error
	switch {
	case t.ctx.Err() == nil && errors.As(err, &refused):
		fault = "Service states unavailable: " + refused.Text
	case t.ctx.Err() == nil && errors.Is(err, context.DeadlineExceeded):
		fault = "Timed out waiting for a response from Resource Group Manager"
	}
	s, err := t.members()
	if err != nil {
		if fault != "" && t.ctx.Err() == nil {
			fmt.Fprintln(t.env.Stderr, fault)
		}
		return nil, err
	}
	s.Error = fault
	return s, nil
}

// members asks the cluster engine, and returns a status without services.
func (t *clustatCmd) members() (*api.Status, error) {
	ctx, cancel := context.WithTimeout(t.ctx, t.limit)
	defer cancel()
	e, err := localnode.StackOf(t.env).Inspect(ctx, t.limit)
	if err != nil {
		// text is the original's message, and hint is our explanation of it.
		text, hint := "Connection refused", err.Error()
		switch {
		case errors.Is(err, cluster.ErrNotRunning), errors.Is(err, corosync.ErrNotRunning):
			text = "No such file or directory"
			hint = localnode.StackOf(t.env).NotRunningText()
		case errors.Is(err, cluster.ErrDenied), errors.Is(err, corosync.ErrNotAllowed),
			errors.Is(err, os.ErrPermission):
			text, hint = "Permission denied", "only root may query rgmanager and the cluster engine"
		case errors.Is(err, cluster.ErrSilent), errors.Is(err, context.DeadlineExceeded):
			text, hint = "Connection timed out", fmt.Sprintf("corosync did not answer within %v",
				phrase.Duration(t.limit))
		}
		return nil, exit.Errorf(clustatExitError, "Could not connect to CMAN: %s\nclustat: %s", text, hint)
	}
	defer e.Close()
	s, err := e.Status(ctx)
	if err != nil {
		return nil, exit.Errorf(clustatExitError, "Could not connect to CMAN: %v", err)
	}
	var cfg *config.Config
	if !t.fast {
		cfg = t.configIfReadable()
	}
	out := api.FromCluster(s, cfg)
	if t.fast {
		out.LiveOnly()
	}
	return out, nil
}

// configIfReadable returns cluster.conf, or nil if it cannot be read or parsed. The members are shown without it too.
func (t *clustatCmd) configIfReadable() *config.Config {
	file := config.File(t.env.Getenv)
	text, err := t.env.FS.ReadFile(file)
	if err != nil {
		return nil
	}
	doc, err := xmldoc.Parse(file, text)
	if err != nil {
		return nil
	}
	return config.Decode(doc)
}
