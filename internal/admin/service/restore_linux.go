// This file puts a replicated PostgreSQL back to an earlier state (docs/adr/0107).

package service

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/postgres"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// restoration is one call of RestorePostgres.
type restoration struct {
	Operator
	*postgres.Restore
	// role is the service with <promote>, and copies the one with the servers. node is this node.
	role, copies, node string
}

// RestorePostgres recovers a backup on this node while the service goes on. Then it asks, and makes that the primary.
// It returns when the standbys follow and the archive works. After a failure, the same call goes on.
func (o Operator) RestorePostgres(
	ctx context.Context, env platform.Env, name string, q RestoreRequest,
) (Result, error) {
	r, err := o.newRestoration(ctx, env, name, q)
	if err != nil {
		return Result{}, err
	}
	unlock, err := lockRestore(env.FS, r.LockFile())
	if err != nil {
		return Result{}, err
	}
	defer unlock()
	got, err := r.Recover(ctx)
	if err != nil {
		return Result{}, fmt.Errorf("%w; %s is as it was", err, shortName(r.role))
	}
	if got.Promoted {
		o.Progress("an earlier call has restored " + shortName(r.role) + " to " + got.Fork + "; going on from there")
		_, err = o.Start(ctx, r.role, "")
	} else {
		err = r.confirm(ctx, got)
		if err == nil {
			err = r.replace(ctx)
		}
	}
	if err == nil {
		err = r.awaitFollowers(ctx)
	}
	if err != nil {
		return Result{}, err
	}
	result, err := o.proveRunning(ctx, r.role, 0, true)
	if err == nil && result.Node == r.node {
		err = r.AwaitArchive(ctx, o.Wait)
	}
	if err != nil {
		return Result{}, err
	}
	o.Progress("take a new backup now")
	return result, r.Finish()
}

func (o Operator) newRestoration(
	ctx context.Context, env platform.Env, name string, q RestoreRequest,
) (*restoration, error) {
	target, err := postgres.ParseTarget(q.To, time.Local)
	if err != nil {
		return nil, err
	}
	st, s, err := o.lookToAct(ctx, name, true)
	if err != nil {
		return nil, err
	}
	if s.Replication == nil {
		return nil, notARole(st, s)
	}
	r := &restoration{Operator: o, role: s.Name}
	if r.node, err = api.NewClient(env.FS).NodeName(ctx); err != nil {
		return nil, err
	}
	conf, err := config.Load(env.FS, config.Path)
	if err != nil {
		return nil, err
	}
	var servers []*resource.Node
	for _, top := range conf.Set(resource.Builtin().Clone()).Tree {
		id := top.Resource.Rule.Type + ":" + top.Resource.Name()
		top.All(func(n *resource.Node) {
			if n.Resource.Rule.Type == "postgres" && slices.Contains(s.Replication.Copies, id) {
				servers, r.copies = append(servers, n), id
			}
		})
	}
	if len(servers) != 1 {
		return nil, fmt.Errorf("%s promotes %d resources of the type postgres; a restore needs exactly one",
			shortName(s.Name), len(servers))
	}
	if err := o.checkHost(ctx, st, s.ConfiguredName(), r.node); err != nil {
		return nil, err
	}
	if st.Service(resource.CopyName(r.copies, r.node)) == nil {
		return nil, fmt.Errorf("%s has no copy on %s; run this on another node", shortName(r.copies), r.node)
	}
	server := servers[0].Resource
	var params []agents.Param
	for _, name := range []string{"data", "user", "password", "bindir", "config_file", "clone_command"} {
		if v := server.Value(name); v != "" {
			params = append(params, agents.Param{Name: name, Value: v})
		}
	}
	m := agents.Machine{Kill: proc.Kill, AsUser: proc.As, IsRoot: os.Geteuid() == 0}
	r.Restore, err = postgres.NewRestore(env, m, server.Name(), params, postgres.RestoreRequest{
		Target: target, Timeline: q.Timeline, Folder: q.Folder, Command: q.Command,
	}, o.Progress)
	return r, err
}

// lockRestore keeps a second command from the folder of the first.
func lockRestore(files platform.FS, name string) (unlock func(), err error) {
	if err := files.MkdirAll(path.Dir(name), 0o755); err != nil {
		return nil, err
	}
	f, err := os.OpenFile(files.Path(name), os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		return nil, errors.Join(errors.New("another restore is under way on this node; wait for its end"), f.Close())
	}
	return func() { _ = f.Close() }, nil // nothing was written
}

// confirm shows what is lost, and asks.
func (r *restoration) confirm(ctx context.Context, got postgres.Restored) error {
	last := "It has replayed no commit since the backup."
	if !got.LastCommit.IsZero() {
		last = "Its last commit is from " + got.LastCommit.Local().Format("2006-01-02 15:04:05.000 -0700") + "."
	}
	r.Progress(fmt.Sprintf("The recovery has reached its target, at %s. %s", got.Fork, last))
	if !got.Installed {
		r.Progress(r.Loss(ctx))
	}
	err := r.Confirm(fmt.Sprintf("Warning: every later commit of %s is lost to its clients, on all nodes. The "+
		"present data of %s are kept under another name.\nStop %[1]s, and start it with the recovered data?",
		shortName(r.role), r.node))
	if err != nil && !got.Installed {
		r.Progress("the recovered data stay in " + r.Folder() + " for the next call; remove them if there is none")
	}
	return err
}

// replace stops the service and this node's copy, and starts both with the recovered data.
func (r *restoration) replace(ctx context.Context) error {
	own := resource.CopyName(r.copies, r.node)
	_, err := r.stop(ctx, r.role)
	if err == nil {
		_, err = r.stop(ctx, own)
	}
	if err == nil {
		err = r.Install(ctx)
	}
	if err == nil {
		r.Progress("starting the recovered data on " + r.node)
		_, err = r.bringUp(ctx, own)
	}
	if err == nil {
		err = r.promoteRestored(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w; %s may be stopped, and the same command goes on from here", err, shortName(r.role))
	}
	return nil
}

// promoteRestored repeats the request while the cluster waits for the copies to say what they hold.
func (r *restoration) promoteRestored(ctx context.Context) error {
	for waited := range r.poll(ctx) {
		a, err := r.promote(ctx, api.Promote{Service: r.role, Node: r.node, AcceptLoss: true, By: r.Options.By})
		if err != nil {
			return err
		}
		if a.Code != api.ResultAgain || waited >= r.Wait {
			return PromoteError(a, shortName(r.role), r.node)
		}
	}
	return ctx.Err()
}

func (r *restoration) awaitFollowers(ctx context.Context) error {
	a := &adoption{Operator: r.Operator, name: shortName(r.role), copiesID: r.copies}
	return a.awaitStandbys(ctx)
}
