package doctor

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// fixLimit bounds each command of "doctor --fix".
const fixLimit = 30 * time.Second

// Fix runs the safe commands among findings, and says so on env.Stderr before and after each. It
// reports whether there were any.
func Fix(ctx context.Context, env platform.Env, all []Finding) (ran bool) {
	for _, f := range all {
		if !f.Safe {
			continue
		}
		ran = true
		if f.Open != nil {
			result := "done"
			if err := openFirewall(ctx, f.Open); err != nil {
				result = "failed: " + err.Error()
			}
			fmt.Fprintf(env.Stderr, "%s\n  opening them, now and permanently: %s\n", f.Text, result)
			continue
		}
		fmt.Fprintf(env.Stderr, "%s\n  running: %s\n", f.Text, f.Fix)
		var out strings.Builder
		res, err := env.Runner.Run(ctx,
			platform.Cmd{
				Path: "/bin/sh", Args: []string{"sh", "-c", f.Fix}, Stdout: &out, Stderr: &out, Limit: fixLimit,
			})
		result := "done"
		switch {
		case err != nil:
			result = "failed: " + err.Error()
		case res.TimedOut:
			result = fmt.Sprintf("failed: timed out after %v", phrase.Duration(fixLimit))
		case !res.OK():
			result = "failed: " + strings.TrimSpace(out.String())
		}
		fmt.Fprintf(env.Stderr, "  %s\n", result)
	}
	if !ran {
		fmt.Fprintln(env.Stderr, "nothing for --fix to do")
	}
	return ran
}
