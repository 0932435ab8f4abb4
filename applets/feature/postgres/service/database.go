// This file has the operations of the node API on a replicated PostgreSQL.

package service

import (
	"context"
	"path"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// copyLimit bounds a call that copies a database, possibly once for each node. RebuildWait is the limit for one copy.
// Our choice: seven of those, which is a week.
const copyLimit = 7 * RebuildWait

// These are the operations behind the subcommands of "haobox postgres".
var (
	PostgresShow = rpc.Operation[service.Name, Shared]{
		Name: "postgres.show", Permission: access.View, ReadOnly: true,
		Summary: "List the settings and the lines of pg_hba.conf that all instances of a database share.",
	}
	PostgresSet = rpc.Operation[SettingsChange, SharedResult]{
		Name: "postgres.set", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Change settings on all instances of a database.",
	}
	PostgresHBA = rpc.Operation[RulesChange, SharedResult]{
		Name: "postgres.hba", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Change lines of pg_hba.conf on all instances of a database.",
	}
	PostgresRebuild = rpc.Operation[RebuildRequest, service.Result]{
		Name: "postgres.rebuild", Permission: access.Administer, Limit: copyLimit,
		Summary: "Replace the data of a standby with the primary's, and keep its old data.",
	}
	PostgresRestore = rpc.Operation[RestoreRequest, service.Result]{
		Name: "postgres.restore", Permission: access.Root, Limit: copyLimit,
		Summary: "Recover a backup on this node, and make it the primary.",
	}
	PostgresUpgrade = rpc.Operation[UpgradeRequest, service.Result]{
		Name: "postgres.upgrade", Permission: access.Root, Limit: copyLimit,
		Summary: "Upgrade the primary on this node to a new major version, and rebuild the standbys.",
	}
)

// SettingsChange is the input of PostgresSet.
type SettingsChange struct {
	service.Name
	// Settings have the form NAME=VALUE. NAME= removes one.
	Settings []string `json:"settings"`
	clusterops.ChangeOptions
	clusterops.Waiting
}

// RulesChange is the input of PostgresHBA.
type RulesChange struct {
	service.Name
	// Add has the lines to append.
	Add []string `json:"add,omitempty"`
	// Remove has the lines to remove.
	Remove []string `json:"remove,omitempty"`
	clusterops.ChangeOptions
	clusterops.Waiting
}

// RebuildRequest is the input of PostgresRebuild.
type RebuildRequest struct {
	service.Name
	// Node is the name of the node whose standby is rebuilt.
	Node string `json:"node"`
	// DeleteOld deletes the standby's tables and WAL first, for a disk that has no room for a second copy.
	DeleteOld bool `json:"delete_old,omitempty"`
	clusterops.Waiting
}

// RestoreRequest is the input of PostgresRestore.
type RestoreRequest struct {
	service.Name
	// To is a time, an LSN, the name of a restore point, or "latest".
	To string `json:"to"`
	// Timeline is the timeline on which To lies, or 0 for that of the present data.
	Timeline uint64 `json:"timeline,omitempty"`
	// Folder has a backup that a person has restored.
	Folder string `json:"folder,omitempty"`
	// Command restores a backup if there is no Folder. The default is clone_command.
	Command string `json:"command,omitempty"`
	clusterops.Waiting
}

// Check returns what is wrong with the request, whatever the cluster.
func (in RestoreRequest) Check() error {
	switch {
	case in.To == "":
		return rpc.Errorf(rpc.Invalid, "--to needs a time, an LSN, the name of a restore point, or latest")
	case in.Folder != "" && in.Command != "":
		return rpc.Errorf(rpc.Invalid, "specify either --from or --command")
	case in.Folder != "" && !path.IsAbs(in.Folder):
		return rpc.Errorf(rpc.Invalid, "--from needs an absolute path")
	}
	return nil
}

// UpgradeRequest is the input of PostgresUpgrade.
type UpgradeRequest struct {
	service.Name
	// Version is the new major version.
	Version string `json:"version"`
	clusterops.Waiting
}

// PostgresSet gives all instances of a database some settings, and waits until the running ones have taken them.
func (h Handlers) PostgresSet(ctx context.Context, in SettingsChange) (SharedResult, error) {
	o := service.NewOperator(ctx, h.Node, in.ChangeOptions, in.Waiting)
	return changeShared(ctx, o, in.Service, "settings",
		func(old string) (string, error) { return editSettings(old, in.Settings) })
}

// PostgresHBA is PostgresSet for the shared part of pg_hba.conf.
func (h Handlers) PostgresHBA(ctx context.Context, in RulesChange) (SharedResult, error) {
	o := service.NewOperator(ctx, h.Node, in.ChangeOptions, in.Waiting)
	return changeShared(ctx, o, in.Service, "hba",
		func(old string) (string, error) { return editRules(old, in.Add, in.Remove) })
}

// Handlers carries out the operations of this package on a node.
type Handlers struct{ Node clusterops.Local }

// operator returns the Operator for a request that has no options for a change of the configuration.
func (h Handlers) operator(ctx context.Context, w clusterops.Waiting) service.Operator {
	return service.NewOperator(ctx, h.Node, clusterops.ChangeOptions{}, w)
}
