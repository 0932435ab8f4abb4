package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/transport"
)

// asked is closed when the first question is printed.
type asked chan struct{}

func (a asked) Write(p []byte) (int, error) { close(a); return len(p), nil }

// TestDialer_Asks: other nodes can be reached while a person types a password.
func TestDialer_Asks(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Vars["HOME"] = "/root"
	stdin, person := io.Pipe()
	question := make(asked)
	env.Env.Stdin, env.Env.Stderr = stdin, question
	c := &Dialer{Env: env.Env}
	password := make(chan string)
	go func() {
		text, _ := c.password(t.Context(), "n1")
		password <- text
	}()
	select {
	case <-question:
	case got := <-password:
		t.Fatalf("the password is %q without a question", got)
	}
	if err := c.checkKnownHost("n2:11111", "B", true); err != nil { // waits forever if it waits for the person
		t.Error(err)
	}
	if _, err := io.WriteString(person, "secret\n"); err != nil {
		t.Fatal(err)
	}
	if got := <-password; got != "secret" {
		t.Errorf("the password is %q", got)
	}
}

// TestDialer_Known: each address keeps the certificate of its first contact, as in ccs(8).
// If that cannot be checked, the node is refused.
func TestDialer_Known(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	for _, tc := range []struct {
		home, address, certificate string
		accepted                   bool
	}{
		{"/root", "n1:11111", "A", true},
		{"/root", "n2:11111", "B", true},
		{"/root", "n1:11111", "A", true},
		{"/root", "n1:11111", "B", false},
		{"/root", "n2:11111", "A", false},
		{"/root", "n2:11111", "A", false}, // a refusal is not a first contact
		{"", "n1:11111", "B", false},
		{"/root/.ccs/known_hosts", "n1:11111", "B", false}, // no folder can be made there
	} {
		env.Vars["HOME"] = tc.home
		err := (&Dialer{Env: env.Env}).checkKnownHost(tc.address, tc.certificate, true)
		if (err == nil) != tc.accepted {
			t.Errorf("%+v: %v", tc, err)
		}
	}
}

// TestDialer_KnownAfterEdit: people edit known_hosts by hand. That must not make a known node a new one.
func TestDialer_KnownAfterEdit(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Vars["HOME"] = "/root"
	const file = "/root/.ccs/known_hosts"
	c, cert := &Dialer{Env: env.Env}, "A"
	if err := errors.Join(env.FS.MkdirAll("/root/.ccs", 0o700),
		env.FS.WriteFile(file, []byte("\nn1:11111 0123"), 0o600),
		c.checkKnownHost("n2:11111", cert, true)); err != nil {
		t.Fatal(err)
	}
	if c.checkKnownHost("n1:11111", cert, true) == nil {
		t.Error("a last line without a line feed is lost")
	}
	if err := errors.Join(env.FS.Remove(file), os.Symlink("known_hosts", env.FS.Path(file))); err != nil {
		t.Fatal(err)
	}
	if c.checkKnownHost("n1:11111", cert, true) == nil {
		t.Error("a file that cannot be read counts as empty")
	}
}

// TestDialer_Limits: a node that falls silent has the time of that step. Then the client gives up and hangs up.
func TestDialer_Limits(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name     string
		greeting *ricci.Hello
		limit    time.Duration
	}{
		{"greeting", nil, 10 * time.Second}, // ccs(8)
		{"password", &ricci.Hello{}, authLimit},
		{"request", &ricci.Hello{Authenticated: true}, callLimit},
	} {
		t.Run(tc.name, func(t *testing.T) {
			env := platformtest.NewEnv(t)
			env.Vars["HOME"] = "/root"
			config, _, err := transport.ServerTLS{Names: []string{"n1"}}.Config(transport.Endpoint{})
			if err != nil {
				t.Fatal(err)
			}
			config.SessionTicketsDisabled = true // a pipe has no buffer for them
			synctest.Test(t, func(t *testing.T) {
				near, far := net.Pipe()
				c := &Dialer{Env: env.Env, Password: "secret"}
				c.Fingerprints = Fingerprints{"": {trust.ID(config.Certificates[0].Certificate[0])}}
				c.dial = func(context.Context, string, string) (net.Conn, error) { return near, nil }
				start, ended := time.Now(), make(chan error, 1)
				request := func(s *Session) error { _, err := s.Config(); return err }
				go func() { ended <- c.Each(t.Context(), []string{"n1"}, request)[0] }()
				node := tls.Server(far, config)
				defer node.Close()
				_ = node.SetDeadline(start.Add(2 * tc.limit))
				if tc.greeting != nil {
					if err := ricci.NewConn(node).Send(tc.greeting.Element()); err != nil {
						t.Fatal(err)
					}
				}
				if _, err := io.Copy(io.Discard, node); err != nil {
					t.Fatalf("the client does not hang up: %v", err)
				}
				if err := <-ended; !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(start) != tc.limit {
					t.Errorf("after %v: %v", time.Since(start), err)
				}
			})
		})
	}
}
