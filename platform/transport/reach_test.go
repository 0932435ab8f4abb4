package transport_test

import (
	"errors"
	"net"
	"testing"

	"github.com/haobox/haobox/platform/transport"
)

// TestReach changes the environment, so it is not parallel.
func TestReach(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	tcp := "tcp:" + l.Addr().String()
	for _, c := range []struct {
		reach, endpoint string
		refused         bool
	}{
		{"", tcp, false}, {"127.0.0.0/8", tcp, false}, {"192.0.2.0/24", tcp, true}, {"junk", tcp, true},
		{"0.0.0.0/0", "iucv:VSMREQIU:DMSRSRQU", true}, {"0.0.0.0/0", "vsock:2:44444", true},
	} {
		t.Setenv(transport.ReachVariable, c.reach)
		d, err := transport.NewDialer(c.endpoint, transport.Defaults{}, transport.ClientTLS{})
		if err != nil {
			t.Fatal(err)
		}
		conn, err := d.Dial(t.Context())
		if err == nil {
			conn.Close()
		}
		if errors.Is(err, transport.ErrOutOfReach) != c.refused {
			t.Errorf("%s within %q: %v", c.endpoint, c.reach, err)
		}
	}
}
