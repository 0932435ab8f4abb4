package zvmdriver

import (
	"errors"
	"io"
	"net"
	"slices"
	"testing"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestReach: the addresses that take no connection are told apart, and the others are sent nothing.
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
		return Driver{}.Reach(t.Context(), platformtest.NewEnv(t).Env, zvm.IP, []byte(options))
	}
	if reach("127.0.0.2") == nil {
		t.Error("a closed port counts as reached")
	}
	down, _ := errors.AsType[guestwatch.SomeDownError](reach("127.0.0.2,127.0.0.1"))
	if !slices.Equal(down, []int{0}) {
		t.Fatalf("the servers %v are down, want the first", []int(down))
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

func TestSendsInClear(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		agent, options, defaults string
		want                     bool
	}{
		{zvm.IP, "ip=vm", "", false},
		{zvm.IP, "ip=vm\ndisable_ssl=1", "", true},
		{zvm.IP, "ip=vm\nssl=0", "", true},
		{zvm.IP, "ip=vm", "disable_ssl=1", true},
		{zvm.IP, "ip=unix:/s\ndisable_ssl=1", "", false},
		{zvm.IUCV, "", "disable_ssl=1", false},
	} {
		env := platformtest.NewEnv(t).Env
		err := errors.Join(env.FS.MkdirAll("/etc/haobox", 0o755),
			env.FS.WriteFile(zvm.DefaultsFile, []byte(tc.defaults), 0o600))
		if err != nil {
			t.Fatal(err)
		}
		if got := (Driver{}).SendsInClear(env, "/usr/sbin/"+tc.agent, []byte(tc.options)); got != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

// The agent does not import the model of cluster.conf, so both spell these names.
func TestNamesAgreeWithConfig(t *testing.T) {
	t.Parallel()
	got := []string{zvm.IP, zvm.IUCV, agentproto.PinnedOption.Name}
	if want := []string{config.AgentZVMIP, config.AgentZVMIUCV, config.PinnedOption}; !slices.Equal(got, want) {
		t.Errorf("the agent has %q, and config %q", got, want)
	}
}
