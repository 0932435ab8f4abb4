package systemd

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// answering returns a Ctl whose systemctl prints and ends as given. It stores the command line in called.
func answering(stdout, stderr string, result platform.Result, called *string) Ctl {
	do := func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
		*called = strings.Join(cmd.Args, " ")
		_, _ = io.WriteString(cmd.Stdout, stdout)
		_, _ = io.WriteString(cmd.Stderr, stderr)
		return result, nil
	}
	return Ctl{Runner: &platformtest.Runner{Programs: map[string]platformtest.Program{Program: {Do: do}}}}
}

func TestCtl_Failures(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, stdout, stderr, want string
		result                     platform.Result
		answered                   bool
	}{
		{"a complaint", "noise", "Job failed.\nSee there.\n", "Job failed. See there.", platform.Result{ExitCode: 1},
			true},
		{"a no", "inactive\n", "", "inactive", platform.Result{ExitCode: 3}, true},
		{"silence", "", "", "exit status 4", platform.Result{ExitCode: 4}, true},
		{"the limit", "", "", "it did not finish in time", platform.Result{TimedOut: true}, false},
		{"a signal", "", "", "it did not finish in time", platform.Result{ExitCode: -1, Signal: 15}, false},
	} {
		out, err := answering(tc.stdout, tc.stderr, tc.result, new(string)).Output(t.Context(), "start", "a")
		if err == nil || err.Error() != "systemctl start a: "+tc.want || out != strings.TrimSpace(tc.stdout) {
			t.Errorf("%s: got %q, %v", tc.name, out, err)
		}
		if errors.As(err, new(*ExitError)) != tc.answered || errors.Is(err, ErrNoAnswer) == tc.answered {
			t.Errorf("%s: the error %v has the wrong type", tc.name, err)
		}
	}
}

func TestCtl_Show(t *testing.T) {
	t.Parallel()
	var called string
	got, err := answering("A=x y=z\nB=\n", "a warning", platform.Result{}, &called).Show(t.Context(), "u", "A", "B")
	if err != nil || called != "systemctl show --property=A,B -- u" {
		t.Fatalf("called %q: %v", called, err)
	}
	if diff := cmp.Diff(map[string]string{"A": "x y=z", "B": ""}, got); diff != "" {
		t.Error(diff)
	}
}
