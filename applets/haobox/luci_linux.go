package haobox

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/luci/lucihost"
)

// luciCommands is "haobox cluster luci enable" and "haobox cluster luci disable". luci is the web console, and ricci
// is its agent on each node.
type luciCommands struct{ terminal }

func (l luciCommands) command() *cli.Command {
	return &cli.Command{
		Name: "luci", Usage: "enable or disable the web console on this node",
		Subcommands: []*cli.Command{{
			Name: "enable", Usage: "start luci here and ricci on all members, and print the address and a login",
			Description: "You do not need the nodes' passwords. Run it again after a node has joined, " +
				"or if one was down.",
			Flags: []cli.Flag{jsonFlag()}, Action: l.enable,
		}, {
			Name: "disable", Usage: "stop luci here, and revoke the nodes' trust in it",
			Flags: []cli.Flag{jsonFlag()}, Action: l.disable,
		}},
	}
}

func (l luciCommands) onNode() lucihost.OnNode {
	return lucihost.OnNode{Cluster: clusterTrust(l.env), Progress: l.progress}
}

func (l luciCommands) enable(c *cli.Context) error {
	if err := operands(c, 0, 0); err != nil {
		return err
	}
	r, err := l.onNode().Enable(c.Context)
	if err != nil {
		return failed(c, err)
	}
	login := "Log in as before. \"luci --set-password USER --admin\" sets a new password.\n"
	if r.Password != "" { // There is one only if this call has made the account.
		login = fmt.Sprintf("Log in as %s with the password %s\nIt will not be shown again; "+
			"change it under Preferences.\n", r.User, r.Password)
	}
	err = l.result(c, r, fmt.Sprintf("luci serves cluster %s (%s) at %s\n"+
		"Its certificate has the SHA-256 fingerprint %s\n%s",
		r.Cluster, strings.Join(r.Nodes, ", "), r.URL, r.Fingerprint, login))
	// r.Left says which steps have failed. luci works without them, so its address was printed first.
	if err == nil && r.Left != nil {
		err = fmt.Errorf("%s; fix that, and run this command again", strings.Join(r.Left, "; "))
	}
	return failed(c, err) // failed passes nil on.
}

func (l luciCommands) disable(c *cli.Context) error {
	if err := operands(c, 0, 0); err != nil {
		return err
	}
	r, err := l.onNode().Disable(c.Context)
	if err != nil {
		return failed(c, err)
	}
	if len(r.Missed) > 0 { // These nodes could not be told. The error names only the first.
		return failed(c, fmt.Errorf("luci is stopped, but node %s may trust it until that node joins again: %s",
			r.Missed[0].Node, r.Missed[0].Why))
	}
	return l.result(c, r, "luci is stopped, and the nodes no longer trust it.\n")
}
