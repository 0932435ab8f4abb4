// This file examines a node before the cluster takes charge of a resource, and from then on while the resource runs
// elsewhere, so that a failover does not meet a node that cannot start it. It changes nothing.

package catalog

import (
	"context"
	"log/slog"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/applets/rgmanager/agents/network"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/applets/rgmanager/agents/storage"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// MayProvide reports whether starting a resource of this type may make disks or interfaces appear that the
// configuration does not name.
func MayProvide(kind string) bool {
	return !IsBuiltIn(kind) || resource.TraitsOf(kind).MayProvide
}

// IsBuiltIn reports whether kinds, the table of this program's agents, has a type of resource. That table leaves out
// those of the features, which are checked like external ones: their files must be installed.
func IsBuiltIn(kind string) bool {
	return slices.ContainsFunc(kinds, func(k agents.Kind) bool { return k.Type == kind })
}

// Examine returns why the resource could not start on this node, or would take an address or disk that is in use. For
// a file system it also returns the UUID, which must be the same on all nodes. A type without a check of its own
// passes.
func Examine(
	ctx context.Context, n agents.PreflightResource, env platform.Env, m agents.Machine,
) (uuid string, err error) {
	i := slices.IndexFunc(kinds, func(k agents.Kind) bool { return k.Type == n.Type })
	if i < 0 || n.Type == "service" { // A service only groups its resources, which are examined one by one.
		return "", nil
	}
	// A disk or an interface cannot be examined if a resource that starts earlier may be the one to provide it.
	diskComesLater := n.LateDisks && resource.TraitsOf(n.Type).SharedDisk
	networkComesLater := n.LateNetworks && n.Type == "ip"
	if diskComesLater || networkComesLater {
		return "", nil
	}
	// The call is never run. It only gives the checks the resource's parameters, as its agent would see them.
	const depth = 0
	c, err := kinds[i].New(m).NewCallFor(env, "validate-all", depth, n.Name, n.Params)
	if err != nil {
		return "", err
	}
	c.Log = func(slog.Level, string) {} // The agent's messages are dropped; nil would mean its usual log.
	if kinds[i].Examine == nil {
		return "", nil
	}
	return kinds[i].Examine(ctx, agents.Examination{Resource: n, Call: c, Env: env, Machine: m})
}

// The following functions adapt the checks of the agents to the field Examine in kinds. Only a mount has a UUID.

func examineAddress(ctx context.Context, x agents.Examination) (string, error) {
	return "", network.ExamineAddress(ctx, x.Resource, x.Call, x.Machine)
}

func examineScript(_ context.Context, x agents.Examination) (string, error) {
	return "", initsys.ExamineScript(x.Call)
}

func examineOCF(_ context.Context, x agents.Examination) (string, error) {
	return "", ocf.CheckInstalled(x.Call)
}

func examineLVM(ctx context.Context, x agents.Examination) (string, error) {
	if _, err := storage.ExamineLVM(ctx, x.Env, x.Machine, x.Resource.Params, x.Resource.Nodes); err != nil {
		return "", err
	}
	return "", storage.CheckGroupSize(ctx, x.Env, x.Call.Param("vg_name"))
}

func examineMount(ctx context.Context, x agents.Examination) (string, error) {
	return storage.ExamineMount(ctx, x.Resource, x.Call, x.Machine)
}
