// This file looks after the programs that stay when Pacemaker goes: sbd and corosync-qdevice.
//
// sbd fences through shared disks. Each node watches a slot there, and resets itself when another node writes a
// "poison pill" into it. Without a disk, sbd relies on Pacemaker to tell it when to reset the node.

package adopt

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/sbd"
	"github.com/haobox/haobox/platform/systemd"
)

const qdeviceUnit = "corosync-qdevice.service"

// checkSBD returns why this node's sbd would not work without Pacemaker, or nil.
func (r *run) checkSBD(ctx context.Context, conf *config.Config) error {
	units, err := systemd.Manager{}.Describe(ctx, sbd.Unit)
	if err != nil {
		return fmt.Errorf("ask systemd for %s: %w", sbd.Unit, err)
	}
	unit := units[0] // Describe returns one for each name, even if it does not exist.
	diskless := unit.Up() && len(sbd.Configured(r.Env.FS)) == 0
	fencedByPill := conf.SBDSlots(conf.Node(r.progress.Node)) != nil
	if diskless && !fencedByPill {
		return errors.New("sbd is running here without a disk, which needs Pacemaker: " + cib.WatchdogOnlySteps)
	}
	err = daemon.CheckSBD(ctx, r.Env, conf, r.progress.Node)
	switch {
	case err != nil:
		return fmt.Errorf("a poison pill might not reset this node: %w; fix that node by node "+
			"(/usr/share/doc/haobox/guides/pacemaker.md)", err)
	case fencedByPill && unit.File != "enabled":
		return errors.New(`sbd would not start after a boot: run "systemctl enable sbd"`)
	}
	return nil
}

// checkSBDDisks returns an error if the stop of Pacemaker could reset this node. While Pacemaker is running, sbd
// tolerates the loss of its disks. Without Pacemaker it resets the node, so the disks must be readable first.
func (r *run) checkSBDDisks(ctx context.Context) error {
	if sbd.Daemon(r.Env.FS) == "" { // sbd is not running.
		return nil
	}
	conf, err := r.config()
	if err != nil {
		return err
	}
	err = daemon.CheckSBD(ctx, r.Env, conf, r.progress.Node)
	// CheckSBD covers only the disks that a fence method uses, but sbd watches all that it is configured with.
	devices := sbd.Configured(r.Env.FS)
	if err == nil && len(devices) > 0 {
		_, err = sbd.Client{Env: r.Env}.Read(ctx, devices)
	}
	if err != nil {
		return fmt.Errorf("sbd could reset this node when Pacemaker stops: %w", err)
	}
	return nil
}

// restoreQdevice starts corosync-qdevice if the cluster has a quorum device, because it stops whenever corosync does.
func (r *run) restoreQdevice(ctx context.Context) error {
	conf, err := r.config()
	if err != nil || conf.Qdevice == nil {
		return err
	}
	return r.systemctl(ctx, "start "+qdeviceUnit)
}
