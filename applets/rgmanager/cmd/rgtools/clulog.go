//go:build linux

// This file is clulog, the command with which shell agents write a line into rgmanager's log. Its options are those of
// rgmanager 3.2.

package rgtools

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// Clulog is the command's entry in the table of applets.
var Clulog = applet.Applet{
	Name: "clulog", Section: 8, Class: applet.Tool,
	Summary: "write a line to rgmanager's log",
	Run:     RunClulog,
}

// clulogRgmanager is the name of the daemon whose log gets the line. As the value of -m, it adds no prefix.
const clulogRgmanager = "rgmanager"

// handoverLimit is how long clulog waits for rgmanager's answer. A line that was sent by then is not lost: it stays in
// the socket, and rgmanager logs it when it continues. Our choice.
const handoverLimit = 50 * time.Millisecond

const clulogHelp = `{{.Name}} [-m logname] -s severity "message text"

{{options .Flags 3 13}}`

// RunClulog runs the command line args. The exit status is always 0, so that a lost log line cannot make an agent
// fail.
func RunClulog(ctx context.Context, env platform.Env, args []string) error {
	level := platform.LevelInfo
	usage := func(c *cli.Context) error {
		io.WriteString(env.Stderr, cmdline.Help(c))
		return nil
	}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: clulogHelp,
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "m", Usage: "`name` prefix the message with \"[name] \""},
			// For a value that it does not know, ParseLevel returns the default.
			&cmdline.FuncFlag{
				Name: "s", Aliases: []string{"l"}, Arg: "number",
				Usage: "the severity, from 0 (emerg) to 7 (debug); the default is 6",
				Set:   cmdline.NeverFails(func(value string) { level, _ = platform.ParseLevel(value) }),
			},
			cmdline.HelpFlag("-h, --help", "show help"),
		},
		OnUsageError: func(c *cli.Context, _ error, _ bool) error { return usage(c) },
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return usage(c)
			}
			name, text := c.String("m"), c.Args().First()
			if name != "" && name != clulogRgmanager {
				text = "[" + name + "] " + text
			}
			writeClulog(ctx, env, level, strings.Join(strings.Fields(text), " "))
			return nil
		},
	}, args)
}

// writeClulog prints the line, and hands it to rgmanager. It avoids writing the log file itself, because that file may
// be on a disk that hangs, and a process that writes there cannot even be killed. Only if rgmanager has not got the
// line does clulog write it to where the daemon's own lines would go.
func writeClulog(ctx context.Context, env platform.Env, level slog.Level, text string) {
	c := api.NewClient(env.FS).WithLimit(handoverLimit)
	sent := false // The client writes on this goroutine, so sent needs no lock.
	dial := c.Dial
	c.Dial = func(ctx context.Context, d api.Daemon) (net.Conn, error) {
		conn, err := dial(ctx, d)
		if err != nil {
			return nil, err
		}
		return sending{conn, &sent}, nil
	}
	err := api.WriteLog(api.RGManager).Call(ctx, c, api.LogLine{Severity: platform.Severity(level), Text: text})
	willBeRead := sent && errors.Is(err, context.DeadlineExceeded)
	if err != nil && !willBeRead {
		l := daemon.NewLog(env, daemon.Config{Name: clulogRgmanager})
		if conf, err := localnode.ReadConfig(env, config.File(env.Getenv), localnode.Running); err == nil {
			l.Configure(conf)
		}
		l.Line(level, text)
		l.Close()
	}
	fmt.Fprintln(env.Stderr, text)
}

// sending is a connection that records in sent whether its last write has succeeded. The kernel then keeps the data
// until the daemon reads it.
type sending struct {
	net.Conn
	sent *bool
}

func (c sending) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	*c.sent = err == nil
	return n, err
}
