// This file gives a node back to Pacemaker, while the resources keep running:
//   1. stopDaemons stops haobox, unless the adoption is final because its maintenance mode has been turned off.
//   2. restorePacemaker starts Pacemaker, which is still in its own maintenance mode.
//   3. endMaintenance sets this node's attribute mark to markBack, and ends that mode once all nodes have done so.
//
// The nodes coordinate through the CIB, Pacemaker's replicated configuration. mark is the name of two things there: a
// transient attribute of each node, and a property of the cluster that is set while an adoption is open. r.progress is
// this node's saved record of how far it has come, so that an interrupted command can be run again.

package adopt

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/revision"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/systemd"
)

// Undo gives this node back to Pacemaker, from any step of an adoption. When all nodes have done so, it ends the
// maintenance. It does no harm if no adoption is open.
func Undo(ctx context.Context, m setup.Machine) error {
	r, end, err := begin(ctx, m)
	if err != nil {
		return err
	}
	defer end()
	err = r.undo(ctx)
	switch {
	case errors.Is(err, ErrFinal):
		return fmt.Errorf(`%w: "haobox config export" writes the configuration for Pacemaker`, err)
	case err != nil && r.progress.Step != "":
		return fmt.Errorf("%w; run this command again", err)
	}
	return err
}

func (r *run) undo(ctx context.Context) (err error) {
	// In these two steps, Pacemaker may have stopped and haobox may be running.
	if r.progress.Step == stepTaking || r.progress.Step == stepTaken {
		err = r.stopDaemons(ctx)
		if err != nil {
			return err
		}
	}
	// stopDaemons has set stepUndoing. With any other step, Pacemaker has never stopped on this node.
	if r.progress.Step == stepUndoing {
		err = r.restorePacemaker(ctx)
	} else {
		_, err = r.readCIB(ctx) // This only tests that Pacemaker runs: its error is clearer than that of askName.
		if err == nil {
			err = r.askName(ctx)
		}
	}
	if err != nil {
		return err
	}
	err = r.await(ctx, func() (string, error) { return r.endMaintenance(ctx) })
	if err != nil {
		return err
	}
	err = r.dropMark(ctx) // The other nodes no longer wait for this node's attribute.
	if err != nil {
		return err
	}
	err = r.remove(api.AdoptedTransientFile, api.AdoptedAttributesFile, CIBFile, progressFile)
	_ = r.Env.FS.Remove(path.Dir(progressFile)) // This fails if a person has put files there, which then stay.
	return err
}

// stopDaemons stops haobox on this node. While an adoption is open, that stops no service.
func (r *run) stopDaemons(ctx context.Context) error {
	err := r.refuseIfFinal()
	if err != nil {
		return err
	}
	r.Sayf("stopping haobox on this node; the resources keep running")
	// An administrator may turn maintenance mode off between the check above and this stop. That is no longer possible
	// once this rgmanager has stopped. So check again afterwards, and start rgmanager again if it was too late.
	err = r.systemctl(ctx, "stop "+rgmanagerUnit)
	if err != nil {
		return err
	}
	err = r.refuseIfFinal()
	if err != nil {
		return errors.Join(err, r.systemctl(ctx, "start --no-block "+rgmanagerUnit))
	}
	err = r.systemctl(ctx, "disable "+clusterUnit, "stop "+fencedUnit+" haobox-agents.service",
		"stop haobox-ricci.socket") // Otherwise, corosync's key would keep giving access to the node API.
	if err != nil {
		return err
	}
	units, err := systemd.Manager{}.Describe(ctx, clusterUnit)
	// Describe returns one unit for each name. clusterUnit is active only if the node has booted since the adoption.
	// corosync must then stop too, and Pacemaker starts it again.
	if err == nil && units[0].Up() {
		err = r.systemctl(ctx, "stop "+clusterUnit+" corosync.service")
	}
	if err != nil {
		return err
	}
	return r.reach(stepUndoing)
}

func (r *run) refuseIfFinal() error {
	final, err := r.isFinal()
	if err == nil && final {
		return ErrFinal
	}
	return err
}

// restorePacemaker removes the files of haobox, and starts Pacemaker. cluster.conf goes first: it lets the daemons
// start.
func (r *run) restorePacemaker(ctx context.Context) error {
	err := r.remove(config.Path, config.Path+".old")
	if err != nil {
		return err
	}
	// With their guards, Pacemaker could not start the units.
	if err := unitguard.RemoveAll(ctx, r.Env); err != nil {
		return err
	}
	// Forget removes the files that haobox has derived from cluster.conf. It reports a failure only as a notice.
	r.Forget(configapply.Options{Progress: func(n configapply.Notice) { r.Progress(n.Text) }})
	files := []string{api.SettingsFile, api.MaintenanceFile, daemon.SavedServicesFile, corosyncconf.KeepPath}
	revisions, _ := r.Env.FS.ReadDir(revision.Dir) // There are none if the daemons have never started.
	for _, f := range revisions {
		files = append(files, path.Join(revision.Dir, f.Name()))
	}
	// endRelay removes the script that the adoption may have installed for DLM.
	err = errors.Join(r.remove(files...), r.endRelay())
	if err != nil {
		return err
	}
	r.Sayf("starting Pacemaker in maintenance mode")
	err = r.systemctl(ctx, "unmask "+pacemakerUnit, "start "+pacemakerUnit)
	if err != nil {
		return err
	}
	return r.restoreQdevice(ctx)
}

// endMaintenance takes the next step towards the end of the maintenance. It returns what that still waits for, as
// text for the user, or "" once the maintenance has ended. The caller repeats it until then.
func (r *run) endMaintenance(ctx context.Context) (missing string, err error) {
	const starting = "Pacemaker on this node"
	c, err := r.readCIB(ctx)
	if err != nil { // Pacemaker is still starting. The caller asks again until its time limit.
		return starting, nil
	}
	own := c.Node(r.progress.Node)
	switch {
	case own == nil || !own.Online:
		return starting, nil
	case c.Properties.Get(mark) == "": // No adoption is open, or another node has just ended the maintenance.
		return "", nil
	case own.Transient[mark] != markBack:
		return starting, r.comeBack(ctx, own)
	case unmarked(c, markBack) != nil:
		return commandOn("--undo", unmarked(c, markBack)), nil
	}
	// Several nodes may get here at once, which does no harm. The property mark is deleted last, so that an
	// interrupted command finds the adoption still open.
	r.Sayf("turning maintenance mode off")
	return "", r.commands(ctx, awaitIdle,
		"crm_attribute --name "+maintenance+" --delete", "crm_attribute --name "+mark+" --delete")
}

// comeBack restores the transient attributes, which Pacemaker has lost with its stop. Without its promotion score, an
// instance would be demoted. The CIB gets an attribute only a moment after it is set. So comeBack is called
// repeatedly, and sets markBack for the other nodes only when it finds nothing missing.
func (r *run) comeBack(ctx context.Context, own *cib.Node) error {
	var saved []api.Attribute
	if err := r.load(api.AdoptedTransientFile, &saved); err != nil {
		return err
	}
	complete := true
	for _, a := range saved {
		if _, has := own.Transient[a.Name]; has {
			continue
		}
		complete = false
		if err := r.setTransient(ctx, a.Name, a.Value); err != nil {
			return err
		}
	}
	if !complete {
		return nil
	}
	return r.setTransient(ctx, mark, markBack)
}
