//go:build linux

// This file stops a node whose corosync hangs. The daemons would wait for it forever.

package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/systemd"
)

// watchPause is the time between two questions to corosync while this machine leaves the cluster. Our choice: most
// have left before the first one.
const watchPause = 5 * time.Second

// silence says how it is known that corosync hangs.
var silence = "corosync has not answered for " + phrase.Duration(localnode.CallLimit)

// stopHung kills a corosync that hangs, and stops the cluster on this node, which node must name. how is untilBoot if
// a reboot follows. It does not take the cluster's lock, because that needs corosync.
//
// It cannot kill a corosync that has recovered while the user was deciding: confirm returns its question as an error,
// and the whole handler, which tests corosync first, runs again with the answer.
func (j job) stopHung(ctx context.Context, node string, how extent) (r Result, err error) {
	local := j.ownName(ctx)
	notKillable := localnode.StackOf(j.Env).CheckKillable()
	switch {
	case !j.isHere(ctx, node):
		return r, fmt.Errorf(`%s on this node: run this on another member; "haobox node stop" stops %s itself`,
			silence, local)
	case notKillable != nil: // The engine is the embedded one, and not corosync.
		return r, notKillable
	case runningDaemon(j.Env) == "" && checkOwnCorosync(j.Env) != nil:
		return j.stopOutsider(ctx) // This corosync belongs to other software, so it must not be killed.
	}
	if err := (Handlers{j.Local}).CheckStop(ctx); err != nil {
		return r, fmt.Errorf(`%s, and %w; that needs corosync, so run "haobox node fence %s" on another member `+
			"instead, or switch this node off", silence, err, local)
	}
	err = r.confirm(ctx, fmt.Sprintf("Warning: %s, so it is killed, and only %s stops.", silence, local),
		"Its services stop without moving first. Other members may fence it, and then take them over.")
	if err == nil {
		err = killCorosync(ctx, j.Env)
	}
	if err != nil {
		return r, err
	}
	r.Changed = true
	sayf(ctx, "Stopping the cluster on %s (up to %v).", local, phrase.Duration(leaveLimit))
	err = j.leave(ctx, how, &r.Notes, here)[0] // leave returns one error for each node.
	if err != nil || how == untilBoot {        // A reboot ends all that is left.
		return r, err
	}
	// rgmanager keeps a file that lists the services that may be running here.
	if daemon.AnyServiceSaved(j.Env.FS) {
		return r, fmt.Errorf(`the cluster is stopped on %s, but services may still be running there: `+
			`end them with "systemctl reboot"`, local)
	}
	r.Text = "The cluster and its services are stopped on " + local + "."
	if len(j.conf.Nodes) > 1 {
		r.Notes = append(r.Notes, fmt.Sprintf("Other members count %s as failed, and start its services only after "+
			`they have fenced it. If they cannot, switch it off; "haobox status" on them then says what to do.`,
			local))
	}
	return r, nil
}

// watchCorosync starts a goroutine that kills corosync if it begins to hang while this machine leaves. The caller must
// call end, which stops the goroutine, and returns a note for the user if corosync was killed.
func watchCorosync(ctx context.Context, env platform.Env) (end func() (notes []string)) {
	ctx, cancel := context.WithCancel(ctx)
	var watch sync.WaitGroup
	var notes []string
	watch.Go(func() {
		if localnode.StackOf(env).CheckKillable() != nil {
			return
		}
		for env.Clock.Sleep(ctx, watchPause) == nil {
			_, err := localnode.Status(ctx, env)
			if errors.Is(err, cluster.ErrSilent) && killCorosync(context.WithoutCancel(ctx), env) == nil {
				notes = []string{silence + ", and was killed, so other members may fence the node"}
				return
			}
		}
	})
	return func() []string {
		cancel()
		watch.Wait()
		return notes
	}
}

// killCorosync ends corosync at once. rgmanager then stops its services, as after any loss of corosync.
func killCorosync(ctx context.Context, env platform.Env) error {
	err := systemd.Ctl{Runner: env.Runner, Limit: callLimit}.Run(ctx, "kill", "-s", "KILL", "corosync")
	if err != nil {
		return fmt.Errorf(`kill corosync: %w; run "pkill -KILL -x corosync", and repeat this command`, err)
	}
	return nil
}
