package zvm

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/agentproto"
)

// TestEndpoint: the forms of an address in fence_zvmip(8), and which options turn TLS off.
func TestEndpoint(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ agent, addr, options, want, err string }{
		{IP, "vm", "ssl=0 ssl_secure=1", "tls:vm:44444", ""},
		{IP, "vm", "ssl=0 ssl_insecure=1", "tls:vm:44444", ""},
		{IP, "vm", "ssl=0 inet4_only=1", "tcp4:vm:44444", ""},
		{IP, "10.0.0.1:65535", "", "tls:10.0.0.1:65535", ""},
		{IP, "[::1]", "", "tls:[::1]:44444", ""},
		{IP, "vsock:2:1", "", "vsock:2:1", ""},
		{IP, "unix:/run/s", "", "unix:/run/s", ""},
		{IP, "vm:65536", "", "", "not a TCP port"},
		{IP, "vm:http", "", "", "not a TCP port"},
		{IP, ":1", "", "", "not a host name"},
		{IP, "a b", "", "", "not a host name"},
		{IP, "[::1", "", "", "not a host name"},
		{IP, "vm]", "", "", "not a host name"},
		{IP, "vm", "ssl_fingerprint=ab", "", "not a SHA-256 fingerprint"},
		{IUCV, "vsmreqiu", "", "iucv:VSMREQIU", ""},
		{IUCV, "vm.example.org", "", "", "not a z/VM user id"},
	} {
		v, err := agentproto.FromText(Options(IP), []byte(strings.ReplaceAll(tc.options, " ", "\n")))
		if err != nil {
			t.Fatal(err)
		}
		e, err := endpoint(tc.agent, tc.addr, v)
		if e.Text != tc.want || err != nil && !strings.Contains(err.Error(), tc.err) {
			t.Errorf("%+v: %q, %v", tc, e.Text, err)
		}
	}
}
