//go:build linux

package daemon

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// secretLimit bounds fenced's answer about secrets. Ours: it may wait for a silent member in several exchanges.
const secretLimit = 5 * time.Minute

// UsedSecrets returns the secrets that this node's cluster.conf names, or its running configuration.
func UsedSecrets(env platform.Env) (names []string) {
	for _, file := range []string{localnode.File(env), config.RunningPath} {
		text, _ := config.Read(env.FS, file) // a file that cannot be used names none
		if doc, err := config.Parse(file, text); err == nil {
			names = append(names, config.Decode(doc).NamedSecrets()...)
		}
	}
	return names
}

// MergeSecrets gives a member's fenced the named secrets of this node, and returns those that it has then.
var MergeSecrets = rpc.Operation[secrets.All, secrets.All]{
	Name: "member.secrets", Summary: "Exchange the named secrets.", Permission: access.Root,
}

// ChangeSecret checks a change, and has fenced make it on all members; the zero change only asks. Without
// fenced it acts on this node, and alone is true.
func ChangeSecret(
	ctx context.Context, node *rollout.Node, c secrets.Change,
) (s secrets.Inventory, alone bool, err error) {
	env := node.Env
	fenced := api.NewClient(env.FS).WithLimit(secretLimit)
	s, err = fenced.ChangeSecret(ctx, secrets.Change{})
	if err == nil && c != (secrets.Change{}) {
		err = node.ChangeSecret(ctx, c, func() (err error) {
			s, err = fenced.ChangeSecret(ctx, c)
			return err
		})
		return s, false, err
	}
	if !api.IsNotRunning(err) {
		return s, false, err
	}
	s.Used = UsedSecrets(env)
	if c != (secrets.Change{}) {
		if err := secrets.Apply(env.FS, env.Clock.Now(), c, s.Used); err != nil {
			return s, true, err
		}
	}
	own, err := secrets.Load(env.FS)
	s.Holders = []secrets.Holder{secrets.Compare("THIS NODE", own, own)}
	return s, true, err
}
