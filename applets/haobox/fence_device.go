// This file has "haobox fence add", "set", "remove" and "show".

package haobox

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/fencedevice"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/argv"
)

// deviceCommands are the commands of "haobox fence" that are about one device.
type deviceCommands struct {
	connection
	// nodes and unset are the values of those options.
	nodes, unset []string
}

// These are the values of the parameter add, for "haobox fence add" and "haobox fence set".
const addDevice, setDevice = true, false

const deviceHelp = "Each KEY=VALUE is an option of the fence agent. Do not put a password on the command line: " +
	"use password= without a value, and you are prompted for it. It is stored as a secret. " +
	"Nothing changes unless the device works for its nodes."

func (d *deviceCommands) commands() []*cli.Command {
	return []*cli.Command{{
		Name: "show", Usage: "show the options and the nodes of a fence device", ArgsUsage: "DEVICE",
		Flags: []cli.Flag{jsonFlag()}, Action: action(1, 1, d.show),
	}, {
		Name: "add", Usage: "test a new fence device, and add it", ArgsUsage: "DEVICE AGENT [KEY=VALUE...]",
		Description: "Example: haobox fence add pdu fence_apc ip=pdu1 username=apc --node n1=3 --node " +
			"n2=4\n\nWithout --node, the device is used for all nodes. " +
			"It is tried after their existing devices.\n" + deviceHelp,
		Flags: d.flags(), Action: d.change(addDevice),
	}, {
		Name: "set", Usage: "change a fence device, its password or its nodes", ArgsUsage: "DEVICE [KEY=VALUE...]",
		Description: "Example: haobox fence set fence ip=vm2.example.org password=\n\n" + deviceHelp,
		Flags: append(d.flags(), &cmdline.FuncFlag{
			Name: "unset", Arg: "KEY", Usage: "remove this option from the device",
			Set: cmdline.NeverFails(func(key string) { d.unset = append(d.unset, key) }),
		}),
		Action: d.change(setDevice),
	}, d.trustCommand(), {
		Name: "rekey", Usage: "replace the ssh key for the libvirt hosts, on the hosts and on all nodes",
		Flags: []cli.Flag{jsonFlag()}, Action: action(0, 0, d.rekey),
	}, {
		Name: "remove", Usage: "remove a fence device from the cluster, or from some nodes",
		ArgsUsage: "DEVICE [NODE...]",
		Flags: []cli.Flag{dryRunFlag(), yesFlag(), jsonFlag(),
			&cli.BoolFlag{Name: "force", Usage: "remove the device even if that leaves a node without fencing"}},
		Action: action(1, anyNumber, d.remove),
	}}
}

func (d *deviceCommands) flags() []cli.Flag {
	return []cli.Flag{
		&cmdline.FuncFlag{
			Name: "node", Arg: "NODE[=PORT][,KEY=VALUE...]",
			Usage: "use the device for this node, with these options; may be repeated",
			Set:   cmdline.NeverFails(func(word string) { d.nodes = append(d.nodes, word) }),
		},
		&cli.StringFlag{Name: "method",
			Usage: "add the device to this `METHOD`; all devices of a method must succeed"},
		&cli.BoolFlag{Name: "first", Usage: "try the device's method before all others"},
		&cli.BoolFlag{Name: "force", Usage: "make the change even if the device does not respond"},
		dryRunFlag(), jsonFlag(),
	}
}

// input returns what the command line says. No error repeats a word that may be a password. It goes on after a
// fault, so that it always hides the passwords from the list of processes.
func (d *deviceCommands) input(c *cli.Context, add bool) (in fencedevice.DeviceEdit, fault error) {
	in.Spec = fencedevice.Spec{Name: c.Args().First(), Method: c.String("method"), First: c.Bool("first")}
	in.Unset, in.ChangeOptions = d.unset, changeOptions(c)
	words := c.Args().Tail()
	if add { // change has required two operands, so the agent's name is there.
		words = append([]string{"agent=" + words[0]}, words[1:]...)
	}
	lacksAgent := add && strings.Contains(c.Args().Get(1), "=")
	if strings.Contains(in.Name, "=") || lacksAgent {
		fault = fmt.Errorf("an argument is missing: %s %s", c.Command.HelpName, c.Command.ArgsUsage)
	}
	for _, word := range words {
		args, err := config.ParseArgs([]string{word})
		if err != nil {
			fault = errors.New("the options of a fence agent have the form KEY=VALUE")
		}
		in.Spec.Options = append(in.Spec.Options, args...)
	}
	for _, word := range d.nodes {
		use, err := fencedevice.ParseUse(word)
		in.Nodes = append(in.Nodes, use)
		fault = cmp.Or(fault, err)
	}
	for _, a := range in.AllOptions() {
		if fencedevice.IsInline(a) {
			argv.Hide(a.Value)
			fault = fmt.Errorf("other users can see the command line; use %s= without a value to be prompted for it",
				a.Name)
		}
	}
	return in, fault
}

// change returns the action of add or set. It asks for the passwords that the node reports as missing.
func (d *deviceCommands) change(add bool) cli.ActionFunc {
	least, op := 1, fencedevice.Set
	if add {
		least, op = 2, fencedevice.Add
	}
	return action(least, anyNumber, func(c *cli.Context) error {
		in, err := d.input(c, add)
		if err != nil {
			return usage(c, "%w", err)
		}
		out, err := call(c, d.connection, op, in)
		if len(out.Missing) > 0 { // The node has refused the request for that reason, so complete and repeat it.
			if err := d.supplyPasswords(c, &in, out.Missing); err != nil {
				return err
			}
			out, err = call(c, d.connection, op, in)
		}
		return d.report(c, out, err)
	})
}

// supplyPasswords prompts for the missing passwords, and puts them into the request.
func (d *deviceCommands) supplyPasswords(
	c *cli.Context, in *fencedevice.DeviceEdit, missing []fencedevice.MissingPassword,
) error {
	for _, p := range missing {
		value, err := d.askSecret(c)(p.Prompt)
		_, named := secrets.Named(value) // A value of the form secret:NAME would be taken for a reference.
		unusable := named || value == ""
		if err == nil && unusable {
			err = errors.New("it is empty, or refers to a secret")
		}
		if err != nil {
			return fmt.Errorf("read the %s: %w", p.Prompt, err)
		}
		in.Supply(p, value)
	}
	return nil
}

// report prints the result of add, set or trust, and returns its error. out.Active says that all members have the
// changed device. The result is then printed even with an error, which only says that the device's test has failed.
func (d *deviceCommands) report(c *cli.Context, out fencedevice.DeviceResult, err error) error {
	text := strings.TrimPrefix(out.Note+"\n", "\n") // It is "" without a note.
	switch {
	case !out.Active && err != nil:
		return err
	case !out.Active:
		return d.result(c, out.Change, cmp.Or(text, reviewedText(c, out.Change)))
	}
	for _, row := range out.Proofs {
		text += strings.TrimSuffix(fmt.Sprintf("%s: %s: %s", row.Node, row.State, row.Detail), ": ") + "\n"
	}
	text += "The fence device " + c.Args().First() + " is active on all members.\n"
	return cmp.Or(d.result(c, out.Change, text), err)
}

func (d *deviceCommands) rekey(c *cli.Context) error {
	out, err := call(c, d.connection, fencedevice.Rekey, rpc.None{})
	if err != nil {
		return err
	}
	return d.result(c, out, "All nodes use the new ssh key, and the hosts refuse the old one.\n")
}

func deviceName(c *cli.Context) fencedevice.DeviceName {
	return fencedevice.DeviceName{Name: c.Args().First()}
}

func (d *deviceCommands) remove(c *cli.Context) error {
	change, err := call(c, d.connection, fencedevice.Remove,
		fencedevice.DeviceRemoval{DeviceName: deviceName(c), Nodes: c.Args().Tail(), ChangeOptions: changeOptions(c)})
	if err != nil {
		return err
	}
	for _, note := range change.Notes {
		if !c.Bool("dry-run") {
			d.progress(note)
		}
	}
	return d.result(c, change, reviewedText(c, change))
}

func (d *deviceCommands) show(c *cli.Context) error {
	info, err := call(c, d.connection, fencedevice.Show, deviceName(c))
	if err != nil {
		return err
	}
	text := fmt.Sprintf("device   %s\nagent    %s\noptions  %s\n", info.Name, info.Agent,
		cmp.Or(pairs(info.Options), "-"))
	label := "nodes"
	for _, n := range info.Nodes {
		line := fmt.Sprintf("%-9s%s  method %d (%s)  %s", label, n.Node, n.Level, n.Method, pairs(n.Options))
		text, label = text+strings.TrimRight(line, " ")+"\n", "" // Only the first node's line has the label.
	}
	return d.result(c, info, text)
}
