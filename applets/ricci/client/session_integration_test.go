//go:build linux && (integration || system)

package client

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/trust/identity"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %q", err, text)
	}
}

// TestDialer_Open: a node gets the password once, and only if it shows the certificate of its first contact.
func TestDialer_Open(t *testing.T) {
	t.Parallel()
	network, env := nodetest.New(t), platformtest.NewEnv(t)
	node, impostor, dead := network.Add("n1", `<cluster name="c"/>`), network.Add("n2", ""), nodetest.Address()
	open := func(c *Dialer, typed, host string, alternates ...string) error {
		c.Env = env.WithStdin(typed)
		if alternates != nil {
			c.Alternate = func(string) []string { return alternates }
		}
		return c.Each(t.Context(), []string{host}, func(s *Session) error {
			if !s.Hello.Authenticated {
				t.Errorf("%s says %+v", host, s.Hello)
			}
			return nil
		})[0]
	}
	env.Vars["HOME"] = ""
	wantError(t, open(&Dialer{}, "", dead), "HOME is not set")
	env.Vars["HOME"] = "/root"
	for _, err := range (&Dialer{Env: env.Env, Dir: "/nowhere"}).Each(t.Context(), []string{dead, dead}, nil) {
		wantError(t, err, "the certificate of this client")
	}
	wantError(t, open(&Dialer{Port: 1}, "", node.Host), "Unable to connect")
	wantError(t, open(&Dialer{}, "yes\n", node.Host), "no password was given")
	err := errors.Join(open(&Dialer{}, nodetest.Password+"\n", node.Host, impostor.Host),
		open(&Dialer{}, "yes\n", dead, dead, node.Host))
	if err != nil || strings.Count(env.Stderr.String(), node.Host+" password: ") != 2 {
		t.Fatalf("%v after %q", err, env.Stderr)
	}

	alternate := func(string) []string { t.Error("a node that answers is tried at another address"); return nil }
	if err := open(&Dialer{Alternate: alternate}, "", node.Host); err != nil {
		t.Fatal(err)
	}

	// Another machine answers at the node's other address, or even at its own.
	node.StopListener()
	wantError(t, open(&Dialer{Password: nodetest.Password}, "", node.Host, impostor.Host), "Unable to connect")
	impostor.StopListener()
	impostor.Host = node.Host
	impostor.StartListener()
	wantError(t, open(&Dialer{Password: nodetest.Password}, "", node.Host), "its certificate has changed")
	if asked := impostor.Asked(); strings.Contains(asked, "authenticated") {
		t.Errorf("the other machine got the password: %s", asked)
	}
}

// TestSession: what goes to a node comes back, and the debug output shows it without passwords.
func TestSession(t *testing.T) {
	t.Parallel()
	node, env := nodetest.New(t).Add("n1", ""), platformtest.NewEnv(t)
	env.Vars["HOME"] = "/root"
	var lies atomic.Bool
	node.Tamper(func(*xmldoc.Element) {}, func(answer *xmldoc.Element) {
		answer.Walk(func(e *xmldoc.Element) {
			if lies.Load() && e.Get("name") == "cluster.conf" {
				e.SetAttr("name", "other")
			}
		})
	})
	c := &Dialer{Env: env.WithStdin("yes\n"), Password: nodetest.Password, Debug: true}
	ctx := t.Context()
	s, err := c.Open(ctx, node.Host)
	if err != nil {
		t.Fatal(err)
	}
	if doc, err := s.Config(); doc != nil || err != nil {
		t.Fatalf("without a cluster.conf: %v, %v", doc, err)
	}
	doc, err := config.Parse("",
		[]byte(`<cluster name="c" config_version="7"><clusternodes><clusternode name="n1" nodeid="1"/>
</clusternodes>
<fencedevices><fencedevice name="d" agent="a" passwd="fence-hush" ipaddr="fence-hush"/></fencedevices></cluster>`))
	if err == nil {
		err = s.SetConfig(doc)
	}
	if err == nil {
		doc, err = s.Config()
	}
	if err != nil || doc.Root.Get("config_version") != "7" {
		t.Fatalf("%v, %v", doc, err)
	}
	debug := env.Stderr.String()
	if !strings.Contains(debug, node.Host+" > ") || !strings.Contains(debug, node.Host+" < ") ||
		strings.Contains(debug, "hush") {
		t.Errorf("the debug output is\n%s", debug)
	}

	// Only a node that says so has no cluster.conf.
	lies.Store(true)
	_, err = s.Config()
	wantError(t, err, "sent no cluster.conf")
	node.Write(config.Path, "<broken")
	_, err = s.Config()
	wantError(t, err, "ricci on "+node.Host)
	s.Close()
	if _, err := s.Config(); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}

	// A connection ends with its context.
	short, stop := context.WithCancel(ctx)
	s, err = c.Open(short, node.Host)
	stop()
	if err != nil {
		t.Fatal(err)
	}
	_ = s.conn.raw.SetDeadline(time.Now().Add(greetLimit))
	// bytes may still come first
	if _, err := io.Copy(io.Discard, s.conn.raw.Conn); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after the end of the context: %v", err)
	}

	// Each reports what has failed, and ends its connections.
	errs := c.Each(ctx, []string{node.Host}, func(own *Session) error { s = own; return os.ErrInvalid })
	if _, err := s.Config(); errs[0] != os.ErrInvalid || !errors.Is(err, net.ErrClosed) {
		t.Errorf("Each returns %v, and then: %v", errs, err)
	}
}

// switchboard connects a Dialer to nodes, and counts the connections that it has not closed.
type switchboard struct{ open atomic.Int32 }

func (b *switchboard) dial(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	b.open.Add(1)
	return countedConn{conn, sync.OnceFunc(func() { b.open.Add(-1) })}, nil
}

type countedConn struct {
	net.Conn
	closed func()
}

func (c countedConn) Close() error { c.closed(); return c.Conn.Close() }

// onOutput is a terminal that calls a function for all that is printed.
type onOutput func()

func (f onOutput) Write(p []byte) (int, error) { f(); return len(p), nil }

// TestDialer_OneNodeAsksAtATime: answers from a pipe go to the right node.
func TestDialer_OneNodeAsksAtATime(t *testing.T) {
	t.Parallel()
	node := nodetest.New(t).Add("n1", "")
	var board switchboard
	env := desk(t).WithStdin("yes\n" + nodetest.Password + "\n")
	d := &Dialer{Env: env, Password: nodetest.Password, dial: board.dial}
	var connections int32
	d.Env.Stderr = onOutput(func() {
		if d.prompting.TryLock() || board.open.Load() != connections {
			t.Fatalf("others may ask as well, or %d connections wait for the answer", board.open.Load())
		}
	})
	leave := func(s *Session) error {
		_, err := s.do(callLimit, &ricci.Request{Function: ricci.Unauthenticate})
		return err
	}
	check(t, d.With(t.Context(), node.Host, leave))
	d.Password, connections = "", 1
	check(t, d.With(t.Context(), node.Host, leave))
}

// TestDialer_NoQuestionNoWait: a node about which nobody is asked does not wait for the questions about others.
func TestDialer_NoQuestionNoWait(t *testing.T) {
	t.Parallel()
	node, env := nodetest.New(t).Add("n1", confOf("c", "1", "n1")), desk(t)
	print, err := identity.NodeFingerprint(host.NewFS(node.Root))
	check(t, err)
	for _, step := range []struct{ print, password, want string }{
		{"other", "", "does not give"},
		{print, nodetest.Password, "is left alone"},
		{print, "", "is left alone"},
	} {
		d := &Dialer{Env: env.Env, Password: step.password, Cluster: "d"}
		d.Fingerprints = Fingerprints{node.Host: {step.print}}
		d.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			return countedConn{conn, sync.OnceFunc(func() {
				if !d.prompting.TryLock() {
					t.Errorf("%+v: it has taken a turn to ask", step)
				}
			})}, err
		}
		_, err := d.Open(t.Context(), node.Host)
		wantError(t, err, step.want)
	}
}

func TestDialer_NodeChangesDuringTheQuestion(t *testing.T) {
	t.Parallel()
	network := nodetest.New(t)
	node, impostor := network.Add("n1", ""), network.Add("n2", "")
	for next, want := range map[string]string{impostor.Host: "has changed", nodetest.Address(): "Unable to connect"} {
		d, host := &Dialer{Env: desk(t).WithStdin("yes\n"), Password: nodetest.Password}, node.Host
		d.Env.Stderr = onOutput(func() { host = next })
		d.dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, strings.Replace(address, "n1", host, 1))
		}
		_, err := d.Open(t.Context(), "n1")
		wantError(t, err, want)
	}
}

// TestSession_StaysWithItsCluster: each request names the cluster, and the node whose file it follows.
func TestSession_StaysWithItsCluster(t *testing.T) {
	t.Parallel()
	network := nodetest.New(t)
	node, blank := network.Add("n1", confOf("c", "1", "n1")), network.Add("n2", "")
	var board switchboard
	d := &Dialer{Env: desk(t).WithStdin("yes\nyes\n"), Password: nodetest.Password, dial: board.dial, Cluster: "d"}
	_, err := d.Open(t.Context(), node.Host)
	wantError(t, err, "is left alone")
	if board.open.Load() != 0 {
		t.Error("the connection stays open")
	}
	other, err := d.Open(t.Context(), blank.Host)
	check(t, err)
	defer other.Close()
	d.Cluster = ""
	s, err := d.Open(t.Context(), node.Host)
	check(t, err)
	defer s.Close()
	for source, want := range map[*Session]error{s: nil, other: ricci.OtherOrigin} {
		d.Follow(t.Context(), source, nil)
		if _, err := s.Config(); !errors.Is(err, want) {
			t.Errorf("with the file of %s: got %v, want %v", source.Host, err, want)
		}
	}
	node.Write(config.Path, confOf("d", "1", "n1"))
	if _, err := s.Config(); !errors.Is(err, ricci.OtherCluster) {
		t.Errorf("after the node has moved to another cluster: %v", err)
	}
}
