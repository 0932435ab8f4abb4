//go:build linux

package fenceexec

import (
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing/method"
)

const printLimits = `cat <<END
<resource-agent><parameters>
<parameter name="login_timeout"><content type="second" default="5"/></parameter>
<parameter name="shell_timeout"><content type="second" default="3"/></parameter>
</parameters></resource-agent>
END`

// TestRun_LongerLimits: a third-party agent gets multiples of the limits that it declares.
func TestRun_LongerLimits(t *testing.T) {
	t.Parallel()
	a := newRecordingAgent(t, printLimits)
	Switches(t.Context(), a.Env, a.file, time.Minute)
	a.Run(t.Context(), method.Start{Agent: a.file, Stdin: []byte("shell_timeout=7\n"), LimitFactor: 4})
	read, _ := os.ReadFile(a.file + ".in")
	got := strings.Join(strings.Fields(string(read)), " ")
	if got != "shell_timeout=7 login_timeout=20 shell_timeout=28" {
		t.Errorf("the agent read %q", got)
	}
}

// TestVerdict: a device that is not reached has refused nothing.
func TestVerdict(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	_, port, _ := net.SplitHostPort(l.Addr().String())
	a := newRecordingAgent(t, printLimits)
	const unclear = "Unable to connect/login to fencing device"
	for _, tc := range []struct {
		agent, options, detail string
		want                   api.LoginVerdict
	}{
		{a.file, "ip=127.0.0.1,ipport=" + port, unclear, api.VerdictRefused},
		{a.file, "ip=127.0.0.2,ipport=" + port, unclear, api.VerdictUnknown},
		{a.file, "ip=127.0.0.2,ipport=623", unclear, api.VerdictRefused}, // IPMI does not use TCP.
		{a.file, "ip=127.0.0.2", unclear, api.VerdictRefused},            // Nobody knows its port.
		{a.file, "port=1", unclear, api.VerdictRefused},
		{a.file, "port=1", "ssh: connect to host pdu port 22: No route to host", api.VerdictUnknown},
		{"fence_zvmip", "port=1", unclear, api.VerdictUnknown},
		{"fence_zvmip", "port=1", "returned 120/0 (BAD_USER_PW)", api.VerdictRefused},
		{"fence_ibmz", "port=1", "HMC h: the logon was refused for user u", api.VerdictRefused},
	} {
		s := method.Start{Agent: tc.agent, Stdin: []byte(strings.ReplaceAll(tc.options+",passwd=x,", ",", "\n"))}
		if got := a.verdictOf(t.Context(), s, method.Ended{Exit: 1, Detail: tc.detail}); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
}
