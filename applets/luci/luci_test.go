//go:build linux

package luci

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestHostCertificate(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	serial := func() string {
		pair, err := hostCertificate(env.Env, "/host.pem", "console.example")
		if err == nil {
			err = pair.Leaf.VerifyHostname("console.example")
		}
		if err != nil {
			t.Fatal(err)
		}
		return pair.Leaf.SerialNumber.String()
	}
	first := serial()
	if env.Clock.Advance(certificateLife / 2); serial() != first {
		t.Error("a young certificate was replaced")
	}
	env.Clock.Advance(certificateLife / 4)
	second := serial()
	if second == first {
		t.Error("an old certificate was not renewed")
	}
	text, _ := env.FS.ReadFile("/host.pem")
	if err := env.FS.WriteFile("/host.pem", text[len(selfMade):], 0o600); err != nil {
		t.Fatal(err)
	}
	if env.Clock.Advance(certificateLife); serial() != second {
		t.Error("the administrator's certificate was replaced")
	}
}

func TestCheckPassword(t *testing.T) {
	t.Parallel()
	helper := func(_ context.Context, cmd platform.Cmd) (res platform.Result, err error) {
		in, err := io.ReadAll(cmd.Stdin)
		if !strings.HasPrefix(string(in), "right\x00") || cmd.Args[1] == "expired" && cmd.Args[2] == "chkexpiry" {
			res.ExitCode = 7
		}
		return res, err
	}
	for question, want := range map[string]string{
		`{"User":"ann","Password":"right"}`:        "true\n",
		`{"User":"ann","Password":"wrong"}`:        "false\n",
		`{"User":"ann","Password":"right\u0000x"}`: "false\n",
		`{"User":"expired","Password":"right"}`:    "false\n",
		`{"User":`:                                 "",
	} {
		env := platformtest.NewEnv(t)
		env.Runner.Programs = map[string]platformtest.Program{"unix_chkpwd": {Do: helper}}
		err := run(t.Context(), env.WithStdin(question), []string{"luci", "--check-password"})
		if got := env.Stdout.String(); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", question, got, err, want)
		}
	}
}
