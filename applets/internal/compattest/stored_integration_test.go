//go:build linux && (integration || system)

// This file opens what earlier releases have stored, with the real daemons and commands. tools/record-state has let
// each release write it.

package compattest

import (
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/haobox/haobox/applets"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// stored has a folder for each release, and the scripts that open one.
const stored = snapshots + "stored/"

// lagVariable says by how much the clock of the applets is behind. Maintenance mode, proofs and refusals expire, so
// the applets must run at the time of the recording.
const lagVariable = "COMPATTEST_LAG"

type laggingClock struct {
	platform.Clock
	lag time.Duration
}

func (c laggingClock) Now() time.Time { return c.Clock.Now().Add(-c.lag) }

func TestMain(m *testing.M) {
	names := []string{"haobox", "fenced", "fence_tool", "fence_zvmip", "rgmanager", "clustat", "ricci", "smapid"}
	cmdtest.Main(m, names, func() int {
		host.Settle()
		env := host.Env()
		defer host.End(env)
		lag, _ := time.ParseDuration(os.Getenv(lagVariable)) // TestStoredState has written it.
		env.Clock = laggingClock{env.Clock, lag}
		return exit.Status(applets.Main(host.Context(), env, os.Args), env.Stderr)
	})
}

func TestStoredState(t *testing.T) {
	t.Parallel()
	platformtest.Contain()
	for _, release := range glob(t, stored+"[0-9]*") {
		t.Run(path.Base(release), func(t *testing.T) {
			t.Parallel()
			folder, err := filepath.Abs(top + release)
			if err != nil {
				t.Fatal(err)
			}
			recorded, err := strconv.ParseInt(strings.TrimSpace(read(t, release+"/time")), 10, 64)
			if err != nil {
				t.Fatal(err)
			}
			testscript.Run(t, testscript.Params{
				Dir: top + stored, WorkdirRoot: platformtest.ShortDir(t),
				Setup: func(e *testscript.Env) error {
					e.Setenv("STORED", folder)
					e.Setenv(lagVariable, (time.Since(time.Unix(recorded, 0)) - time.Minute).String())
					return nil
				},
			})
		})
	}
}
