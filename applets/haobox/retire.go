// This file has the commands that remove or replace a node, and that destroy the cluster.

package haobox

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/node/lifecycle"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
)

// retireCommands has the actions of those commands. nodes.go declares "node remove" and "node replace".
type retireCommands struct{ connection }

// destroy returns the command "haobox cluster destroy". It also works through --server, and has a --dry-run that
// declines the confirmation.
func (rc retireCommands) destroy() *cli.Command {
	return rc.remote(rc.withDeclinedRun(&cli.Command{
		Name: "destroy", Usage: "stop all services and remove the cluster from all nodes",
		Description: "Asks for confirmation, and keeps a backup on this machine. Application data is not touched. " +
			`Afterwards, each machine is ready for "haobox init", "haobox join" or "haobox cluster restore".`,
		Flags: []cli.Flag{
			jsonFlag(), yesFlag(), moveLimitFlag("how long to wait for each service to stop"),
			&cli.BoolFlag{Name: "local",
				Usage: "wipe only this machine, for example if it was down when it was removed"},
		},
		Action: action(0, 0, rc.destroyCluster),
	}))
}

// printRetirement prints the result of an operation under the headline done, and returns failure, the operation's
// error. An operation that was carried out only in part lists the remaining work in r.Left, and also fails. Its result
// is printed too. After any other failure nothing is printed, so done may be meaningless then.
func (rc retireCommands) printRetirement(c *cli.Context, r lifecycle.Retirement, failure error, done string) error {
	if failure != nil && r.Left == nil {
		return failure
	}
	r.Node, r.Done = "", nil // Only the web console shows these, so they stay out of the JSON.
	lines := append([]string{done}, r.Notes...)
	if r.Passwords != nil {
		lines = append(lines,
			"Change these passwords, which that machine had access to:\n  "+strings.Join(r.Passwords, "\n  "))
	}
	if r.Backup != "" {
		lines = append(lines, fmt.Sprintf(`To bring it back, run "haobox cluster restore %s". `+
			"That file contains its secrets.", shell.Word(r.Backup)))
	}
	if r.Join != "" {
		lines = append(lines, "On the new machine, run:", r.Join)
	}
	return cmp.Or(rc.result(c, r, strings.Join(lines, "\n")+"\n"), failure)
}

// moveWait returns the value of moveLimitFlag, which may be its default.
func moveWait(c *cli.Context) clusterops.Waiting {
	return clusterops.Waiting{WaitSeconds: new(c.Duration("wait").Seconds())}
}

func removalRequest(c *cli.Context) lifecycle.RemovalRequest {
	return lifecycle.RemovalRequest{Node: c.Args().First(), Waiting: moveWait(c)}
}

func (rc retireCommands) removeNode(c *cli.Context) error {
	in := removalRequest(c)
	r, err := callLong(c, rc.connection, lifecycle.RemoveNode, in)
	done := in.Node + " was removed, and is no longer trusted."
	switch {
	case !r.Changed:
		done = in.Node + " was already removed."
	case r.Left != nil:
		done = in.Node + " was removed, but some of its access could not be revoked."
	}
	return rc.printRetirement(c, r, err, done)
}

func (rc retireCommands) replaceNode(c *cli.Context) error {
	in := removalRequest(c)
	r, err := callLong(c, rc.connection, lifecycle.ReplaceNode, in)
	done := " has left. The new machine needs the same name and address, and the same fence settings must work for it."
	if r.Left != nil {
		done = " has left, but is still trusted. Fix that, and repeat this command."
	}
	return rc.printRetirement(c, r, err, "The old "+in.Node+done)
}

func (rc retireCommands) destroyCluster(c *cli.Context) (err error) {
	var r lifecycle.Retirement
	wiped := "this machine"
	if c.Bool("local") {
		r, err = call(c, rc.connection, lifecycle.DestroyLocal, rpc.None{})
	} else {
		in := lifecycle.Destruction{ClusterRequest: lifecycle.ClusterRequest{Waiting: moveWait(c)}}
		r, err = callLong(c, rc.connection, lifecycle.Destroy, in)
		wiped = strings.Join(r.Wiped, ", ")
	}
	done := "The cluster was removed from " + wiped + "."
	switch {
	case !r.Changed:
		done = "This machine is not part of a cluster."
	case wiped == "":
		done = "The services are stopped, but no node was wiped."
	}
	return rc.printRetirement(c, r, err, done)
}
