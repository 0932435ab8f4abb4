//go:build linux

package cmantool

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

// onSample reports whether corosync runs the sample cluster of its package.
func (t *tool) onSample() bool {
	conf, _ := localnode.RunningConfig(t.env) // configure says what is wrong with the file
	m, err := localnode.Match(t.ctx, t.env, conf, corosync.Config{Limit: callLimit})
	return err == nil && m.Sample
}

// replaceSample writes corosync.conf and then ends the sample cluster. For prepare, systemd
// starts corosync again, together with the units that need it.
func (t *tool) replaceSample(patience time.Duration) error {
	if err := t.configure(patience, false); err != nil {
		return err
	}
	fmt.Fprintf(t.env.Stderr, "%s: corosync runs the sample cluster of its package; replacing it\n", t.name)
	ctx, cancel := context.WithTimeout(t.ctx, exitLimit)
	defer cancel()
	var err error
	switch {
	case !unitIs(ctx, corosyncUnit, "active"):
		pid := 0
		_ = t.shutdown(ctx, corosync.ShutdownRegardless, &pid) // it may exit before it answers; gone sees the result
		err = t.gone(ctx, pid)
	case t.command == "prepare":
		// The start waits for the unit that runs this command, so nobody may wait for the start.
		err = systemd.Manager{}.QueueRestart(ctx, corosyncUnit)
	default:
		err = systemd.Manager{}.Stop(ctx, corosyncUnit)
	}
	if err != nil {
		return t.die("end the sample cluster: %v; stop corosync and try again", err)
	}
	return nil
}
