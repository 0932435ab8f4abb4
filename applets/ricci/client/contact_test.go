//go:build linux

package client

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// desk is a machine of root with these files, as names and texts in turn.
func desk(t *testing.T, files ...string) *platformtest.Env {
	env := platformtest.NewEnv(t)
	env.Vars["HOME"] = "/root"
	check(t, errors.Join(env.FS.MkdirAll("/root/.ccs", 0o700), env.FS.MkdirAll("/etc/corosync", 0o755)))
	for i := 0; i < len(files); i += 2 {
		check(t, env.FS.WriteFile(files[i], []byte(files[i+1]), 0o600))
	}
	return env
}

var testKey = strings.Repeat("k", 256)

// TestFirstContact_Stranger: who listens at ricci's port and claims everything gets no password and no request.
func TestFirstContact_Stranger(t *testing.T) {
	t.Parallel()
	config, _, err := transport.ServerTLS{}.Config(transport.Endpoint{})
	check(t, err)
	config.SessionTicketsDisabled = true // a pipe has no buffer for them
	print, other := trust.ID(config.Certificates[0].Certificate[0]), strings.Repeat("0", 64)
	for _, tc := range []struct {
		name, typed string
		given       Fingerprints
		files       []string
		accepted    bool
	}{
		{name: "no answer"},
		{name: "no", typed: "no\n"},
		{name: "a script's password", typed: "hush\n"},
		{name: "another fingerprint is typed", typed: other + "\n"},
		{name: "another fingerprint is given", typed: "yes\n", given: Fingerprints{"": {other}}},
		{name: "it is given for another host", typed: "yes\n", given: Fingerprints{"n2": {print}}},
		{name: "a line that nobody has checked",
			files: []string{"/root/.ccs/known_hosts", "n1:11111 " + print + "\n"}},
		{name: "it lacks the key of the client", files: []string{corosyncconf.KeyPath, testKey}},
		{name: "yes", typed: "yes\n", accepted: true},
		{name: "its fingerprint is typed", typed: strings.ToUpper(print) + "\n", accepted: true},
		{name: "its fingerprint is given", given: Fingerprints{"n1": {print}}, accepted: true},
	} {
		for _, claim := range []bool{false, true} {
			var heard platformtest.Buffer
			c := &Dialer{Env: desk(t, tc.files...).WithStdin(tc.typed), Password: "hush", Fingerprints: tc.given}
			c.Cluster = "c"
			c.dial = func(context.Context, string, string) (net.Conn, error) {
				near, far := net.Pipe()
				go func() { // ends with the connection
					defer far.Close()
					conn := ricci.NewConn(tls.Server(far, config))
					for a := (ricci.Answer{Hello: ricci.Hello{Authenticated: claim}}); conn.Send(a.Element()) == nil; {
						e, err := conn.Receive(sizelimit.RicciMessage)
						if err != nil {
							return
						}
						_, _ = io.WriteString(&heard, e.Get("function"))
					}
				}()
				return near, nil
			}
			err := c.Each(t.Context(), []string{"n1"}, func(s *Session) error { _, err := s.Config(); return err })[0]
			if got := heard.String(); (got != "") != tc.accepted {
				t.Errorf("%s, authenticated=%t: the stranger has heard %q; the client says %v",
					tc.name, claim, got, err)
			}
		}
	}
}
