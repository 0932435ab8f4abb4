// This file examines a node before the cluster takes charge of a resource, and from then on while the resource runs
// elsewhere, so that a failover does not meet a node that cannot start it. It changes nothing.

package catalog

import (
	"context"
	"log/slog"
	"slices"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/agents/initsys"
	"github.com/haobox/haobox/internal/services/agents/network"
	"github.com/haobox/haobox/internal/services/agents/ocf"
	"github.com/haobox/haobox/internal/services/agents/storage"
	"github.com/haobox/haobox/platform"
)

// MayProvide reports whether starting a resource of this type may make disks or interfaces appear that the
// configuration does not name.
func MayProvide(kind string) bool {
	return !IsBuiltIn(kind) || resource.TraitsOf(kind).MayProvide
}

// IsBuiltIn reports whether this program has the agent for a type of resource. It is false for postgres, which the
// list kinds leaves out.
func IsBuiltIn(kind string) bool {
	return slices.ContainsFunc(kinds, func(k agents.Kind) bool { return k.Type == kind })
}

// Examine returns why the resource could not start on this node, or would take an address or disk that is in use. For
// a file system it also returns the UUID, which must be the same on all nodes.
func Examine(
	ctx context.Context, n agents.PreflightResource, env platform.Env, m agents.Machine,
) (uuid string, err error) {
	i := slices.IndexFunc(kinds, func(k agents.Kind) bool { return k.Type == n.Type })
	hasDisk := resource.TraitsOf(n.Type).SharedDisk
	if i < 0 || n.Type == "service" {
		return "", nil
	}
	diskComesLater := n.LateDisks && hasDisk
	networkComesLater := n.LateNetworks && n.Type == "ip"
	if diskComesLater || networkComesLater {
		return "", nil
	}
	c, err := kinds[i].New(m).NewCallFor(env, "validate-all", 0, n.Name, n.Params)
	if err != nil {
		return "", err
	}
	c.Log = func(slog.Level, string) {}
	if kinds[i].Examine == nil {
		return "", nil
	}
	return kinds[i].Examine(ctx, agents.Examination{Resource: n, Call: c, Env: env, Machine: m})
}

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
	_, err := storage.ExamineLVM(ctx, x.Env, x.Machine, x.Resource.Params, x.Resource.Nodes)
	return "", err
}

func examineMount(ctx context.Context, x agents.Examination) (string, error) {
	return storage.ExamineMount(ctx, x.Resource, x.Call, x.Machine)
}
