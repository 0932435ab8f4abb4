package peer

import (
	"net"
	"testing"
)

// Either each call comes from a privileged port, or none does because the test is not root.
func TestDialAsRoot_DoesNotRunOutOfPorts(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	privileged := map[bool]int{}
	for range 2 * (FirstUserPort - lowestPort) {
		near, err := DialAsRoot(t.Context(), net.Dialer{}, l.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		far, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		privileged[far.RemoteAddr().(*net.TCPAddr).Port < FirstUserPort]++
		near.Close()
		far.Close()
	}
	if len(privileged) != 1 {
		t.Errorf("only some calls have a privileged port: %v", privileged)
	}
}
