//go:build linux

// This file destroys a whole cluster. To "wipe" a node is to remove its configuration, key, secrets and history; the
// data of the services stays. The order keeps services from failing over and nodes from being fenced: make a backup,
// stop all services, stop the daemons everywhere, wipe the other nodes, and wipe this node last.
//
// job.leave stops the cluster on some nodes; the constant here stands for this node. With daemonsOnly, corosync
// keeps running. With forGood, the node is also wiped.

package lifecycle

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/cluster/backup"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/passphrase"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// backupDir is where a backup of a destroyed cluster is kept. No wipe touches it, but a purge of the package does.
const backupDir = "/var/backups/haobox"

// Destroy makes a backup, stops all services, and has all members leave in order and wipe themselves. It fails if a
// node was not wiped, and Retirement.Left then says what to do.
func (h Handlers) Destroy(ctx context.Context, in Destruction) (Retirement, error) {
	r := Retirement{Wiped: []string{}}
	if !hasCluster(h.Node.Env) {
		return r, nil
	}
	j, err := h.newJob(ctx, in.Waiting)
	if err == nil {
		_, err = j.status(ctx)
	}
	if err != nil {
		return r, fmt.Errorf(`%w; "haobox cluster destroy --local" wipes only this machine`, err)
	}
	// lead takes the lock of the cluster and calls prepare before it asks for the steps, so others is set by then.
	var others attendance
	prepare := func(ctx context.Context) (err error) {
		others, err = j.confirmDestroy(ctx)
		return err
	}
	err = j.lead(ctx, Destroying, "the destruction of the cluster", prepare, func(run *longop.Run) []longop.Step {
		return j.destroySteps(run, others, &r)
	})
	if err != nil {
		return r, err
	}
	// This cannot be a step, because it removes the record of the steps.
	local := j.ownName(ctx)
	sayf(ctx, "Stopping the cluster on %s, and wiping it (up to %v).", local, phrase.Duration(leaveLimit))
	r.noteWipe(local, j.leave(ctx, forGood, &r.Notes, here)[0]) // leave returns one error for each node.
	slices.Sort(r.Wiped)
	return r, r.incomplete()
}

// confirmDestroy checks that the cluster can end, and asks the user. It returns which of the other nodes were reached,
// and which are absent.
func (j job) confirmDestroy(ctx context.Context) (attendance, error) {
	others, err := j.rollCall(ctx, forGood, j.peers().Others(ctx)...)
	if err != nil {
		return others, err
	}
	if err := checkOwnCorosync(j.Env); err != nil {
		return others, err
	}
	running, err := j.checkStoppable(ctx)
	if err != nil {
		return others, err
	}
	var plan []string
	if running != nil {
		plan = append(plan, "These services stop: "+strings.Join(running, ", ")+". Their data is kept.")
	}
	local := j.ownName(ctx)
	plan = append(plan, fmt.Sprintf("Cluster %s will be destroyed on %s. Its configuration, key, "+
		"secrets and history are removed there. A backup is kept on %s.",
		j.conf.Name, strings.Join(append(others.reached, local), ", "), local))
	for _, name := range others.absent {
		plan = append(plan, fmt.Sprintf("%s cannot be reached, and will not be wiped: %v.",
			name, cluster.ErrNotMember))
	}
	return others, rpc.Confirm(ctx, rpc.Question{Plan: plan, Text: "Destroy the cluster?"})
}

func (j job) destroySteps(run *longop.Run, others attendance, r *Retirement) []longop.Step {
	return []longop.Step{
		{Name: "the backup", Do: func(ctx context.Context) error { return r.saveBackup(ctx, j.Env) }},
		{Name: "the stop of the services", Do: func(ctx context.Context) error {
			r.Changed = true
			if err := j.stopServices(ctx, "disable"); err != nil {
				return fmt.Errorf("%w; nothing was removed, and the services that have stopped stay disabled", err)
			}
			return nil
		}},
		{Name: "the stop of the daemons", NoReturn: true, Do: func(ctx context.Context) error {
			// corosync keeps running, so quorum lasts until the last fenced has left. Errors are ignored here, because
			// the wipe of each node repeats the stop and reports a failure.
			sayf(ctx, "Stopping the daemons on all members (up to %v).", phrase.Duration(stopLimit))
			j.leave(ctx, daemonsOnly, &r.Notes, others.reached...)
			j.leave(ctx, daemonsOnly, &r.Notes, here)
			return nil
		}},
		{Name: "the wipe of the other nodes", Do: func(ctx context.Context) error {
			run.LeaveCluster(ctx)
			for i, err := range j.leave(ctx, forGood, &r.Notes, others.reached...) {
				r.noteWipe(others.reached[i], err)
			}
			for _, name := range others.absent {
				r.noteWipe(name, cluster.ErrNotMember)
			}
			return nil
		}},
	}
}

func (r *Retirement) noteWipe(node string, err error) {
	if err == nil {
		r.Wiped = append(r.Wiped, node)
		return
	}
	r.Left = append(r.Left, fmt.Sprintf(`%s was not wiped (%v): run "haobox cluster destroy --local" there; `+
		"until then it can fence the other machines", node, err))
}

// DestroyLocal wipes this machine, and tells no other node. It takes no lock, because it is the last resort.
func (h Handlers) DestroyLocal(ctx context.Context, _ rpc.None) (Retirement, error) {
	r, env := Retirement{Wiped: []string{}}, h.Node.Env
	if !hasCluster(env) {
		return r, nil
	}
	err := rpc.Confirm(ctx, rpc.Question{Text: "Wipe this machine?", Plan: []string{
		"This machine stops the cluster, and loses its configuration, key, secrets and history.",
		"Its services move if another member can run them, and stop otherwise.",
		`The other nodes keep it in their configuration until "haobox node remove" has run on one of them.`,
		"If this machine is a cloned guest, do not run that: it would remove the original.",
	}})
	if err != nil {
		return r, err
	}
	err = r.saveBackup(ctx, env)
	if err != nil {
		// A broken cluster.conf is one reason to use this command, so go on without a backup. But keep a plain copy of
		// the file, which may be all that is left of somebody's work.
		r.Notes = append(r.Notes, fmt.Sprintf("There is no backup: %v.", err))
		// A file that is missing or unreadable cannot be copied, and must not block the last resort.
		if text, err := env.FS.ReadFile(config.Path); err == nil {
			file := fmt.Sprintf("%s/cluster.conf.%d", backupDir, env.Clock.Now().Unix())
			if err := env.FS.WriteFile(file, text, 0o600); err != nil {
				return r, fmt.Errorf("keep a copy of %s: %w", config.Path, err)
			}
			r.Notes = append(r.Notes, "A copy of cluster.conf is in "+file+".")
		}
	}
	name := clusterName(env)
	left, err := h.Leave(ctx, Departure{forGood})
	if err != nil {
		return r, err
	}
	inLuci, err := truststore.WipeLuci(ctx, env, name, "")
	if err != nil {
		return r, fmt.Errorf(`%w; then run "haobox security trust wipe %s"`, err, name)
	}
	host, _ := env.Hostname() // The name is only for the report.
	r.Changed, r.Wiped, r.Notes = true, []string{host}, slices.Concat(r.Notes, left.Notes, inLuci)
	return r, nil
}

func (r *Retirement) saveBackup(ctx context.Context, env platform.Env) error {
	err := env.FS.MkdirAll(backupDir, 0o700)
	if err != nil {
		return fmt.Errorf("create the backup directory: %w", err)
	}
	// The file stays where its secrets have been, and only root can read it.
	saved, err := backup.Save(env, backupDir, passphrase.Source{None: true})
	if err != nil {
		return fmt.Errorf("create the backup: %w", err)
	}
	r.Backup = saved.File
	sayf(ctx, "The backup is %s.", saved.File)
	return nil
}

// checkStoppable returns the services that run, or why the cluster cannot stop them all and end.
func (j job) checkStoppable(ctx context.Context) (running []string, err error) {
	st, err := j.status(ctx)
	if err != nil {
		return nil, err
	}
	// A cluster whose fenced is broken must still be able to stop, so an error skips this check. In maintenance
	// mode nobody is fenced, and ServicesToStop refuses with better advice.
	domain, err := api.GetFenceDomain.Call(ctx, j.daemons())
	fencingDue := err == nil && st.Quorate && len(domain.Victims) > 0
	if fencingDue && st.MaintenanceUntil.IsZero() {
		return nil, notFenced(st.NodeName(domain.Victims[0]))
	}
	return ServicesToStop(st)
}

// stopServices stops all services with the action "disable" or "stop", so that none moves from one node that ends to
// the next. Without quorum, rgmanager has stopped them already.
func (j job) stopServices(ctx context.Context, action string) error {
	running, err := j.checkStoppable(ctx)
	if err != nil || running == nil {
		return err
	}
	st, err := j.status(ctx)
	if err != nil || !st.Quorate {
		return err
	}
	sayf(ctx, "Stopping %s (up to %v).", strings.Join(running, ", "), phrase.Duration(j.limit))
	j.requestForEach(ctx, st, action)
	running, err = j.checkStoppable(ctx)
	if err == nil && running != nil {
		err = fmt.Errorf(`%s did not stop: "haobox why %s" has details`,
			strings.Join(running, ", "), shell.Word(running[0]))
	}
	return err
}
