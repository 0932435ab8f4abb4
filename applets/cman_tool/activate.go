//go:build linux

// This file takes all members through the steps of a new configuration; see docs/adr/0062.

package cmantool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// stepLimit bounds a step on a member, beyond two token timeouts for the quorum disk to elect
	// a master. Our choice: most services stop and start within it.
	stepLimit = 2 * time.Minute
	// loadLimit bounds the wait for corosync on all members after a reload, which takes milliseconds.
	loadLimit = 30 * time.Second
)

// activation is one "cman_tool version -r".
type activation struct {
	*tool
	cfg  *config.Config
	plan confchange.Plan
	// before is the cluster at the beginning.
	before cluster.Status

	order   rollout.Order
	members *rollout.Members
	// nodes are the members that take orders, this one included.
	nodes []cluster.NodeID
}

// run checks the file on all members, and then does the steps.
func (a *activation) run() error {
	e, err := a.open()
	if err != nil {
		return err
	}
	defer e.Close()
	if a.members, err = rollout.Call(a.ctx, e); err != nil {
		return a.die("Not reloading, %v", err)
	}
	defer a.members.Close()
	var silent []string
	for _, n := range a.before.Nodes {
		if n.ID == a.before.Local || a.members.Listens(n.ID) {
			a.nodes = append(a.nodes, n.ID)
		} else if n.State == cluster.NodeMember {
			silent = append(silent, n.Name)
		}
	}
	if silent != nil && slices.ContainsFunc(a.plan.Differences, func(d confchange.Difference) bool {
		return d.Class == confchange.Steps
	}) {
		return a.refuse(
			fmt.Errorf("the change needs steps on all members, and no daemon answers on %s: start haobox-fenced there",
				strings.Join(silent, ", ")))
	}
	a.order = rollout.Order{Version: a.cfg.Version, Limit: stepLimit + 2*a.cfg.Totem.Token,
		Unchecked: a.has("D") && !strings.HasPrefix(a.set["D"], "f")}
	steps := a.plan.Steps
	// Up to Write nothing is in force, so a failure can be undone.
	if i := slices.Index(steps, confchange.Write); i >= 0 {
		if err := a.makeReady(steps[:i+1]); err != nil {
			if undo := a.do(confchange.Undo, a.nodes...); undo != nil {
				fmt.Fprintf(a.env.Stderr, "%s: %v\n", a.name, undo)
			}
			return a.refuse(err)
		}
		steps = steps[i+1:]
	}
	if err := a.commit(steps); err != nil {
		return a.die("Error loading configuration in corosync/cman: version %d is not in force everywhere: %v",
			a.cfg.Version, err)
	}
	return nil
}

func (a *activation) makeReady(steps []confchange.Step) error {
	a.order.Sum = a.sum(a.cfg)
	others := slices.DeleteFunc(slices.Clone(a.nodes), func(id cluster.NodeID) bool { return id == a.before.Local })
	err := cmp.Or(a.stage(a.cfg), a.do(confchange.Check, others...))
	for _, step := range steps {
		if err == nil {
			err = a.do(step, a.nodes...)
		}
	}
	return err
}

// commit goes on after a failure, so that as many members as possible agree.
func (a *activation) commit(steps []confchange.Step) (err error) {
	for _, step := range steps {
		switch step {
		case confchange.Reload:
			err = cmp.Or(err, a.reloadCorosync())
		case confchange.RestartDisk:
			err = cmp.Or(err, a.restartDisk())
		default:
			err = cmp.Or(err, a.do(step, a.nodes...))
		}
	}
	s, unknown := a.status()
	if behind := a.behind(s); len(behind) > 0 {
		err = cmp.Or(err,
			fmt.Errorf("no daemon could be told on %s: run \"cman_tool version -r -S\" there",
				strings.Join(behind, ", ")))
	}
	return cmp.Or(err, unknown)
}

// do has nodes do a step at the same time. The error names those where it has failed.
func (a *activation) do(step confchange.Step, nodes ...cluster.NodeID) error {
	o, local := a.order, a.before.Local
	o.Step = step
	var own rollout.Answer
	var working sync.WaitGroup
	if slices.Contains(nodes, local) {
		working.Go(func() { own = a.step(o) })
	}
	answers := a.members.Ask(a.ctx, o,
		slices.DeleteFunc(slices.Clone(nodes), func(id cluster.NodeID) bool { return id == local }))
	working.Wait()
	answers[local] = own
	var faults []string
	for _, n := range a.before.Nodes {
		if why := answers[n.ID].Error; why != "" {
			faults = append(faults, fmt.Sprintf("node %s (%s): %s", n.Name, step, why))
		}
	}
	if faults == nil {
		return nil
	}
	return errors.New(strings.Join(faults, "; "))
}

// restartDisk stops at the first failure: the same would happen to the next member.
func (a *activation) restartDisk() error {
	for _, id := range a.nodes {
		if err := a.do(confchange.RestartDisk, id); err != nil {
			return fmt.Errorf("%w; correct that, then restart haobox-qdiskd on one member after the other", err)
		}
	}
	return nil
}

// reloadCorosync reloads corosync on all members, and waits for those that have written its file.
func (a *activation) reloadCorosync() error {
	ctx, cancel := context.WithTimeout(a.ctx, loadLimit)
	defer cancel()
	c, err := corosync.DialCfg(ctx, corosync.Config{Limit: callLimit})
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.Reload(ctx); err != nil {
		return fmt.Errorf("reload corosync: %w; see its log", err)
	}
	told := a.before
	told.Nodes = slices.DeleteFunc(slices.Clone(told.Nodes), func(n cluster.NodeStatus) bool {
		return !slices.Contains(a.nodes, n.ID)
	})
	return await(ctx, a.env.Clock, func() string {
		if behind := a.behind(told); len(behind) > 0 {
			return "corosync has not loaded it on " + strings.Join(behind, ", ") + "; see its log there"
		}
		return ""
	})
}

// behind returns the members whose corosync is not known to have the version.
func (a *activation) behind(s cluster.Status) (names []string) {
	cmap, err := corosync.DialCMap(a.ctx, corosync.Config{Limit: callLimit})
	if err == nil {
		defer cmap.Close()
	}
	for _, n := range s.Nodes {
		key, version := fmt.Sprintf("runtime.members.%d.config_version", n.ID), uint64(0)
		if n.ID == s.Local {
			key = "totem.config_version"
		}
		if err == nil {
			version, _ = cmap.Uint(a.ctx, key) // unknown counts as behind
		}
		if n.State == cluster.NodeMember && version < uint64(a.cfg.Version) {
			names = append(names, n.Name)
		}
	}
	return names
}
