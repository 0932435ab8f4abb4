//go:build linux

package clustertrust

import (
	"errors"
	"io/fs"
	"os"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/catalog"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// ReleaseDatabases removes the guards from the database servers of a machine that is about to leave its cluster for
// good, and returns a note about each server. A guard keeps anybody but the cluster from starting a server.
//
// The cluster may continue elsewhere, and this machine may have missed a failover. So a server is left as a standby,
// unless it was the last primary and its synchronous standby was disabled with it, as "haobox cluster destroy" does.
func ReleaseDatabases(env platform.Env) (notes []string) {
	// If the settings cannot be read, no instance counts as disabled, and all servers are safely left as standbys.
	saved, _ := state.SettingsFile.Read(env.FS)
	machine := agents.Machine{Kill: proc.Kill, AsUser: proc.As, IsRoot: os.Geteuid() == 0}
	for _, server := range catalog.Guarded(env.FS) {
		line, err := server.Release(env, machine, endedAsPrimary(saved.Settings, server))
		// Data that are gone, or whose disk is not mounted here, need no note.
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
func endedAsPrimary(settings state.Settings, server agents.Guarded) bool {
	// The pair names the nodes of the last primary and of its synchronous standby.
	pair := settings.Pair("service:" + server.Service)
	disabled := func(node string) bool {
		return settings.Get(state.SettingDisabled, resource.InstanceName(pair.Service, node)).On
	}
	standbyDisabled := pair.SyncStandby == "" || disabled(pair.SyncStandby)
	return server.HasAllCommits(pair.Primary) && disabled(server.Node) && standbyDisabled
}
