//go:build linux && system

package phasim_test

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/ksys/phasim"
)

// TestScenariosAsPrograms runs every built-in story with the real scripts as
// programs, on a kernel that answers as AIX does; the calls must be those of the in-process simulation, which
// applets/ksys/phasim repeats with fifty seeds.
func TestScenariosAsPrograms(t *testing.T) {
	t.Parallel()
	for _, sc := range phasim.Scenarios() {
		t.Run(sc.Name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, "--defined", "--seed", "11")
			answerAsAIX(t)
			out := l.ok("phasim", "run", "--scenario", sc.Name)
			if !strings.Contains(out, "startksys rc=") {
				t.Errorf("log:\n%s", out)
			}
			up := "ksys7002"
			if sc.Owner != "" {
				up = sc.Owner
				l.ok("phasim", "assert", "group="+sc.Owner)
			}
			if _, code := l.on(up, "ksysstatus"); code != []int{0, 3, 1, 2}[sc.Result] {
				out, _ := l.on(up, "ksysstatus")
				t.Errorf("ksysstatus exits with %d\n%s", code, out)
			}
		})
	}
}
