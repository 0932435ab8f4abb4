package agents

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// TestScript_LastLine: the reason of a failure has what the script said last. None of these has a "#!".
func TestScript_LastLine(t *testing.T) {
	t.Parallel()
	const failed = "script:x: start of /app failed (returned 3)"
	for _, tc := range []struct {
		name, script string
		dialect      Dialect
		want         string
	}{
		{"nothing", "exit 3", RGManager, "<err> " + failed},
		{"the last line", "echo starting; echo no licence >&2; exit 3", RGManager, "<err> " + failed + ": no licence"},
		{"after more lines than the log takes", "yes | head -n 1001; echo no licence; exit 3", RGManager,
			"<err> " + failed + ": no licence"},
		{"without a password", "echo cannot mount with password=hush >&2; exit 3", RGManager,
			"<err> " + failed + ": cannot mount with password=***"},
		{"for Pacemaker", "echo no licence; exit 3", OCF, "\nocf-exit-reason:" + failed + ": no licence"},
	} {
		env := platformtest.NewEnv(t)
		env.Env.Runner = proc.Runner{}
		write(t, env, "app", tc.script)
		got := do(t, env, Script(nil), tc.dialect, "start", 0, "file=/app")
		if out := env.Stdout.String() + env.Stderr.String(); got != Generic || !strings.HasSuffix(out, tc.want+"\n") {
			t.Errorf("%s: status %d, want %q at the end of\n%s", tc.name, got, tc.want, out)
		}
	}
}

func TestOCF_ValidateOff(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Env.Runner = proc.Runner{}
	write(t, env, "usr/lib/ocf/resource.d/acme/thing", "exit 2")
	for params, want := range map[string]int{
		"agent=acme:thing": BadArguments, "agent=acme:thing validate=0": OK,
		"agent=acme:none validate=0": NotInstalled,
	} {
		if got := do(t, env, OCFAgent(nil), RGManager, "validate-all", 0, strings.Fields(params)...); got != want {
			t.Errorf("%s: %d, want %d", params, got, want)
		}
	}
}
