//go:build linux

package sysaccount

import (
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/luci"
	"github.com/haobox/haobox/internal/util/shadow"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// withPAM returns a machine that takes each password that begins with "right", and an empty one.
func withPAM(t *testing.T) *platformtest.Env {
	env := platformtest.NewEnv(t)
	env.Env.Clock = platform.SystemClock{}
	env.Runner.Programs = map[string]platformtest.Program{"unix_chkpwd": {
		Do: func(_ context.Context, cmd platform.Cmd) (res platform.Result, err error) {
			in, err := io.ReadAll(cmd.Stdin)
			switch user := cmd.Args[1]; {
			case user == "slow":
				res = platform.Result{ExitCode: -1, TimedOut: true}
			case user == "broken":
				err = io.ErrUnexpectedEOF
			case len(in) > 1 && !strings.HasPrefix(string(in), "right"),
				user == "expired" && cmd.Args[2] == "chkexpiry":
				res.ExitCode = 7
			}
			return res, err
		}}}
	return env
}

// TestPassword asks "luci --check-password" on its socket, as luci does without privileges.
func TestPassword(t *testing.T) {
	t.Parallel()
	env := withPAM(t)
	env.Env.FS = host.NewFS(platformtest.ShortDir(t))
	env.Runner.Programs["getent"] = platformtest.Program{Stdout: "expired:x:1:\n"}
	env.Runner.Programs["id"] = platformtest.Program{Stdout: "web\x00"}
	s := System{env.Env}
	a, err := s.ask(question{aboutPassword, "ann", "right"})
	if a.Open || !strings.Contains(fmt.Sprint(err), "start haobox-luci-password.socket") {
		t.Errorf("without the socket: %v, %v", a, err)
	}
	if err := env.FS.MkdirAll("/run", 0o755); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", env.FS.Path(passwordSocket))
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	go func() { // as systemd does
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			unit := env.Env
			unit.Stdin, unit.Stdout = conn, conn
			_ = AnswerQuestion(t.Context(), unit) // The client sees the failure.
			conn.Close()
		}
	}()
	longest := "right" + strings.Repeat("<", shadow.MaxPassword-len("right"))
	for pair, want := range map[[2]string]struct{ right, unknown bool }{
		{"ann", "right"}:                     {right: true},
		{"ann", longest}:                     {right: true},
		{"ann", "wrong"}:                     {},
		{"ann", ""}:                          {},
		{"", "right"}:                        {},
		{"ann\x00x", "right"}:                {},
		{"ann", "right\x00x"}:                {},
		{"ann", longest + "x"}:               {},
		{"ann", strings.Repeat(longest, 10)}: {},
		{"expired", "right"}:                 {},
		{"slow", "right"}:                    {unknown: true},
		{"broken", "right"}:                  {unknown: true},
	} {
		q := question{aboutPassword, pair[0], pair[1]}
		open := func(a luci.Account, err error) (bool, error) { return a.Open, err }
		for way, try := range map[string]func() (bool, error){
			"on the socket": func() (bool, error) { return open(s.ask(q)) },
			"as root":       func() (bool, error) { return open(s.check(t.Context(), q)) },
			"as this user":  func() (bool, error) { return s.Password(t.Context(), q.User, q.Password) },
		} {
			right, err := try()
			if right != want.right || (err != nil) != want.unknown {
				t.Errorf("%.20q %s: got %t, %v; want %+v", q, way, right, err, want)
			}
		}
	}
	for _, rules := range []bool{false, true} {
		if a, err := s.Account(t.Context(), "expired", rules); a.Open == rules || err != nil {
			t.Errorf("an expired account with rules=%t: %v, %v", rules, a, err)
		}
	}
	err = AnswerQuestion(t.Context(), env.WithStdin(`{"User":`))
	if err == nil || env.Stdout.String() != "" {
		t.Errorf("half a question: %v, and the answer %q", err, env.Stdout)
	}
}

// saslauthd gives each service of PAM its answer. Without one, it hangs up.
func saslauthd(answers map[string]string) platformtest.Program {
	return platformtest.Program{Do: func(ctx context.Context, cmd platform.Cmd) (res platform.Result, err error) {
		l, err := net.Listen("unix", cmd.Args[4]+"/mux")
		if err != nil {
			return res, err
		}
		defer l.Close()
		conn, err := l.Accept()
		if err != nil {
			return res, err
		}
		request := make([]byte, 8<<10)
		n, err := conn.Read(request)
		for service, answer := range answers {
			if strings.HasSuffix(string(request[:n]), service+"\x00\x00") {
				_, err = io.WriteString(conn, "\x00\x02"+answer)
			}
		}
		conn.Close()
		<-ctx.Done()
		return res, err
	}}
}

// TestPassword_ByPAM: both services must agree, and /etc/shadow, where the account has expired, has no say.
func TestPassword_ByPAM(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		answers map[string]string
		right   bool
		// failure is the beginning of the error, or "" for none.
		failure string
	}{
		{map[string]string{pamService: "OK"}, true, ""},
		{map[string]string{pamService: "OK", pamAccountService: "OK"}, true, ""},
		{map[string]string{pamService: "NO", pamAccountService: "OK"}, false, ""},
		{map[string]string{pamService: "OK", pamAccountService: "NO"}, false, "PAM lets expired use"},
		{map[string]string{pamService: "OK", pamAccountService: ""}, false, "saslauthd has ended"},
	} {
		env := withPAM(t)
		env.Runner.Programs["saslauthd"] = saslauthd(tc.answers)
		for service := range tc.answers {
			if err := env.FS.MkdirAll(pamDir+service, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		right, err := System{env.Env}.checkPassword(t.Context(), "expired", "right")
		if right != tc.right || (err != nil) != (tc.failure != "") {
			t.Errorf("%v: got %t, %v; want %t, %q", tc.answers, right, err, tc.right, tc.failure)
		} else if err != nil && !strings.HasPrefix(err.Error(), tc.failure) {
			t.Errorf("%v: got the error %q, want %q", tc.answers, err, tc.failure)
		}
	}
}

// TestQuestion_Valid: only a question about a password has one, and PAM could not take a text with a null byte.
func TestQuestion_Valid(t *testing.T) {
	t.Parallel()
	for _, q := range []question{
		{User: "ann", About: aboutPassword},
		{User: "ann", About: aboutPassword, Password: "\x00"},
	} {
		if q.valid() {
			t.Errorf("%#v is valid", q)
		}
	}
}
