// This file has "haobox fence add", "set", "remove" and "show".

package haobox

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/fencedevice"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing/ondemand"
	"github.com/haobox/haobox/platform/argv"
)

// deviceCommands are the commands of "haobox fence" that are about one device.
type deviceCommands struct {
	connection
	// nodes and unset are the values of those options.
	nodes, unset []string
}

const deviceHelp = "KEY=VALUE are options of the agent. A password is never given here: password= without a value\n" +
	"asks for it, and keeps it as a secret. Nothing changes unless the device answers for its nodes."

func (d *deviceCommands) commands() []*cli.Command {
	return []*cli.Command{{
		Name: "show", Usage: "show the options and the nodes of a fence device", ArgsUsage: "DEVICE",
		Flags: []cli.Flag{jsonFlag()}, Action: d.onCluster(1, 1, d.show),
	}, {
		Name: "add", Usage: "try a new fence device, and add it", ArgsUsage: "DEVICE AGENT [KEY=VALUE...]",
		Description: "Example: haobox fence add pdu fence_apc ip=pdu1 username=apc --node n1=3 --node n2=4\n\n" +
			"Without --node it is for all nodes. It is tried after their other devices have failed.\n" + deviceHelp,
		Flags: d.flags(), Action: d.change(true),
	}, {
		Name: "set", Usage: "change a fence device, its password or its nodes", ArgsUsage: "DEVICE [KEY=VALUE...]",
		Description: "Example: haobox fence set fence ip=vm2.example.org password=\n\n" + deviceHelp,
		Flags: append(d.flags(), &cmdline.FuncFlag{
			Name: "unset", Arg: "KEY", Usage: "remove this option of the device",
			Set: cmdline.NeverFails(func(key string) { d.unset = append(d.unset, key) }),
		}),
		Action: d.change(false),
	}, d.trustCommand(), {
		Name: "remove", Usage: "remove a fence device, or take it from some nodes", ArgsUsage: "DEVICE [NODE...]",
		Flags: []cli.Flag{checkFlag(), yesFlag(), jsonFlag(),
			&cli.BoolFlag{Name: "force", Usage: "remove it although nothing else can fence a node"}},
		Action: d.onCluster(1, -1, d.remove),
	}}
}

func (d *deviceCommands) flags() []cli.Flag {
	return []cli.Flag{
		&cmdline.FuncFlag{
			Name: "node", Arg: "NODE[=PORT][,KEY=VALUE...]", Usage: "a node that it fences, with its own options",
			Set: cmdline.NeverFails(func(word string) { d.nodes = append(d.nodes, word) }),
		},
		&cli.StringFlag{Name: "method", Usage: "put it into this `METHOD`, whose devices must all succeed"},
		&cli.BoolFlag{Name: "first", Usage: "try its method before all others"},
		&cli.BoolFlag{Name: "force", Usage: "change it although the device does not answer"},
		checkFlag(), jsonFlag(),
	}
}

// spec returns what the command line says. No error repeats a word that may be a password.
func (d *deviceCommands) spec(c *cli.Context, add bool) (*fencedevice.Spec, error) {
	spec := &fencedevice.Spec{Name: c.Args().First(), Method: c.String("method"), First: c.Bool("first")}
	words := c.Args().Tail()
	if add {
		words = append([]string{"agent=" + words[0]}, words[1:]...)
	}
	var fault error
	if strings.Contains(spec.Name, "=") || add && strings.Contains(c.Args().Get(1), "=") {
		fault = fmt.Errorf("an argument is missing: %s %s", c.Command.HelpName, c.Command.ArgsUsage)
	}
	for _, word := range words {
		args, err := config.ParseArgs([]string{word})
		if err != nil {
			fault = errors.New("the options of a fence agent have the form KEY=VALUE")
		}
		spec.Options = append(spec.Options, args...)
	}
	all := spec.Options
	for _, word := range d.nodes {
		use, err := fencedevice.ParseUse(word)
		spec.Nodes, all, fault = append(spec.Nodes, use), slices.Concat(all, use.Options), cmp.Or(fault, err)
	}
	for _, a := range all {
		if fencedevice.IsInline(a) {
			argv.Hide(a.Value)
			fault = fmt.Errorf("others can see a command line; %s= without a value asks for it", a.Name)
		} else if a.Name == "name" || a.Name == "agent" && a.Value == "" || slices.Contains(d.unset, "name") {
			fault = cmp.Or(fault, errors.New("a fence device keeps its name, and needs an agent"))
		}
	}
	if len(all)+len(spec.Nodes)+len(d.unset) == 0 && spec.Method == "" && !spec.First {
		fault = fmt.Errorf("say what is to change, such as password=; see '%s --help'", c.Command.HelpName)
	}
	return spec, fault
}

// change returns the action of add or set.
func (d *deviceCommands) change(add bool) cli.ActionFunc {
	least, apply := 1, fencedevice.Operator.Set
	if add {
		least, apply = 2, fencedevice.Operator.Add
	}
	return d.onCluster(least, -1, func(c *cli.Context, cluster operate.Cluster) error {
		spec, err := d.spec(c, add)
		if err != nil {
			return usage(c, "%w", err)
		}
		err = d.fillIn(c, cluster, spec, add)
		if err != nil {
			return err
		}
		change, err := apply(d.operator(c, cluster), c.Context, spec)
		if err != nil {
			return err
		}
		return d.report(c, cluster, change)
	})
}

// fillIn checks a spec against the agent's metadata, and asks for the passwords.
func (d *deviceCommands) fillIn(c *cli.Context, cluster operate.Cluster, spec *fencedevice.Spec, add bool) error {
	doc, err := cluster.Config(c.Context)
	if err != nil {
		return err
	}
	options := config.FenceOptions(spec.Options)
	if !add {
		device, err := fencedevice.Find(config.Decode(doc), spec.Name)
		if err != nil {
			return err
		}
		options = slices.Concat(device.Args, options)
	}
	err = d.consultAgent(c, options.Get("agent"), spec, add)
	if err != nil && !c.Bool("force") {
		return err
	}
	err = d.askPasswords(c, spec.Options, cmp.Or(options.Get("username"), spec.Name))
	for _, use := range spec.Nodes {
		if err == nil {
			err = d.askPasswords(c, use.Options, spec.Name+" for "+use.Node)
		}
	}
	for _, key := range d.unset {
		spec.Options = append(spec.Options, config.Arg{Name: key})
	}
	return err
}

// askPasswords gives a value to each password that has none.
func (d *deviceCommands) askPasswords(c *cli.Context, options []config.Arg, of string) (err error) {
	for i, a := range options {
		if a.Value != "" || !fencedevice.IsPassword(a.Name) {
			continue
		}
		if d.server.cluster != nil {
			return fmt.Errorf("--server takes no password; set a secret in luci, and give %s=secret:NAME", a.Name)
		}
		options[i].Value, err = d.askSecret(c)(a.Name + " of " + of)
		if err == nil && !fencedevice.IsInline(options[i]) {
			err = errors.New("it is empty, or names a secret")
		}
		if err != nil {
			return fmt.Errorf("read the %s of %s: %w", a.Name, of, err)
		}
	}
	return nil
}

func (d *deviceCommands) operator(c *cli.Context, cluster operate.Cluster) fencedevice.Operator {
	options := d.applyOptions(c)
	options.Check, options.Progress = c.Bool("check"), d.progress
	return fencedevice.Operator{
		Cluster: cluster, Secrets: memberSecrets{d.env}, Options: options,
		Confirm: func(question string) error { return d.confirm(c, question) },
	}
}

// report prints the result of add or set. The preflight has asked the device from one node, so the members prove it
// now, as they would use it.
func (d *deviceCommands) report(c *cli.Context, cluster operate.Cluster, change api.Change) error {
	if c.Bool("check") || !change.Changed {
		return d.result(c, change, reviewedText(c, change))
	}
	for _, note := range change.Notes {
		d.progress(note)
	}
	name, text := c.Args().First(), ""
	rows, err := proveDevice(c, cluster, name)
	if errors.Is(err, ondemand.ErrGaveWay) { // That fencing may be what the change is for.
		text, err = ondemand.ErrGaveWay.Error()+"\n", nil
	}
	for _, row := range rows {
		text += strings.TrimSuffix(fmt.Sprintf("%s: %s: %s", row.Node, row.State, row.Detail), ": ") + "\n"
		if row.State == operate.FenceFailed {
			err = cmp.Or(err, fmt.Errorf("it cannot fence %s: %s", row.Node, row.Detail))
		}
	}
	if printing := d.result(c, change, text+"The fence device "+name+" is active on all members.\n"); printing != nil {
		return printing
	}
	if err != nil && !c.Bool("force") {
		return fmt.Errorf(`%s is changed, but %w; fix that, and run "haobox fence check"`, name, err)
	}
	return nil
}

// proveDevice has the fencing proven, and returns the rows of one device.
func proveDevice(c *cli.Context, cluster operate.Cluster, name string) ([]operate.FenceRow, error) {
	doc, err := cluster.Config(c.Context)
	if err != nil {
		return nil, err
	}
	conf := config.Decode(doc)
	if !conf.FenceDaemon.Prove || c.Bool("force") { // A password that is not valid yet could lock the account.
		return nil, nil
	}
	proofs, err := cluster.ProveFencing(c.Context, "", false)
	if err != nil {
		return nil, fmt.Errorf("it is not proven: %w", err)
	}
	others := func(r operate.FenceRow) bool { return r.Device != name }
	return slices.DeleteFunc(operate.FenceRows(conf, proofs, ""), others), nil
}

func (d *deviceCommands) remove(c *cli.Context, cluster operate.Cluster) error {
	var nodes []string
	change, err := d.operator(c, cluster).Remove(c.Context, c.Args().First(), append(nodes, c.Args().Tail()...))
	if err != nil {
		return err
	}
	for _, note := range change.Notes {
		if !c.Bool("check") {
			d.progress(note)
		}
	}
	return d.result(c, change, reviewedText(c, change))
}

func (d *deviceCommands) show(c *cli.Context, cluster operate.Cluster) error {
	doc, err := cluster.Config(c.Context)
	if err != nil {
		return err
	}
	info, err := fencedevice.Describe(config.Decode(doc), c.Args().First())
	if err != nil {
		return err
	}
	text := fmt.Sprintf("device   %s\nagent    %s\noptions  %s\n", info.Name, info.Agent,
		cmp.Or(pairs(info.Options), "-"))
	label := "nodes"
	for _, n := range info.Nodes {
		line := fmt.Sprintf("%-9s%s  method %d (%s)  %s", label, n.Node, n.Level, n.Method, pairs(n.Options))
		text, label = text+strings.TrimRight(line, " ")+"\n", ""
	}
	return d.result(c, info, text)
}
