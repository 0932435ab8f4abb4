//go:build linux

package cmantool

import (
	"fmt"
	"io"
	"strconv"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/internal/layout"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/corosync"
)

// This file has the commands of cman_tool that change the running cluster, and "services". t.has, t.set and t.numbers
// know the options by their letter, and t.names has the values of -n. t.die only returns an error; it does not exit.

// admin runs the commands kill, expected and votes. If a node cannot be killed, it prints that and still succeeds.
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
	if err := t.refuseDiskMaster(); err != nil {
		return t.die("can't change the votes: %v", err)
	}
	control := e.(cluster.Admin) // Both corosync and the embedded engine implement it.
	switch t.command {
	case "expected":
		t.warnOfSigns()
		if err := control.SetExpected(t.ctx, t.numbers["e"]); err != nil {
			return t.die("can't set expected votes: %s", errnoText(err))
		}
		t.env.Log.Warn(fmt.Sprintf("expected votes set to %d by hand", t.numbers["e"]))
	case "votes":
		return t.setVotes(e, control)
	case "kill":
		for _, name := range t.names {
			node, err := t.find(e, name)
			if err == nil {
				err = control.Kill(t.ctx, node.ID, "cman_tool kill")
			}
			if err != nil {
				fmt.Fprintf(t.env.Stderr, "Can't kill node %s : %s\n", name, errnoText(err))
			}
		}
	}
	return nil
}

// refuseDiskMaster fails if a missing node is still running as the master of the quorum disk. That node's side of a
// split cluster may be running the services. If "expected" or "votes" gave quorum to this side too, the services could
// run twice. "kill" cannot give quorum, so it is always allowed.
//
// This is only a safeguard for the administrator, who answers for the missing nodes. These commands are the way out
// when much is broken, so they go on if the state of the cluster or the disk cannot be read.
func (t *tool) refuseDiskMaster() error {
	if t.command == "kill" {
		return nil
	}
	facts, _ := status.Facts(t.ctx, t.env, localnode.CallLimit) // After an error, no node is awaited.
	return status.RefuseDiskMaster(t.ctx, t.env, facts.Awaited()...)
}

// warnOfSigns prints a warning if a missing node that the cluster is waiting for shows a sign of life.
func (t *tool) warnOfSigns() {
	facts, _ := status.Facts(t.ctx, t.env, localnode.CallLimit) // After an error, no node is awaited.
	nodes := facts.Awaited()
	const noSign = 0
	sign := status.SignsOf(t.ctx, t.env, nodes...).Strongest(nodes...)
	if sign.Liveness != noSign {
		fmt.Fprintf(t.env.Stderr, "cman_tool: warning: %s, so services may be running there\n", sign.Text)
	}
}

// setVotes changes the votes of the named node, or of this one.
func (t *tool) setVotes(e cluster.Engine, control cluster.Admin) (err error) {
	node := e.Local()
	if len(t.names) > 0 {
		if node, err = t.find(e, t.names[0]); err != nil {
			return t.die("Can't set votes for node %s : %s", t.names[0], errnoText(err))
		}
	}
	err = control.SetVotes(t.ctx, node.ID, t.numbers["v"])
	switch {
	case err == nil:
		return nil
	case len(t.names) > 0:
		return t.die("Can't set votes for node %s : %s", node.Name, errnoText(err))
	}
	return t.die("can't set votes: %s", errnoText(err))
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

// services prints the fence domain, as the original did through group_tool, which no longer exists.
func (t *tool) services() error {
	domain, err := api.GetFenceDomain.Call(t.ctx, api.NewClient(t.env.FS))
	if err != nil {
		return t.die("query the fence domain: %w", err)
	}
	if !domain.Joined {
		return t.die("%s", layout.NotJoined)
	}
	if hint := layout.FenceDomainHint(domain); hint != "" {
		defer t.warn(hint) // It goes below the listing.
	}
	if _, err := io.WriteString(t.env.Stdout, layout.FenceDomain(domain)+"\n"); err != nil {
		return t.die("write the output: %v", err)
	}
	return nil
}

// debug turns corosync's debug messages on if any bit of the mask of -d is set, and otherwise off.
func (t *tool) debug() error {
	mask, err := strconv.ParseUint(t.set["d"], 0, 32)
	if t.set["d"] != "" && err != nil {
		return t.die("argument to d (%s) is not an integer", t.set["d"])
	}
	c, err := corosync.DialCMap(t.ctx, corosync.Config{Limit: localnode.CallLimit})
	if err != nil {
		return t.fail(localnode.CannotConnect(t.env, err))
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
