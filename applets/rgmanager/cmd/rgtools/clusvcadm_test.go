//go:build linux

package rgtools

import (
	"errors"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestReport has the answers that take rare states of a cluster, or a later release.
func TestReport(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		code api.Result
		out  string
		exit int
	}{{0, "Success\n", 0}, {-1, "Failure\n", 255}, {-19, "Warning; see system logs\n", 237}, {-99, "Unknown\n", 157}} {
		env := platformtest.NewEnv(t)
		cmd := &clusvcadmCmd{env: env.Env, out: env.Stdout, verb: verb{action: "convalesce"}}
		exit := exit.Status(cmd.report(&api.Status{}, api.Request{}, api.Answer{Code: tc.code}), env.Stderr)
		if exit != tc.exit || env.Stdout.String() != tc.out || env.Stderr.String() != "" {
			t.Errorf("code %d: exit status %d, %q, %q; want %d, %q",
				tc.code, exit, env.Stdout, env.Stderr, tc.exit, tc.out)
		}
	}
}

func TestNoDaemon(t *testing.T) {
	t.Parallel()
	for args, out := range map[string]string{
		"-e web": "Local machine trying to enable service:web...Could not connect to resource group manager\n",
		"-l":     "Lock operation failed\n", "-u": "Unlock operation failed\n", "-S": "Query operation failed\n",
	} {
		env := platformtest.NewEnv(t)
		err := RunClusvcadm(t.Context(), env.Env, append([]string{"clusvcadm"}, strings.Fields(args)...))
		var status *exit.Error
		if !errors.As(err, &status) || status.Code != 1 || env.Stdout.String() != out {
			t.Errorf("clusvcadm %s: %v, %q", args, err, env.Stdout)
		}
	}
}

func TestReport_PointsToStatus(t *testing.T) {
	t.Parallel()
	for code, want := range map[api.Result]bool{
		api.ResultNoQuorum: true, api.ResultFencePending: true, api.ResultAgain: true, api.ResultFrozen: false,
	} {
		env := platformtest.NewEnv(t)
		cmd := clusvcadmCmd{env: env.Env, out: env.Stdout}
		err := cmd.report(new(api.Status), api.Request{}, api.Answer{Code: code})
		if err == nil || strings.Contains(env.Stderr.String(), "haobox status") != want {
			t.Errorf("%v: %v, and on standard error %q", code, err, env.Stderr.String())
		}
	}
}

func TestWaitOf(t *testing.T) {
	t.Parallel()
	page := &statuspage.Page{Services: []statuspage.ServiceRow{
		{Name: "busy", Waits: "waiting for its agents"},
		{Name: "stuck", Waits: "waiting for n2", Remedy: "start it"},
	}}
	for service, want := range map[string]string{"busy": "", "stuck": "stuck: waiting for n2; start it"} {
		if got := waitOf(page, "service:"+service); got != want {
			t.Errorf("%s: got %q, want %q", service, got, want)
		}
	}
}
