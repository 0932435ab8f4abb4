//go:build linux

package daemon

import (
	"context"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/platformtest"
)

// fuzzSocket sends anything to a control socket, which then must still answer at path.
func fuzzSocket(f *testing.F, daemon api.Daemon, start func(*testing.T, *platformtest.Env), path, seed string) {
	f.Add([]byte(seed))
	f.Add([]byte("GET /v1/../%zz HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\nffffffffffffffff\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		env := newEnv(t, 1, "")
		start(t, env)
		socket := env.FS.Path(daemon.Socket())
		platformtest.Private(t, socket)
		platformtest.Feed(t, platformtest.Dial(t, "unix", socket), data)
		answer := platformtest.Feed(t, platformtest.Dial(t, "unix", socket), []byte("GET "+path+" HTTP/1.0\r\n\r\n"))
		if !strings.HasPrefix(string(answer), "HTTP/1.0 200") {
			t.Errorf("afterwards it answers %q", answer)
		}
	})
}

// FuzzControlSocket is about what the control sockets of all daemons share.
func FuzzControlSocket(f *testing.F) {
	fuzzSocket(f, "fenced", func(t *testing.T, env *platformtest.Env) {
		signals, ended := launch(t, env, Config{}, func(context.Context, *Daemon) error { return nil })
		t.Cleanup(func() { signals <- syscall.SIGTERM; <-ended })
	}, "/v1/dump", "POST /v1/log HTTP/1.0\r\nContent-Length: 12\r\n\r\n"+`{"text":"x"}`)
}
