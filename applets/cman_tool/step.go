//go:build linux

// This file is a member's part in "cman_tool version -r".

package cmantool

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/confcheck"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/systemd"
)

const (
	diskUnit = "haobox-qdiskd.service"
	// settleEvery is the pause between two looks at what a step waits for.
	settleEvery = pollEvery / 10
)

// serveStep is "version step": a daemon passes on the order of another member.
func (t *tool) serveStep() error {
	var o rollout.Order
	if err := json.NewDecoder(t.env.Stdin).Decode(&o); err != nil {
		return t.die("read the order: %v", err)
	}
	if o.Unchecked {
		t.set["D"] = "none"
	}
	return json.NewEncoder(t.env.Stdout).Encode(t.step(o))
}

// step carries out an order on this node, and prints nothing.
func (t *tool) step(o rollout.Order) (a rollout.Answer) {
	ctx, cancel := context.WithTimeout(t.ctx, o.Limit)
	defer cancel()
	quiet := &tool{ctx: ctx, env: t.env, name: t.name, set: t.set}
	quiet.env.Stderr = io.Discard
	var err error
	if o.Step == confchange.Check {
		err = quiet.checkOwn(o)
	} else {
		err = quiet.advance(o)
	}
	if err != nil {
		a.Error = strings.TrimPrefix(err.Error(), t.name+": ")
	}
	return a
}

// sum identifies a file, and tells nothing about its passwords.
func (t *tool) sum(cfg *config.Config) []byte {
	return rollout.KeysOf(t.env, cfg).Sum(config.Dump(cfg.Doc))
}

// checkOwn checks that this node has the file of the order, and can take it.
func (t *tool) checkOwn(o rollout.Order) error {
	const remedy = `copy the file there, or leave out -S`
	cfg, err := t.load(t.file(), "configuration")
	switch {
	case err != nil:
		return fmt.Errorf("%w; %s", err, remedy)
	case cfg.Version != o.Version:
		return fmt.Errorf("its %s has version %d, not %d; %s", t.file(), cfg.Version, o.Version, remedy)
	}
	p, err := t.check(cfg, "its configuration is not valid: run ccs_config_validate there")
	if err = cmp.Or(err, p.Err()); err != nil {
		return err
	}
	if !bytes.Equal(t.sum(cfg), o.Sum) {
		return fmt.Errorf("its %s has version %d too, but other content; %s", t.file(), cfg.Version, remedy)
	}
	return t.stage(cfg)
}

// check returns what the running cluster makes of a file. invalid is the error for one with faults.
func (t *tool) check(cfg *config.Config, invalid string) (p confchange.Plan, err error) {
	if err := t.validate(cfg, config.Options{OCF: localnode.OCF(t.ctx, t.env)}, invalid,
		(*config.Report).Valid); err != nil {
		return p, err
	}
	p, err = confcheck.Plan(t.ctx, t.env, cfg.Doc)
	if err == nil && p.Steps == nil {
		// corosync was not started from a cluster.conf, so there is nothing but its nodes to compare with.
		p = confchange.Compare(cfg, cfg, confchange.Cluster{})
		err = localnode.CheckIdentity(t.ctx, t.env, cfg, corosync.Config{Limit: callLimit})
	}
	if err != nil {
		return p, t.die("Not reloading, %v", err)
	}
	return p, nil
}

// stage keeps a file that has passed for the later steps: somebody may go on editing cluster.conf.
func (t *tool) stage(cfg *config.Config) error {
	return t.write(daemon.NextPath, cfg.Doc.Bytes(), 0o600)
}

// advance does a step after the check.
func (t *tool) advance(o rollout.Order) error {
	s, err := t.status()
	if err != nil {
		return err
	}
	local, _ := s.Node(s.Local)
	running, _ := t.load(config.RunningPath, "running configuration") // nil if no daemon has run yet
	cfg, err := t.load(daemon.NextPath, "checked configuration")
	if err != nil || cfg.Version != o.Version || o.Step == confchange.Settle {
		cfg = running
	}
	switch {
	case o.Step == confchange.Undo:
		return t.undo(local.Name, running, cfg)
	case cfg == nil || cfg.Version < o.Version:
		return fmt.Errorf("it has not taken version %d: run \"cman_tool version -r -S\" there", o.Version)
	}
	switch o.Step {
	case confchange.Write:
		return t.writeCorosync(cfg, local.Name)
	case confchange.Take:
		return t.take(running, cfg)
	case confchange.StartDisk, confchange.AwaitDisk, confchange.RestartDisk:
		return t.diskStep(o.Step, cfg, s)
	case confchange.Settle:
		return await(t.ctx, t.env.Clock, func() string { return t.unsettled(cfg) })
	}
	return fmt.Errorf("this release of haobox does not know the step %q: update it", o.Step)
}

// undo goes back to the running configuration. Both files may be nil.
func (t *tool) undo(local string, running, next *config.Config) (err error) {
	if err := t.env.FS.Remove(daemon.NextPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if running == nil || next == running {
		return nil
	}
	if running.Quorumd == nil && next.Quorumd != nil && systemd.Running() {
		err = systemd.Manager{}.Stop(t.ctx, diskUnit)
	}
	if text, _ := t.env.FS.ReadFile(corosyncconf.Path); corosyncconf.Ours(text) {
		err = cmp.Or(t.writeCorosync(running, local), err)
	}
	return err
}

// take makes next the running configuration. old may be nil.
func (t *tool) take(old, next *config.Config) error {
	if err := t.keepRunning(next); err != nil {
		return err
	}
	_ = t.env.FS.Remove(daemon.NextPath) // it is gone if two people activate the same file
	if old == nil || !confchange.MasterWinsEnds(old.Quorumd, next.Quorumd) {
		return nil
	}
	// This node needs the disk's votes before corosync raises the quorum.
	return await(t.ctx, t.env.Clock, func() string {
		d, err := t.daemons().DiskStatus(t.ctx)
		if !api.IsNotRunning(err) && !d.Vote {
			return "qdiskd does not vote"
		}
		return ""
	})
}

func (t *tool) daemons() api.Client { return api.NewClient(t.env.FS).WithLimit(8 * time.Second) }

// diskStep starts qdiskd, waits until it works with those of the other members, or does both after a stop.
func (t *tool) diskStep(step confchange.Step, cfg *config.Config, s cluster.Status) (err error) {
	if step == confchange.RestartDisk {
		err = systemd.Manager{}.Stop(t.ctx, diskUnit)
	}
	if err == nil && step != confchange.AwaitDisk {
		err = systemd.Manager{}.Start(t.ctx, diskUnit)
	}
	if err == nil && step != confchange.StartDisk {
		err = await(t.ctx, t.env.Clock, func() string { return t.diskMissing(cfg, s) })
	}
	if err != nil {
		return fmt.Errorf("%w; see \"journalctl -u haobox-qdiskd\"", err)
	}
	return nil
}

// diskMissing says why the disk cannot give its votes yet, or returns "".
func (t *tool) diskMissing(cfg *config.Config, s cluster.Status) string {
	d, err := t.daemons().DiskStatus(t.ctx)
	if err != nil {
		return "qdiskd does not answer"
	}
	for _, n := range s.Nodes {
		if n.State == cluster.NodeMember && !slices.Contains(d.Visible, int(n.ID)) {
			return "node " + n.Name +
				" is not seen on the quorum disk; all nodes need the same disk, and heuristics that pass"
		}
	}
	if d.Master == 0 || !d.Vote && (d.Master == int(s.Local) || !cfg.Quorumd.MasterWins) {
		return "the quorum disk has no master"
	}
	return ""
}

// unsettled says what does not use the file yet, or returns "".
func (t *tool) unsettled(cfg *config.Config) string {
	for _, name := range []api.Daemon{api.Fenced, api.Qdiskd, api.RGManager} {
		version, err := t.daemons().Refresh(t.ctx, name)
		if api.IsNotRunning(err) {
			continue
		}
		switch {
		case err != nil:
			return fmt.Sprintf("%s does not answer: %v", name, err)
		case version < cfg.Version:
			return fmt.Sprintf("%s uses version %d", name, version)
		case name == "qdiskd" && cfg.Quorumd == nil:
			return "qdiskd has not ended"
		}
	}
	c, err := t.daemons().Changeover(t.ctx)
	switch {
	case api.IsNotRunning(err):
		return ""
	case err != nil:
		return fmt.Sprintf("rgmanager does not answer: %v", err)
	case c.Version != 0 && c.Version < cfg.Version:
		return fmt.Sprintf("rgmanager uses version %d", c.Version)
	case len(c.Services) > 0:
		return strings.Join(c.Services, ", ") + ` has not changed over; "haobox why" says what it does`
	}
	return ""
}

// await waits until missing returns "", or ctx ends.
func await(ctx context.Context, clock platform.Clock, missing func() string) error {
	last := "no answer"
	for {
		switch what := missing(); {
		case what == "":
			return nil
		case ctx.Err() == nil:
			last = what
		}
		if clock.Sleep(ctx, settleEvery) != nil {
			return errors.New("timed out: " + last)
		}
	}
}
