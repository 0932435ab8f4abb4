package zvm

import (
	"io"
	"net"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

// TestReach: one address that takes a connection is enough, and it is sent nothing.
func TestReach(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	_, port, _ := net.SplitHostPort(l.Addr().String())
	reach := func(addresses string) error {
		options := "ip=" + addresses + "\nipport=" + port + "\ndisable_ssl=1\nusername=U\npassword=P\nplug=G\n"
		return Driver{}.Reach(t.Context(), platformtest.NewEnv(t).Env, IP, []byte(options))
	}
	if reach("127.0.0.2") == nil {
		t.Error("a closed port counts as reached")
	}
	if err := reach("127.0.0.2,127.0.0.1"); err != nil {
		t.Fatal(err)
	}
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if sent, _ := io.ReadAll(conn); len(sent) > 0 {
		t.Errorf("the server got %q", sent)
	}
}
