// This file brings a new value of a named secret to the databases that use it. Fence agents and alerts read a secret
// at each use, and fenced restarts its watchers by itself.

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/feature/postgres"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// These times are our choice. The limit leaves room for a failover.
const passwordPause, passwordLimit = 250 * time.Millisecond, 45 * time.Second

// ApplyPassword has the servers on a node take the value that a secret has there, and reports whether any is running.
var ApplyPassword = rpc.Operation[clusterops.SecretName, bool]{Name: "member.apply_password", Permission: access.Root}

// databasesUsing returns the resources whose password is a named secret.
func databasesUsing(conf *config.Config, secret string) []*resource.Resource {
	return slices.DeleteFunc(slices.Clone(conf.Set(resource.Builtin()).Resources), func(r *resource.Resource) bool {
		return r.Rule.Type != "postgres" || r.Value("password") != secrets.Prefix+secret
	})
}

// SetSecret is the handler of clusterops.SetSecret. It succeeds once no running server has the old value.
func (h Handlers) SetSecret(ctx context.Context, in clusterops.SecretValue) (clusterops.Secrets, error) {
	general := clusterops.Handlers{Node: h.Node}
	conf, err := localnode.RunningConfig(h.Node.Env)
	if err != nil || len(databasesUsing(conf, in.Name)) == 0 { // A secret may be set before there is a cluster.
		return general.SetSecret(ctx, in)
	}
	if err := postgres.CheckPassword(in.Value); err != nil {
		return clusterops.Secrets{}, rpc.Errorf(rpc.Invalid, "%v", err)
	}
	s, err := general.SetSecret(ctx, in)
	if err != nil {
		return s, err
	}
	// Alone means that the cluster is not running on this node, so the other nodes do not have the value yet.
	if s.Alone {
		return s, nil
	}
	return s, h.awaitPassword(ctx, conf, in.SecretName)
}

// awaitPassword calls ApplyPassword on all members, and repeats that until it succeeds or passwordLimit has passed.
func (h Handlers) awaitPassword(ctx context.Context, conf *config.Config, secret clusterops.SecretName) (err error) {
	rpc.Progress(ctx, fmt.Sprintf("Setting the PostgreSQL password on all members (up to %v).",
		phrase.Duration(passwordLimit)))
	members := peer.Client{Env: h.Node.Env, Conf: conf, Local: rpc.Table{ApplyPassword.Handle(h.ApplyPassword)}}
	for range platform.Poll(ctx, h.Node.Env.Clock, passwordPause, passwordLimit) {
		var running bool
		answers := peer.CallMembers(ctx, members, configapply.NodeNames(conf), ApplyPassword, secret)
		running, err = passwordOutcome(answers)
		if err != nil {
			continue
		}
		if !running {
			rpc.Progress(ctx, "The database is stopped. It gets the new password when it starts.")
		}
		return nil
	}
	return fmt.Errorf(`the secret is set, but PostgreSQL may still accept the old password: %w; `+
		`the cluster keeps trying, and "haobox status" shows what the database lacks`, cmp.Or(err, ctx.Err()))
}

// passwordOutcome sums up the answers to ApplyPassword. A node that is down takes the password when it is back.
func passwordOutcome(answers []peer.Result[bool]) (running bool, err error) {
	err = cluster.ErrNotMember // This remains only if no node has answered, so that none has applied the password.
	for _, r := range answers {
		if r.Err == nil {
			running, err = running || r.Out, nil
		} else if !errors.Is(r.Err, cluster.ErrNotMember) {
			return false, fmt.Errorf("on %s, %w", r.Node, r.Err)
		}
	}
	return running, err
}

// ApplyPassword is the handler of the operation of that name. If several databases fail, it returns the last error.
func (h Handlers) ApplyPassword(ctx context.Context, in clusterops.SecretName) (running bool, err error) {
	conf, err := localnode.RunningConfig(h.Node.Env)
	if err != nil {
		return false, err
	}
	m := agents.Machine{AsUser: proc.As, IsRoot: os.Geteuid() == 0}
	for _, r := range databasesUsing(conf, in.Name) { // One that fails must not hold up the others.
		runs, fault := postgres.ApplyPassword(ctx, h.Node.Env, m, r.Name(), postgres.LoginParams(r))
		running = running || runs
		if fault != nil {
			err = fmt.Errorf("postgres:%s: %w", r.Name(), fault)
		}
	}
	return running, err
}
