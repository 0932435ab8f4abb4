//go:build linux

// This file looks at the live cluster for package confchange; see docs/adr/0062.

package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	// NextPath holds the file that this node has checked, while an activation is under way.
	NextPath = RunDir + "/cluster.conf.next"

	// liveLimit bounds each question about the live cluster. Our choice: luci waits 10 s for all.
	liveLimit = 8 * time.Second
	// dlmPath exists while dlm_controld runs.
	dlmPath = "/run/dlm_controld/dlm_controld.pid"
)

// Live returns what confchange.Compare needs to know about the cluster. It has no members if
// none runs on this node.
func Live(ctx context.Context, env platform.Env, old, next *config.Config) (live confchange.Cluster, err error) {
	cfg := corosync.Config{Limit: liveLimit}
	s, err := engine.Ask(ctx, liveLimit, func(ctx context.Context) (cluster.Engine, error) {
		return localnode.Observe(ctx, env, old, cfg)
	})
	if errors.Is(err, cluster.ErrNotRunning) {
		return live, nil
	}
	if err != nil {
		return live, fmt.Errorf("ask for the members of the cluster: %w", err)
	}
	m, err := localnode.Match(ctx, env, next, cfg)
	if err != nil {
		return live, err
	}
	_, noDLM := env.FS.Stat(dlmPath)
	live = confchange.Cluster{Quorate: s.Quorate, Needed: s.Needed, Disk: s.DeviceVotes > 0, Corosync: m.Differences,
		KeyChanges: keyChanges(env, old, next), DLM: noDLM == nil, Alone: !localnode.OnCorosync(env),
		Systemd: systemd.Running()}
	named := next.NamedSecrets()
	live.Missing, live.NoKey = secrets.Missing(env.FS, named), named != nil && localnode.SecretKey(env, next) == nil
	for _, n := range s.Nodes {
		if n.State == cluster.NodeMember {
			live.Members = append(live.Members, int(n.ID))
		}
	}
	if slices.ContainsFunc(old.Nodes, func(n config.Node) bool { return next.Node(n.Name) == nil }) {
		live.Unfenced, err = unfenced(ctx, env, live.Members)
	}
	live.CutOff = !s.Quorate && hasLostMembers(ctx, env)
	return live, err
}

// keyChanges reports whether corosync would encrypt in another way with next.
func keyChanges(env platform.Env, old, next *config.Config) bool {
	key := func(conf *config.Config) []byte {
		name, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		text, _ := env.FS.ReadFile(name) // without one, the cluster's name is the key
		return text
	}
	if localnode.Crypto(env).Plain() {
		return next.Totem.SecAuth && key(next) != nil
	}
	return !next.Totem.SecAuth || !bytes.Equal(key(old), key(next))
}

// hasLostMembers reports whether this node has worked in the fence domain, and nodes have failed since.
// A node that waits for its first quorum has victims too, or its fenced does not answer.
func hasLostMembers(ctx context.Context, env platform.Env) bool {
	domain, err := api.NewClient(env.FS).WithLimit(liveLimit).FenceDomain(ctx)
	return err == nil && domain.Complete && len(domain.Victims) > 0
}

// unfenced returns the victims of fenced, and the absent nodes that still own a service.
func unfenced(ctx context.Context, env platform.Env, members []int) (ids []int, err error) {
	client := api.NewClient(env.FS).WithLimit(liveLimit)
	domain, noDomain := client.FenceDomain(ctx)
	status, noStatus := client.Status(ctx)
	// A daemon that is not running knows of no failed node.
	if err := errors.Join(slices.DeleteFunc([]error{noDomain, noStatus}, api.IsNotRunning)...); err != nil {
		return nil, fmt.Errorf("find out whether all nodes that have failed are fenced: %w", err)
	}
	for _, id := range domain.Victims {
		ids = append(ids, int(id))
	}
	if status != nil {
		ids = append(ids, absentOwners(status.Services, members)...)
	}
	return ids, nil
}

// absentOwners does not ask for the state: a service whose owner is gone is shown as recovering (docs/adr/0063).
func absentOwners(services []api.Service, members []int) (ids []int) {
	for _, s := range services {
		if s.Owner != 0 && !slices.Contains(members, int(s.Owner)) {
			ids = append(ids, int(s.Owner))
		}
	}
	return ids
}

// checkReload returns why this daemon must not take next by itself, or nil.
func (d *Daemon) checkReload(old, next *config.Config) error {
	if old == nil {
		return localnode.CheckIdentity(context.Background(), d.Env, next, corosync.Config{})
	}
	live, err := Live(context.Background(), d.Env, old, next)
	if err != nil {
		return err
	}
	live.Alone = true
	if err := confchange.Compare(old, next, live).Err(); err != nil {
		return fmt.Errorf("%s is refused: %w", localnode.File(d.Env), err)
	}
	return nil
}

// serveRefresh answers when the loop has heard of the configuration.
func (d *Daemon) serveRefresh(r *http.Request) (any, error) {
	d.Refresh()
	conf := d.Conf()
	if conf == nil {
		return 0, nil
	}
	return conf.Version, d.Loop.Do(r.Context(), func() {})
}

// TakeNext gives this daemon the file of an activation that is under way, before the others get it.
func (d *Daemon) TakeNext() {
	if next, err := localnode.ReadConfig(d.Env, NextPath,
		localnode.Running); err == nil && next.Version > d.Conf().Version {
		_ = d.take(next, false) // writes nothing, so it cannot fail
	}
}
