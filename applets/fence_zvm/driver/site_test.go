package zvmdriver

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/fenced/hypervisor/driver"
	"github.com/haobox/haobox/platform/platformtest"
)

// Only a server that has answered without TLS makes init advise sending the password in clear.
func TestReachSystem_AdvisesPlainTCPOnlyWithEvidence(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		// serve runs after the client has begun its handshake. expire ends the client's time.
		serve   func(c net.Conn, expire func())
		want    string
		advised bool
	}{
		{"is slow", func(_ net.Conn, expire func()) { expire() }, "did not finish in time", false},
		{"hangs up", func(c net.Conn, _ func()) { c.Close() }, "closed the connection", false},
		{"answers in clear", func(c net.Conn, _ func()) { c.Write(make([]byte, 20)) }, "does not speak TLS", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			ctx, expire := context.WithCancel(t.Context())
			defer expire()
			go func() {
				c, err := l.Accept()
				if err != nil {
					return
				}
				defer c.Close()
				io.CopyN(io.Discard, c, 1)
				tc.serve(c, expire)
				io.Copy(io.Discard, c)
			}()
			_, err = reachSystem(ctx, platformtest.NewEnv(t).Env, driver.Request{}, l.Addr().String())
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Fatalf("error %v, want %q", err, tc.want)
			}
			advised := strings.Contains(err.Error(), "--no-tls") || strings.Contains(err.Error(), "disable_ssl")
			if advised != tc.advised {
				t.Errorf("advises plain TCP: %v, want %v: %v", advised, tc.advised, err)
			}
		})
	}
}
