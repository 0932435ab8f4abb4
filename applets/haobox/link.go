package haobox

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/cluster/link"
)

// linkCommands are the subcommands of "haobox cluster link".
type linkCommands struct{ connection }

func (lc linkCommands) command() *cli.Command {
	return &cli.Command{Name: "link", Usage: "add or remove a redundant heartbeat link", Subcommands: []*cli.Command{{
		Name: "add", Usage: "add a heartbeat link between all nodes", ArgsUsage: "NODE=ADDRESS...",
		Description: "Example: haobox cluster link add n1=198.51.100.11 n2=198.51.100.12\n\n" +
			"Every node must be online, and must already have its address. Nothing is restarted. " +
			"If corosync does not connect the link between all nodes, it is removed again. " +
			"Run the same command again to test a link that exists.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "no-firewall", Usage: "do not open the link's ports in firewalld"},
			dryRunFlag(), jsonFlag(),
		},
		Action: action(1, anyNumber, lc.add),
	}, {
		Name: "remove", Usage: "remove the last heartbeat link, and close its port in firewalld", ArgsUsage: "NUMBER",
		Description: `The second link has the number 1; "corosync-cfgtool -s" lists them. ` +
			"The command refuses if the remaining links do not connect all members.",
		Flags: []cli.Flag{dryRunFlag(), jsonFlag()}, Action: action(1, 1, lc.remove),
	}}}
}

func (lc linkCommands) add(c *cli.Context) error {
	in := link.Addition{
		Addresses: map[string]string{}, NoFirewall: c.Bool("no-firewall"), ChangeOptions: changeOptions(c),
	}
	// The history of cluster.conf gets the command with all its operands. changeOptions would name only the first.
	in.Reason = c.Command.HelpName + " " + strings.Join(c.Args().Slice(), " ")
	for _, word := range c.Args().Slice() {
		node, address, isPair := strings.Cut(word, "=")
		if !isPair {
			return usage(c, "'%s' is not NODE=ADDRESS; write it like n1=198.51.100.11", word)
		}
		if _, repeated := in.Addresses[node]; repeated {
			return usage(c, "node %s is given twice", node)
		}
		in.Addresses[node] = address
	}
	out, err := call(c, lc.connection, link.Add, in)
	if err != nil {
		return err
	}
	verdict := "is connected between all nodes"
	if !out.Connected { // Outside a dry run, a link that does not connect is an error.
		verdict = "is not tested in a dry run"
	}
	return lc.result(c, out, changeText(out.Change)+outcomeText(out.Change, in.Check)+
		fmt.Sprintf("Link %d (UDP port %d) %s.\n", out.Link, out.Port, verdict))
}

func (lc linkCommands) remove(c *cli.Context) error {
	number, err := strconv.Atoi(c.Args().First())
	if err != nil {
		return usage(c, "'%s' is not the number of a link; the second link has the number 1", c.Args().First())
	}
	change, err := call(c, lc.connection, link.Remove, link.Removal{Link: number, ChangeOptions: changeOptions(c)})
	return lc.printChange(c, change, err)
}
