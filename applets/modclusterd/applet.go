//go:build linux

// Package modclusterd is modclusterd(8): it knows the state of the whole cluster,
// also on a node that does not take part at the moment, because these daemons tell
// each other what each node sees. internal/modcluster makes the document; here are
// the sockets.
package modclusterd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/internal/daemon"
	"github.com/haobox/haobox/internal/argv"
	"github.com/haobox/haobox/internal/modcluster"
	"github.com/haobox/haobox/internal/ricci"
	"github.com/haobox/haobox/internal/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/transport"
)

// Applet is the table's row.
var Applet = applet.Applet{
	Name: "modclusterd", Section: 8, Class: applet.Daemon,
	Summary: "know the state of all nodes, for luci and ricci",
	Run:     run,
}

const help = `Usage:

modclusterd [options]

  -f        stay in the foreground, log to standard error
  -d        write debug lines to the log file
  -c VER    ignored: the generation of the cluster suite
  -v LEVEL  ignored: how much is logged
  -h        this text
  -V        version
`

// askLimit bounds each question to a daemon of this node, sendLimit a message to
// another one. Our choice: both are below the 8 s after which a node counts as silent.
const (
	askLimit  = 2 * time.Second
	sendLimit = 4 * time.Second
)

func run(ctx context.Context, env platform.Env, args []string) error {
	cfg := daemon.Config{Name: "modclusterd", Args: args, NoConfig: true, OneProcessor: true}
	settings, words, err := argv.Parse(cmdline.Options("c:dfhv:V"), args[1:])
	if err != nil {
		return cmdline.GetoptFault(args[0], err)
	}
	if len(words) > 0 {
		return applet.Exitf(1, "%s: unknown option %s", args[0], words[0])
	}
	for _, s := range settings {
		if done, err := cmdline.Said(env.Stdout, args[0], help, s); done {
			return err
		}
		cfg.Foreground = cfg.Foreground || s.Name == "f"
		cfg.Debug = cfg.Debug || s.Name == "d"
	}
	return daemon.Run(ctx, env, cfg, start)
}

// monitor is the daemon.
type monitor struct {
	d   *daemon.Daemon
	env platform.Env
	all sync.WaitGroup

	mu    sync.Mutex
	nodes map[string][]netip.Addr
	heard map[string]heard
	conns int
}

// heard is the last word of another node.
type heard struct {
	view *modcluster.Cluster
	at   time.Time
}

func start(ctx context.Context, d *daemon.Daemon) error {
	m := &monitor{d: d, env: d.Env, nodes: map[string][]netip.Addr{}, heard: map[string]heard{}}
	if err := m.env.FS.MkdirAll("/var/run", 0o755); err != nil {
		return err
	}
	local, err := transport.Listen(ctx, transport.Endpoint{Scheme: transport.Unix, Host: m.env.FS.Path(modcluster.Socket)}, nil)
	if err != nil {
		return fmt.Errorf("open the socket for clients: %w", err)
	}
	peers, err := transport.Listen(ctx, transport.Endpoint{Scheme: transport.TCP, Port: modcluster.Port}, nil)
	if err != nil {
		local.Close()
		return fmt.Errorf("open the port for the other nodes: %w", err)
	}
	ctx, stop := context.WithCancel(ctx)
	m.all.Go(func() { m.accept(ctx, local, m.client) })
	m.all.Go(func() { m.accept(ctx, peers, m.peer) })
	m.all.Go(func() { m.tell(ctx) })
	d.OnStop(func() { stop(); local.Close(); peers.Close(); m.all.Wait() })
	d.Ready("watching the cluster")
	return nil
}

func (m *monitor) accept(ctx context.Context, l net.Listener, serve func(context.Context, net.Conn)) {
	for {
		conn, err := l.Accept()
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			_ = m.env.Clock.Sleep(ctx, time.Second)
			continue
		}
		m.mu.Lock()
		m.conns++
		full := m.conns > 2*modcluster.MaxNodes
		m.mu.Unlock()
		m.all.Go(func() {
			defer func() { m.mu.Lock(); m.conns--; m.mu.Unlock() }()
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			if !full {
				serve(ctx, conn)
			}
		})
	}
}

// view is what this node sees.
func (m *monitor) view(ctx context.Context) *modcluster.Cluster {
	own, err := daemon.StatusView(ctx, m.env, askLimit)
	if err != nil {
		m.d.Debugf("cannot ask for the state of the cluster: %v", err)
		return &modcluster.Cluster{}
	}
	return own
}

// client answers "GET" with the document, and anything else by ending the
// connection.
func (m *monitor) client(ctx context.Context, conn net.Conn) {
	for {
		_ = conn.SetDeadline(m.env.Clock.Now().Add(time.Minute))
		var word [3]byte
		for word[0] = '\n'; word[0] == '\n'; { // of the last GET
			if _, err := io.ReadFull(conn, word[:1]); err != nil {
				return
			}
		}
		if _, err := io.ReadFull(conn, word[1:]); err != nil || string(word[:]) != "GET" {
			return
		}
		own := m.view(ctx)
		others := map[string]*modcluster.Cluster{}
		m.mu.Lock()
		for name, h := range m.heard {
			if m.env.Clock.Now().Sub(h.at) < modcluster.Stale {
				others[name] = h.view
			}
		}
		m.mu.Unlock()
		if _, err := conn.Write(xmldoc.New("", modcluster.Merge(own, others).Element()).Bytes()); err != nil {
			return
		}
	}
}

// peer hears another node. Only the addresses of nodes may speak.
func (m *monitor) peer(_ context.Context, conn net.Conn) {
	from, err := netip.ParseAddrPort(conn.RemoteAddr().String())
	name := ""
	m.mu.Lock()
	for n, addrs := range m.nodes {
		if slices.Contains(addrs, from.Addr().Unmap()) {
			name = n
		}
	}
	m.mu.Unlock()
	if err != nil || name == "" {
		m.d.Debugf("%v is not a node of this cluster: ended the connection", conn.RemoteAddr())
		return
	}
	c := ricci.NewConn(conn)
	for {
		_ = conn.SetDeadline(m.env.Clock.Now().Add(2 * modcluster.Stale))
		e, err := c.Receive(modcluster.MaxMessage)
		var view *modcluster.Cluster
		if err == nil {
			view, err = modcluster.ParseMessage(e)
		}
		if err != nil {
			if !errors.Is(err, io.EOF) {
				m.d.Debugf("node %s: %v", name, err)
			}
			return
		}
		m.mu.Lock()
		m.heard[name] = heard{view, m.env.Clock.Now()}
		m.mu.Unlock()
	}
}

// link is the way to another node. One message is under way at a time.
type link struct {
	conn net.Conn
	busy bool
}

// tell tells the other nodes what this one sees. None waits for another.
func (m *monitor) tell(ctx context.Context) {
	links := map[string]*link{}
	done := make(chan *link, modcluster.MaxNodes)
	defer func() {
		for _, l := range links {
			if l.busy {
				<-done
			}
		}
		for _, l := range links {
			if l.conn != nil {
				l.conn.Close()
			}
		}
	}()
	for ctx.Err() == nil {
		for more := true; more; {
			select {
			case l := <-done:
				l.busy = false
			default:
				more = false
			}
		}
		view := m.view(ctx)
		local := ""
		if conf := daemon.StatusConf(m.env); conf != nil {
			local, _ = daemon.LocalName(m.env, conf)
		}
		text := view.Message()
		for _, n := range view.Nodes[:min(len(view.Nodes), modcluster.MaxNodes)] {
			l := links[n.Name]
			if l == nil {
				l = &link{}
				links[n.Name] = l
			}
			if n.Name != local && !l.busy {
				l.busy = true
				go func() {
					l.conn = m.send(ctx, n.Name, l.conn, text)
					done <- l
				}()
			}
		}
		_ = m.env.Clock.Sleep(ctx, modcluster.Every)
	}
}

// send sends text to a node, over conn if there is one, and returns the connection
// for the next time, nil after a failure.
func (m *monitor) send(ctx context.Context, node string, conn net.Conn, text []byte) net.Conn {
	ctx, cancel := context.WithTimeout(ctx, sendLimit)
	defer cancel()
	if conn == nil {
		addrs, _ := host.Addresses(ctx, m.env.Runner, node)
		for i := range addrs {
			addrs[i] = addrs[i].Unmap()
		}
		if len(addrs) == 0 {
			return nil // it keeps the addresses that it had
		}
		m.mu.Lock()
		m.nodes[node] = addrs
		m.mu.Unlock()
		var err error
		d := transport.Dialer{Endpoint: transport.Endpoint{Scheme: transport.TCP, Host: node, Port: modcluster.Port}, Clock: m.env.Clock}
		if conn, err = d.Dial(ctx); err != nil {
			return nil
		}
	}
	_ = conn.SetDeadline(m.env.Clock.Now().Add(sendLimit))
	if _, err := conn.Write(text); err != nil {
		conn.Close()
		return nil
	}
	return conn
}
