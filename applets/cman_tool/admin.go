//go:build linux

package cmantool

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// admin is kill, expected and votes.
func (t *tool) admin() error {
	switch {
	case t.command == "kill" && len(t.names) == 0:
		return t.die("No node name specified")
	case t.command == "expected" && !t.has("e"):
		return t.die("expected votes must be given with -e")
	case t.command == "votes" && !t.has("v"):
		return t.die("votes must be given with -v")
	}
	e, err := t.open()
	if err != nil {
		return err
	}
	defer e.Close()
	do := e.(cluster.Admin)
	switch t.command {
	case "expected":
		if err := do.SetExpected(t.ctx, t.numbers["e"]); err != nil {
			return t.die("can't set expected votes: %s", text(err))
		}
		t.env.Log.Warn(fmt.Sprintf("expected votes set to %d by hand", t.numbers["e"]))
	case "votes":
		return t.setVotes(e, do)
	case "kill":
		for _, name := range t.names {
			node, err := t.find(e, name)
			if err == nil {
				err = do.Kill(t.ctx, node.ID, "cman_tool kill")
			}
			if err != nil {
				fmt.Fprintf(t.env.Stderr, "Can't kill node %s : %s\n", name, text(err))
			}
		}
	}
	return nil
}

// setVotes changes the votes of the named node, or of this one.
func (t *tool) setVotes(e cluster.Engine, do cluster.Admin) (err error) {
	node := e.Local()
	if len(t.names) > 0 {
		if node, err = t.find(e, t.names[0]); err != nil {
			return t.die("Can't set votes for node %s : %s", t.names[0], text(err))
		}
	}
	if err := do.SetVotes(t.ctx, node.ID, t.numbers["v"]); err != nil && len(t.names) > 0 {
		return t.die("Can't set votes for node %s : %s", node.Name, text(err))
	} else if err != nil {
		return t.die("can't set votes: %s", text(err))
	}
	return nil
}

// find returns the node of a name.
func (t *tool) find(e cluster.Engine, name string) (cluster.Node, error) {
	s, err := e.Status(t.ctx)
	if err != nil {
		return cluster.Node{}, err
	}
	for _, n := range s.Nodes {
		if n.Name == name {
			return n.Node, nil
		}
	}
	return cluster.Node{}, cluster.ErrNotMember
}

// withTimeout applies the limit of -t, if there is one.
func (t *tool) withTimeout() (context.Context, context.CancelFunc) {
	if n := t.numbers["t"]; n > 0 {
		return context.WithTimeout(t.ctx, time.Duration(n)*time.Second)
	}
	return t.ctx, func() {}
}

// wait waits for membership, with -q for quorum, at most -t seconds. grace is
// how long corosync may be missing before that is an error.
func (t *tool) wait(grace time.Duration) error {
	ctx, cancel := t.withTimeout()
	defer cancel()
	begin, linked, told := t.env.Clock.Now(), time.Time{}, false
	for {
		e, err := t.connect(ctx)
		if err == nil {
			s, serr := e.Status(ctx)
			e.Close()
			if serr == nil && (s.Quorate || !t.has("q")) {
				return nil
			}
			if now := t.env.Clock.Now(); serr == nil && !told && now.Sub(begin) >= hintAfter {
				told = t.explainWait(ctx, s, now, &linked)
			}
		} else if t.env.Clock.Now().Sub(begin) >= grace && ctx.Err() == nil && !activating(ctx) {
			return t.cannotOpen(err)
		}
		if t.env.Clock.Sleep(ctx, pollEvery) != nil {
			if t.ctx.Err() != nil {
				return t.ctx.Err()
			}
			return exit.Errorf(exitTimeout, "%s: Timed-out waiting for cluster", t.name)
		}
	}
}

// activating reports whether systemd is still starting corosync.
func activating(ctx context.Context) bool {
	return unitIs(ctx, configUnit, "activating") || unitIs(ctx, corosyncUnit, "activating")
}

// strangers are the nodes that corosync has a link to, and that are not members.
func strangers(s cluster.Status, linked []cluster.NodeID) (names []string) {
	for _, n := range s.Nodes {
		if n.State != cluster.NodeMember && slices.Contains(linked, n.ID) {
			names = append(names, n.Name)
		}
	}
	return names
}

// waitsFor says what a cluster without quorum waits for.
func waitsFor(s cluster.Status, strange []string) string {
	var missing []string
	for _, n := range s.Nodes {
		if n.State != cluster.NodeMember {
			missing = append(missing, n.Name)
		}
	}
	text := fmt.Sprintf("waiting for quorum, %d of %d votes", s.Total, s.Needed)
	if s.Total >= s.Needed {
		text = "waiting for quorum: all nodes must be there at the first start"
	}
	if len(missing) > 0 {
		text += "; missing: " + strings.Join(missing, ", ")
	}
	switch {
	case len(strange) > 0:
		text += fmt.Sprintf(". %s can be reached, but corosync there does not join this one: "+
			"is its byte order, version or configuration another one?", strings.Join(strange, ", "))
	case s.TwoNode && len(missing) == 1:
		text += fmt.Sprintf(`. To start without %s, make sure that it is off and run "cman_tool expected -e 1"`,
			missing[0])
	}
	return text
}

// linked are the nodes to which corosync has a link.
func (t *tool) linked(ctx context.Context) []cluster.NodeID {
	if !localnode.OnCorosync(t.env) {
		return nil
	}
	ids, _ := engine.Linked(ctx, corosync.Config{Limit: callLimit}) // not known is none
	return ids
}

// services shows the groups.
func (t *tool) services() error {
	res, err := t.env.Runner.Run(t.ctx, platform.Cmd{Path: "group_tool", Args: []string{"group_tool", "ls"},
		Stdout: t.env.Stdout, Stderr: t.env.Stderr, Limit: callLimit})
	if err != nil {
		return t.die("Unable to invoke group_tool")
	}
	if !res.OK() {
		return exit.With(max(res.ExitCode, exitError))
	}
	return nil
}

// debug switches corosync's debug messages: any bit of the mask is on.
func (t *tool) debug() error {
	mask, err := strconv.ParseUint(t.set["d"], 0, 32)
	if t.set["d"] != "" && err != nil {
		return t.die("argument to d (%s) is not an integer", t.set["d"])
	}
	c, err := corosync.DialCMap(t.ctx, corosync.Config{Limit: callLimit})
	if err != nil {
		return t.cannotOpen(err)
	}
	defer c.Close()
	value := "off"
	if mask != 0 {
		value = "on"
	}
	if err := c.Set(t.ctx, "logging.debug", corosync.Text(value)); err != nil {
		return t.die("Error setting debug: %v", err)
	}
	return nil
}

// explainWait says why there is no quorum yet, unless a node may be about to join.
// linked remembers since when such a node has had a link.
func (t *tool) explainWait(ctx context.Context, s cluster.Status, now time.Time, linked *time.Time) (told bool) {
	unknown := strangers(s, t.linked(ctx))
	if len(unknown) == 0 || linked.IsZero() {
		*linked = now
	}
	told = len(unknown) == 0 || now.Sub(*linked) >= strangerAfter
	if told {
		fmt.Fprintf(t.env.Stderr, "%s: %s\n", t.name, waitsFor(s, unknown))
	}
	return told
}
