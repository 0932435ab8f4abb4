package shadow

import (
	"context"
	"testing"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestVerdicts has the statuses that tools/findings/chkexpiry-fails-for-a-young-password.sh sees.
func TestVerdicts(t *testing.T) {
	t.Parallel()
	for what, tc := range map[string]struct {
		password, account int
		want, unknown     bool
	}{
		"open": {0, 0, true, false}, "changed today, with a minimum age": {0, 20, true, false},
		"wrong": {7, 0, false, false}, "expired": {0, 13, false, false}, "must be changed": {0, 12, false, false},
		"inactive": {0, 27, false, false}, "no user": {9, 0, false, true}, "no verdict": {0, 10, false, true},
		"20 for the password": {20, 0, false, true},
	} {
		env := platformtest.NewEnv(t)
		env.Runner.Programs = map[string]platformtest.Program{helper: {
			Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
				codes := map[string]int{"nonull": tc.password, "chkexpiry": tc.account}
				return platform.Result{ExitCode: codes[cmd.Args[2]]}, nil
			}}}
		got, err := Password(t.Context(), env.Runner, "ricci", "x")
		if got {
			got, err = Open(t.Context(), env.Runner, "ricci")
		}
		if got != tc.want || (err != nil) != tc.unknown {
			t.Errorf("%s: got %t, %v", what, got, err)
		}
	}
}
