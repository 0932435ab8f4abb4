//go:build linux

package clustertrust

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/postgres"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// ReleaseDatabases lets the administrator start the PostgreSQL servers of a machine that is about to be wiped, and
// returns a note about each. The cluster may continue elsewhere, and this machine may have missed a failover. So the
// last primary takes writes only if its synchronous standby was disabled with it, as "haobox cluster destroy" does.
func ReleaseDatabases(env platform.Env) (notes []string) {
	var saved state.SavedSettings
	text, _ := env.FS.ReadFile(api.SettingsFile)
	_ = json.Unmarshal(text, &saved) // Without that file, all servers are standbys.
	machine := agents.Machine{Kill: proc.Kill, AsUser: proc.As, IsRoot: os.Geteuid() == 0}
	for _, x := range postgres.ListGuarded(env.FS) {
		line, err := x.Release(env, machine, endedAsPrimary(saved.Settings, x))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			line = err.Error()
		}
		if line != "" {
			notes = append(notes, line)
		}
	}
	return notes
}

// endedAsPrimary reports whether a server may take writes after its release. It must have all commits, and both its
// instance and its synchronous standby must be disabled, so that no failover can have happened since.
func endedAsPrimary(settings state.Settings, x postgres.Guarded) bool {
	pair := settings.Pair("service:" + x.Service)
	disabled := func(node string) bool {
		return settings.Get(state.SettingDisabled, resource.InstanceName(pair.Service, node)).On
	}
	standbyDisabled := pair.SyncStandby == "" || disabled(pair.SyncStandby)
	return x.HasAllCommits(pair.Primary) && disabled(x.Node) && standbyDisabled
}
