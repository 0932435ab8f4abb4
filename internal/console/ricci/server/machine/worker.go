//go:build linux

package machine

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/server"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/health"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

const (
	// workerSocket is where the listener reaches the worker.
	workerSocket = daemon.RunDir + "/ricci-worker.sock"
	// statusLimit bounds each question to a daemon.
	statusLimit = 5 * time.Second
)

// RunWorker is "ricci --worker". args is its command line, with which it goes to the background.
func RunWorker(ctx context.Context, env platform.Env, args []string, o Options) error {
	cfg := daemon.Config{
		Name: name, Args: args, Foreground: o.Foreground, NoConfig: true, OneProcessor: true,
		Rollout: o.Rollout,
	}
	return daemon.Run(ctx, env, cfg, func(ctx context.Context, d *daemon.Daemon) error {
		l, err := workerListener(ctx, env, o.User)
		if err != nil {
			return err
		}
		m := machine{env}
		w := &server.Worker{Env: env, Log: d, Dir: server.QueueDir, Own: m.own, Hello: m.hello, Status: m.status,
			View: m.view, Hold: m.hold, Rollout: o.Rollout,
			Node: m, Embedded: !localnode.OnCorosync(env)}
		w.Key = func(conf *config.Config) []byte { return localnode.SecretKey(env, conf) }
		ctx, stop := context.WithCancel(ctx)
		if err := w.Load(ctx); err != nil {
			stop()
			l.Close()
			return err
		}
		var all sync.WaitGroup
		all.Go(func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					if ctx.Err() == nil {
						d.Stop(fmt.Errorf("accept the listener: %w", err))
					}
					return
				}
				all.Go(func() {
					defer conn.Close()
					defer context.AfterFunc(ctx, func() { conn.Close() })()
					if err := w.Serve(ctx, conn); err != nil && ctx.Err() == nil {
						d.Debugf("the listener's connection ended: %v", err)
					}
				})
			}
		})
		d.OnStop(func() { stop(); l.Close(); all.Wait() })
		m.briefModclusterd(ctx, d)
		d.Ready("working for ricci")
		return nil
	})
}

// workerListener opens the socket for the listener's user alone.
func workerListener(ctx context.Context, env platform.Env, name string) (net.Listener, error) {
	uid, _, err := account(name)
	if err != nil {
		return nil, err
	}
	path := env.FS.Path(workerSocket)
	l, err := transport.Listen(ctx, transport.Endpoint{Scheme: transport.Unix, Host: path}, nil)
	if err == nil {
		if err = os.Chown(path, uid, -1); err != nil {
			l.Close()
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open the socket for the listener: %w", err)
	}
	return l, nil
}

// machine is what the worker needs of this one.
type machine struct{ env platform.Env }

// own runs an applet of this program.
func (m machine) own(ctx context.Context, args ...string) error {
	var out bytes.Buffer
	res, err := m.env.Runner.Run(ctx, platform.Cmd{Path: "/proc/self/exe", Args: args, Stdout: &out, Stderr: &out})
	if err != nil {
		return err
	}
	if !res.OK() {
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		return fmt.Errorf("%s: %s", args[0], strings.TrimPrefix(lines[len(lines)-1], args[0]+": "))
	}
	return nil
}

// Output is own for an applet whose standard output is wanted.
func (m machine) Output(ctx context.Context, args ...string) (string, error) {
	var out, fault strings.Builder
	res, err := m.env.Runner.Run(ctx, platform.Cmd{Path: "/proc/self/exe", Args: args, Stdout: &out, Stderr: &fault})
	if err == nil && !res.OK() {
		err = fmt.Errorf("%s: exit status %d: %s", strings.Join(args, " "), res.ExitCode, fault.String())
	}
	return out.String(), err
}

// Name returns this node's name in conf, or "".
func (m machine) Name(conf *config.Config) string {
	name, _ := localnode.LocalName(m.env, conf)
	return name
}

// Facts asks the daemons of this node.
func (m machine) Facts(ctx context.Context) health.Facts {
	f, err := status.Facts(ctx, m.env, statusLimit)
	f.Engine = cmp.Or(err, f.Engine)
	return f
}

// Daemons returns a client of this node's daemons.
func (m machine) Daemons() api.Client { return api.NewClient(m.env.FS).WithLimit(statusLimit) }

// compatOS is what the original luci has to read to know the cluster suite of this
// node: it looks for the code name of RHEL 6.
const compatOS = "Red Hat Enterprise Linux Server release 6.10 (Santiago)"

func (m machine) hello() ricci.Hello {
	h := ricci.Hello{OS: compatOS}
	h.Hostname, _ = m.env.Hostname()
	if text, err := m.env.FS.ReadFile("/etc/os-release"); err == nil { // os-release(5)
		for line := range strings.Lines(string(text)) {
			if v, is := strings.CutPrefix(strings.TrimSpace(line), "PRETTY_NAME="); is {
				h.RealOS = strings.Trim(v, `"'`)
			}
		}
	}
	if c := status.Conf(m.env); c != nil {
		h.Cluster, h.Alias = c.Name, c.Doc.Root.Get("alias")
		if h.Alias == "" {
			h.Alias = c.Name
		}
	}
	return h
}

// status is what modclusterd knows of all nodes, or without it this node alone.
func (m machine) status(ctx context.Context) (*xmldoc.Element, error) {
	if e, err := m.modclusterd(ctx); err == nil {
		return e, nil
	}
	return m.view(ctx)
}

func (m machine) view(ctx context.Context) (*xmldoc.Element, error) {
	c, err := modclusterd.LocalView(ctx, m.env, statusLimit)
	if err != nil {
		return nil, err
	}
	return c.Element(), nil
}

func (m machine) modclusterd(ctx context.Context) (*xmldoc.Element, error) {
	d := transport.Dialer{
		Endpoint: transport.Endpoint{Scheme: transport.Unix, Host: m.env.FS.Path(api.ModclusterdSocket)},
		Clock:    m.env.Clock,
	}
	conn, err := d.Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(m.env.Clock.Now().Add(2 * statusLimit)) // it asks as we would
	if _, err := conn.Write([]byte("GET")); err != nil {
		return nil, err
	}
	return ricci.NewConn(conn).Receive(ricci.MaxMessage)
}

func (m machine) hold(ctx context.Context) (func(), error) {
	return rollout.Lock(ctx, m.env, config.Path)
}
