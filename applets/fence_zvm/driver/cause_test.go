//go:build linux

package zvmdriver

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/applets/fenced/fenceexec"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// agentRunner runs the agent of a bench in place of any program.
type agentRunner struct {
	platform.Runner
	*bench
}

func (r agentRunner) Run(ctx context.Context, c platform.Cmd) (platform.Result, error) {
	env := r.env.Env
	env.Runner = hangingRunner{}
	env.Stdin, env.Stdout, env.Stderr = c.Stdin, c.Stdout, c.Stderr
	env.Getenv = func(name string) string {
		if i := slices.IndexFunc(c.Env, func(v string) bool { return strings.HasPrefix(v, name+"=") }); i >= 0 {
			return c.Env[i][len(name)+1:]
		}
		return ""
	}
	r.agent.AwaitPermit = func(context.Context, platform.Env, bool) *agentproto.FaultError { return nil }
	return platform.Result{ExitCode: r.agent.Run(ctx, env, nil)}, nil
}

// hangingRunner lets each program reach its limit.
type hangingRunner struct{ platform.Runner }

func (hangingRunner) Run(context.Context, platform.Cmd) (platform.Result, error) {
	return platform.Result{TimedOut: true}, nil
}

// TestCauses follows a failure from z/VM through the agent to what fenced decides by.
func TestCauses(t *testing.T) {
	t.Parallel()
	const (
		proof   = "action=status\nverify_plug=device\n"
		noQuery = "function=SSI_Query,do=code,rc=100,rs=16"
		decides = fence.Lasting | fence.CauseTooSlow | fence.CauseOneAddress | fence.CauseConnectionRefused |
			fence.CauseOnDeferred
		// The status page reads these from the text of a proof.
		shown = fence.PasswordRefused | fence.CauseUntrusted | fence.CauseExpired | fence.CauseConnectionRefused
	)
	for _, tc := range []struct {
		name, options, fault string
		dial                 error
		want                 fence.Cause
	}{
		{name: "all is well", options: proof},
		{name: "a dropped handshake, with the advice on all_systems", options: proof, dial: transport.ErrNoHandshake},
		{name: "a dropped SSI_Query, with that advice too", options: proof, fault: "function=SSI_Query,do=drop"},
		{name: "SSI_Query is forbidden", options: proof, fault: noQuery, want: fence.CauseSystemsUndeclared},
		{name: "a wrong password", options: proof + "passwd=WRONG", want: fence.CauseBadPassword},
		{name: "the same in quiet", options: proof + "passwd=WRONG\nquiet=1", want: fence.CauseBadPassword},
		{name: "an unknown authority", options: proof, dial: transport.ErrUntrusted, want: fence.CauseUntrusted},
		{name: "one of two addresses is closed", options: proof + "all_systems=1\nip=ZVM1,ZVM2",
			want: fence.CauseOneAddress | fence.CauseConnectionRefused},
		{name: "an old certificate", options: proof, dial: transport.ErrExpired, want: fence.CauseExpired},
		{name: "a slow name service", options: proof, dial: transport.ErrLookupLimit, want: fence.CauseTooSlow},
		{name: "a slow z/VM", options: proof, fault: "do=stall-id,delay=1m", want: fence.CauseTooSlow},
		{name: "SMAPI is down", options: proof, fault: "do=refuse", want: fence.CauseConnectionRefused},
		{name: "a password script that hangs", options: proof + "password_script=hang", want: fence.CauseTooSlow},
		{name: "a logon that has to wait", options: "defer_on=1\nopen_off=30", want: fence.CauseOnDeferred},
		{name: "a misspelt guest", options: "action=off\nplug=TYPO", want: fence.CauseNoGuest},
		{name: "no right to log off", options: "action=off", fault: "function=Image_Deactivate,do=code,rc=100,rs=16",
			want: fence.CausePrivileges | fence.CauseNotInAuthList},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBench(t, zvmtest.Config("CNODE1"))
				if tc.fault != "" {
					b.sim.Fault(t, tc.fault)
				}
				if tc.dial != nil {
					broken := smapi.DialFunc(func(context.Context) (smapi.Conn, error) { return nil, tc.dial })
					b.agent.Dial = func(zvm.Endpoint) (smapi.Dialer, error) { return broken, nil }
				}
				var log strings.Builder
				r := fenceexec.Runner{Env: b.env.Env}
				r.Debugf = func(format string, args ...any) { fmt.Fprintf(&log, format, args...) }
				r.Env.Runner = agentRunner{bench: b}
				start := method.Start{Agent: zvm.IP, Stdin: []byte(manualStdin + tc.options + "\n"), Limit: time.Hour}
				ended := r.Run(t.Context(), start)
				if got := ended.Cause & decides; got != tc.want {
					t.Errorf("the cause is %#x, want %#x: %s", got, tc.want, ended.Detail)
				}
				if ended.Detail != "" && fence.Guess(ended.Detail)&shown != tc.want&shown {
					t.Errorf("the text suggests %#x: %s", fence.Guess(ended.Detail), ended.Detail)
				}
				if strings.Contains(log.String(), agentproto.CauseVariable) {
					t.Errorf("the log shows the code: %s", &log)
				}
			})
		})
	}
}
