package truststore

import (
	"context"
	"path"
	"slices"
	"testing"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// A wipe that fails early leaves everything, so that the next attempt does not take the work for done.
func TestWipeLuci_Failure(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		stopStatus int
		file       string
	}{
		"luci does not stop":            {stopStatus: 1, file: "clusters/c.json"},
		"the clusters cannot be listed": {file: "clusters"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			systemctl := func(_ context.Context, cmd platform.Cmd) (r platform.Result, _ error) {
				if slices.Contains(cmd.Args, "stop") {
					r.ExitCode = tt.stopStatus
				}
				return r, nil
			}
			env.Runner.Programs = map[string]platformtest.Program{"systemctl": {Do: systemctl}}
			files := []string{tt.file, "handover/c.json", "certs/privkey.pem"}
			for _, file := range files {
				check(t, env.FS.MkdirAll(path.Join(LuciDefaultDir, path.Dir(file)), 0o700))
				check(t, env.FS.WriteFile(path.Join(LuciDefaultDir, file), nil, 0o600))
			}
			if _, err := WipeLuci(t.Context(), env.Env, "c", ""); err == nil {
				t.Error("the wipe reports success")
			}
			for _, file := range files {
				_, err := env.FS.Stat(path.Join(LuciDefaultDir, file))
				check(t, err)
			}
		})
	}
}
