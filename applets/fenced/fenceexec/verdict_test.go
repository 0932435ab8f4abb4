//go:build linux

package fenceexec

import (
	"context"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/fence"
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
		if got := a.verdictOf(t.Context(), s, method.Ended{Exit: 1, Cause: fence.Guess(tc.detail)}); got != tc.want {
			t.Errorf("%+v: got %d", tc, got)
		}
	}
}

// TestVerdict_Fencing: only a failed login at a device that is there counts against a fencing.
func TestVerdict_Fencing(t *testing.T) {
	t.Parallel()
	a := newRecordingAgent(t, printLimits)
	a.Urgent = &Urgent{}
	s := method.Start{Agent: a.file, Stdin: []byte("ip=127.0.0.2\npasswd=x\n"), Urge: api.UrgeFence}
	for detail, want := range map[string]api.LoginVerdict{
		"Unable to connect/login to fencing device":    api.VerdictRefused,
		"Permission denied (publickey,password)":       api.VerdictRefused,
		"Failed: Unable to obtain correct plug status": api.VerdictUnknown,
		"": api.VerdictUnknown,
	} {
		if got := a.verdictOf(t.Context(), s, method.Ended{Exit: 1, Cause: fence.Guess(detail)}); got != want {
			t.Errorf("%q: got %d, want %d", detail, got, want)
		}
	}
	if l := a.Urgent.identify(t.Context(), a.Runner, s); l.Servers != api.GuessedServers {
		t.Errorf("the budget is asked for %+v", l)
	}
}

// TestPresence: a device that has answered at a guessed port is away when it is silent there.
func TestPresence(t *testing.T) {
	t.Parallel()
	a := newRecordingAgent(t, printLimits)
	a.learnPresence(t.Context(), method.Start{Agent: a.file, Stdin: []byte("ip=127.0.0.3\nipport=623\npasswd=x\n")})
	if answers, _ := answering.Load("127.0.0.3:" + guessedPort); answers != true {
		t.Errorf("a device that resets the connection answers: %v", answers)
	}
	for _, tc := range []struct {
		err                       error
		sure, silenceCounts, away bool
	}{
		{nil, true, true, false},
		{syscall.ECONNREFUSED, true, false, true},
		{syscall.ECONNREFUSED, false, true, false},
		{context.DeadlineExceeded, true, false, true},
		{context.DeadlineExceeded, false, true, true},
		{context.DeadlineExceeded, false, false, false},
		{syscall.EHOSTUNREACH, false, false, true},
		{&net.DNSError{IsNotFound: true}, true, true, false},
	} {
		if got := presenceOf(tc.err, false).isAway(tc.sure, tc.silenceCounts); got != tc.away {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}
