package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// fixLimit bounds each command of "doctor --fix".
const fixLimit = 30 * time.Second

// firewallCheck is the name of the check whose findings have a zone of Facts.Closed as their object.
const firewallCheck = "firewall"

// Fix applies the fixes of the findings that are marked Safe, because they disturb nothing that runs. It tells of each
// and of its result on env.Stderr, and goes on after a failure. It reports whether it has tried any.
func Fix(ctx context.Context, env platform.Env, facts *Facts, all []finding.Finding) (ran bool) {
	for _, f := range all {
		if !f.Safe {
			continue
		}
		ran = true
		zone := slices.IndexFunc(facts.Closed, func(z Zone) bool { return z.Name == f.Object })
		if f.Kind == firewallCheck && zone >= 0 { // Its ports are opened through firewalld instead of f.Remedy.
			result := "done"
			if err := openFirewall(ctx, &facts.Closed[zone]); err != nil {
				result = "failed: " + err.Error()
			}
			fmt.Fprintf(env.Stderr, "%s\n  opening them, now and permanently: %s\n", f.Text, result)
			continue
		}
		fmt.Fprintf(env.Stderr, "%s\n  running: %s\n", f.Text, f.Remedy)
		var out strings.Builder
		res, err := env.Runner.Run(ctx,
			platform.Cmd{
				Path: "/bin/sh", Args: []string{"sh", "-c", f.Remedy}, Stdout: &out, Stderr: &out, Limit: fixLimit,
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
