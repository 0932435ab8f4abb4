//go:build linux && (integration || system)

package storage

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
)

func TestRunInside_Error(t *testing.T) {
	t.Parallel()
	m := &agents.Mount{Point: t.TempDir()}
	var stat unix.Stat_t
	if err := unix.Stat(m.Point, &stat); err != nil {
		t.Fatal(err)
	}
	m.Device = fmt.Sprintf("%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev))
	c := FileSystem{Type: "fs"}.look(agentstest.RealEnv(t).Env)
	for script, want := range map[string]string{
		`printf 'grow: ' >&2; echo blocks=1; echo denied >&2; exit 1`: "sh: exit status 1: grow: denied",
		`exit 1`: "sh: exit status 1",
	} {
		if got := fmt.Sprint(runInside(t.Context(), c, m, []string{"sh", "-c", script})); got != want {
			t.Errorf("%s: got %q, want %q", script, got, want)
		}
	}
}
