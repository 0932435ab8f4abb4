// This file puts a replicated PostgreSQL back to an earlier state. It recovers a backup in a separate folder on this
// node while the database keeps running, and asks the user to accept the loss of all later commits. It then stops the
// database, exchanges the data, and promotes this node. The "role" is the service that makes one server the primary.
//
// A restore is a long operation (package longop): its exported state is recorded, so that another process, a "later
// leader", can resume it after an interruption.

package service

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/feature/postgres"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
)

// restoration is the recorded state of a restore.
type restoration struct {
	downtime
	Files postgres.RestoreState `json:"files"`
	// Agreed says that the person accepts the loss. Without it, the operation ends after the recovery.
	Agreed bool `json:"agreed,omitempty"`
	// Primary is the node that was promoted last before the stop, and Stopped is the time of that stop.
	Primary string    `json:"primary,omitempty"`
	Stopped time.Time `json:"stopped,omitzero"`

	// request is not recorded, because its command may contain a password. It is nil for a later leader, and if the
	// person has agreed to what an earlier operation has recovered.
	request *postgres.RestoreRequest
	// question is what the recovery leads to.
	question rpc.Question
}

// RestoreKind is the restore as a long operation. Until the data are exchanged, a failure starts the old ones again.
var RestoreKind = longop.Kind[restoration]{
	Policy: longop.Policy{
		Name: "postgres-restore", Permission: PostgresRestore.Permission, OnLoss: longop.Fail, Pinned: true,
	},
	BeforeResume: func(ctx context.Context, node clusterops.Local, r *restoration) error {
		return r.askAgain(ctx, node)
	},
	Plan: func(run *longop.Run, r *restoration) longop.Plan {
		r.Run = run
		steps := []longop.Step{
			{Name: "the recovery of the backup", Do: r.with(r.recover), Undo: r.with(abandon)},
			r.stopStep(r.ownInstance(), r.with(r.noteStop)),
			{Name: "the exchange of the data", NoReturn: true, Do: r.with(r.install)},
			{Name: "the start of the recovered data", Do: r.with(r.promote)},
			{Name: "the return of the standbys", Do: r.awaitStandbys, Check: r.with(r.finish)},
		}
		if !r.Agreed {
			steps = steps[:1] // only the recovery
		}
		return longop.Plan{Steps: steps}
	},
}

// PostgresRestore recovers a backup on this node, asks the user, and makes the recovered data the primary's.
//
// Only the recovery shows what would be lost, and the cluster's lock must not be held while the user thinks. So there
// are usually two calls. The first only recovers, and ends with the question. The second has the answer, and runs all
// steps with the data that the first has recovered. If the user has agreed in advance, one call does both.
func (h Handlers) PostgresRestore(ctx context.Context, in RestoreRequest) (service.Result, error) {
	if err := in.Check(); err != nil {
		return service.Result{}, err
	}
	target, err := postgres.ParseTarget(in.To, time.Local)
	if err != nil {
		return service.Result{}, err
	}
	q := postgres.RestoreRequest{Target: target, Timeline: in.Timeline, Command: in.Command}
	if in.Folder != "" {
		q.Folder = path.Clean(in.Folder)
	}
	answers, title := rpc.Relay(ctx).Answers, "the recovery of a backup of "
	agreed := answers.Yes || len(answers.Confirmed) > 0
	if agreed {
		title = "the restore of "
	}
	r, err := RestoreKind.Start(ctx, h.Node, title+service.ShortName(in.Service),
		func(ctx context.Context, r *restoration) error {
			if err := r.prepare(ctx, h, in); err != nil {
				return err
			}
			r.Agreed = agreed
			switch {
			case len(answers.Confirmed) == 0: // This is the first call, so the backup has to be recovered.
				r.request = &q
			case !slices.Contains(answers.Confirmed, r.Files.ID()): // The question has the ID of the recovered data.
				return errors.New("another restore has replaced the recovered data in the meantime; " +
					"repeat this command")
			}
			return nil
		})
	if err == nil && !agreed {
		err = rpc.Confirm(ctx, r.question)
	}
	return r.result, err
}

// prepare checks that the service is a role with an instance on this node. It also takes over what the last restore
// has recovered here, which the second call needs.
func (r *restoration) prepare(ctx context.Context, h Handlers, in RestoreRequest) error {
	o := h.operator(ctx, in.Waiting)
	st, s, err := o.LookToAct(ctx, in.Service, service.WithStart)
	if err != nil {
		return err
	}
	if s.Replication == nil {
		return service.NotARole(st, s)
	}
	_, clone, err := findServer(ctx, h.Node, s.Name, s.Replication.Instances...)
	if err != nil {
		return err
	}
	r.Procedure, r.Node = o.NewProcedure(s.Name, clone), st.NodeName(st.Local)
	if st.Service(r.ownInstance()) == nil {
		return fmt.Errorf("%s has no instance on %s; run this on another node", service.ShortName(clone), r.Node)
	}
	if _, last, err := RestoreKind.Last(h.Node.Env); err == nil && last.ownInstance() == r.ownInstance() {
		r.Files = last.Files
	}
	return checkHost(ctx, o, st, s.ConfiguredName(), r.Node)
}

// findServer returns the one resource of the type postgres in the services that a role promotes, and its service.
func findServer(
	ctx context.Context, node clusterops.Local, role string, promoted ...string,
) (server *resource.Resource, clone string, err error) {
	doc, err := node.Config(ctx)
	if err != nil {
		return nil, "", err
	}
	count := 0
	for _, top := range config.Decode(doc).Set(resource.Builtin().Clone()).Tree {
		top.All(func(n *resource.Node) {
			if n.Resource.Rule.Type == "postgres" && slices.Contains(promoted, top.ID()) {
				server, clone = n.Resource, top.ID()
				count++
			}
		})
	}
	if count != 1 {
		err = fmt.Errorf("%s promotes %d resources of the type postgres; a restore needs exactly one",
			service.ShortName(role), count)
	}
	return server, clone, err
}

// open returns the object that works on this node's files. It keeps its progress in r.Files.
func (r *restoration) open(ctx context.Context, node clusterops.Local) (*postgres.Restore, error) {
	server, _, err := findServer(ctx, node, r.Role, r.Clone)
	if err != nil {
		return nil, err
	}
	params := paramsOf(server.Value, "data", "user", "password", "bindir", "config_file", "clone_command")
	return postgres.NewRestore(node.Env, thisMachine(), server.Name(), params, postgres.RestoreRecord{
		State: &r.Files, Save: func() error { return r.Run.Save(ctx) },
		Say: func(line string) { rpc.Progress(ctx, line) },
	})
}

// with gives a step the files of this node.
func (r *restoration) with(step func(context.Context, *postgres.Restore) error) func(context.Context) error {
	return func(ctx context.Context) error {
		files, err := r.open(ctx, r.Run.Node)
		if err != nil {
			return err
		}
		return step(ctx, files)
	}
}

// recover recovers the backup, says what would be lost, and prepares the question. Without a request, the backup must
// have been recovered already.
func (r *restoration) recover(ctx context.Context, files *postgres.Restore) error {
	if r.request == nil {
		return files.CheckRecovered()
	}
	if err := files.Recover(ctx, *r.request); err != nil {
		return cmp.Or(ctx.Err(), fmt.Errorf("%s; %s is unchanged", config.WithoutPasswords(err.Error()), r.Name()))
	}
	last := "It has replayed no commit since the backup."
	if !r.Files.LastCommit.IsZero() {
		last = "Its last commit is from " + r.Files.LastCommit.Local().Format("2006-01-02 15:04:05.000 -0700") + "."
	}
	r.Run.Sayf("The recovery has reached its target, at %s. %s", r.Files.Fork, last)
	r.Run.Sayf("%s", files.Loss(ctx))
	r.question = rpc.Question{
		ID: r.Files.ID(), Text: "Stop " + r.Name() + ", and start it with the recovered data?",
		Plan: []string{
			"If you say no, the recovered data stays in " + files.Folder() + " until you use or remove it.",
			fmt.Sprintf("Warning: every later commit of %s is lost to its clients, on all nodes. "+
				"The current data of %s is kept under another name.", r.Name(), r.Node),
		},
	}
	return nil
}

func abandon(ctx context.Context, files *postgres.Restore) error { return files.Abandon(ctx) }

// noteStop is the check of the step that stops the database. It records the primary and the time of the stop, so that
// later steps can tell whether the database has run since. It then checks that the recovered data can be installed.
func (r *restoration) noteStop(ctx context.Context, files *postgres.Restore) error {
	_, role, err := r.lookAtRole(ctx)
	if err != nil {
		return err
	}
	r.Primary, r.Stopped = role.Replication.Primary, role.ChangedAt()
	return files.CheckInstall()
}

// askAgain asks before a resume would drop commits that were made after the person had agreed.
func (r *restoration) askAgain(ctx context.Context, node clusterops.Local) error {
	files, err := r.open(ctx, node)
	if err != nil {
		return err
	}
	if !r.Agreed || files.Promoted() {
		return nil
	}
	_, role, err := service.Operator{Cluster: node}.ServiceStatus(ctx, r.Role)
	if err != nil {
		return err
	}
	if role.State == api.ServiceDisabled && role.ChangedAt().Equal(r.Stopped) { // It has not run since.
		return nil
	}
	return rpc.Confirm(ctx, rpc.Question{Word: r.Name(), Text: fmt.Sprintf("Warning: %s may have run since the "+
		"restore was interrupted, and those commits are lost too. Type %[1]s to continue:", r.Name())})
}

func (r *restoration) install(ctx context.Context, files *postgres.Restore) error {
	if err := r.checkPrimary(ctx, r.Primary); err != nil {
		return fmt.Errorf("%w; %s", err, giveUp)
	}
	return files.Install(ctx)
}

// promote forces the promotion of the recovered data. If the step is repeated after that, it only starts the role: by
// then another instance may have newer commits, and a second forced promotion would lose them.
func (r *restoration) promote(ctx context.Context, files *postgres.Restore) error {
	if !files.Installed() {
		return fmt.Errorf("%s no longer has the recovered data; %s", r.Node, giveUp)
	}
	if files.Promoted() {
		_, err := r.Operator(ctx).BringUp(ctx, r.Role)
		return err
	}
	r.Run.Sayf("starting the recovered data on %s", r.Node)
	return r.promoteOwn(ctx, r.Primary)
}

func (r *restoration) awaitStandbys(ctx context.Context) error {
	// The adoption of an existing database waits for its standbys in the same way.
	return (&adoption{Operator: r.Operator(ctx), name: r.Name(), cloneID: r.Clone}).awaitStandbys(ctx)
}

// finish returns when the database serves and its archive works. The archive can be checked only if this node is still
// the primary.
func (r *restoration) finish(ctx context.Context, files *postgres.Restore) error {
	err := r.proveRole(ctx)
	if err == nil && r.result.Node == r.Node {
		err = files.AwaitArchive(ctx, r.Wait)
	}
	if err != nil {
		return err
	}
	r.Run.Sayf("take a new backup now")
	return files.Finish()
}
