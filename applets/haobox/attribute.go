package haobox

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
)

// attributeCommands are the subcommands of "haobox attribute". They talk to this node's rgmanager.
type attributeCommands struct{ terminal }

// attribute is "haobox attribute": the node attributes that conditions test and that OCF agents keep.
func (ac attributeCommands) attribute() *cli.Command {
	whose := func() []cli.Flag {
		return []cli.Flag{
			&cli.StringFlag{Name: "node", Usage: "the attribute of this `NODE` (default: this node)"},
			&cli.BoolFlag{Name: "cluster-wide", Usage: "the attribute of the whole cluster"},
			jsonFlag(),
		}
	}
	return &cli.Command{
		Name: "attribute", Usage: "list, get, set and delete node attributes",
		Subcommands: []*cli.Command{{
			Name: "list", Usage: "list the attributes of all nodes",
			Flags: []cli.Flag{jsonFlag()}, Action: ac.listAttributes,
		}, {
			Name: "get", Usage: "print the value that conditions see", ArgsUsage: "NAME",
			Description: "That is the first of: the node's value until its reboot, its lasting one, the one in\n" +
				"cluster.conf, and that of the whole cluster. The exit status is 1 if there is none.",
			Flags: whose(), Action: ac.getAttribute,
		}, {
			Name: "set", Usage: "set an attribute", ArgsUsage: "NAME VALUE",
			Description: "Services whose require or prefer names the attribute may move or stop.",
			Flags: append(whose(),
				&cli.BoolFlag{Name: "until-reboot", Usage: "forget it when the node is fenced or boots"}),
			Action: ac.setAttribute,
		}, {
			Name: "delete", Usage: "remove an attribute that was set at run time", ArgsUsage: "NAME",
			Flags: whose(), Action: ac.deleteAttribute,
		}},
	}
}

func (ac attributeCommands) listAttributes(c *cli.Context) error {
	if err := operands(c, 0, 0); err != nil {
		return err
	}
	all, err := ac.daemons().Attributes(c.Context)
	if err != nil {
		return failed(c, err)
	}
	waiting, err := ac.waitingAttributes(c)
	if err != nil {
		return failed(c, err)
	}
	if len(all) == 0 {
		return ac.result(c, []api.Attribute{}, "No attribute is set.\n"+waiting)
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tNAME\tLIFETIME\tVALUE")
	for _, a := range all {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", cmp.Or(a.Node, "(cluster)"), a.Name, a.Lifetime, a.Value)
	}
	_ = table.Flush() // a strings.Builder takes everything
	return ac.result(c, all, text.String()+waiting)
}

// waitingAttributes returns a line for each change that waits for the delay of its attribute.
func (ac attributeCommands) waitingAttributes(c *cli.Context) (string, error) {
	all, err := ac.daemons().Dampenings(c.Context)
	var text strings.Builder
	for _, d := range all {
		for _, x := range d.Waiting {
			what := fmt.Sprintf("becomes %q", x.Value)
			if x.Delete {
				what = "is removed"
			}
			fmt.Fprintf(&text, "%s of %s %s in %d s, unless it changes again on a node.\n", d.Name, x.Node, what,
				max(d.DueAt-ac.env.Clock.Now().Unix(), 0))
		}
	}
	return text.String(), err
}

// namedAttribute returns name and node of the attribute on a command line with so many operands.
func (ac attributeCommands) namedAttribute(c *cli.Context, count int) (api.Attribute, error) {
	a := api.Attribute{Name: c.Args().First()}
	if err := operands(c, count, count); err != nil {
		return a, err
	}
	switch {
	case !resource.IsAttributeName(a.Name):
		return a, usage(c, "%q is not a name; use up to %d letters, digits and the characters -_.:#", a.Name,
			resource.MaxAttributeName)
	case c.Bool("cluster-wide") && (c.IsSet("node") || c.Bool("until-reboot")):
		return a, usage(c, "--cluster-wide goes with neither --node nor --until-reboot")
	case c.Bool("cluster-wide"):
		return a, nil
	}
	s, err := ac.daemons().Status(c.Context)
	if err != nil {
		return a, failed(c, err)
	}
	a.Node = cmp.Or(c.String("node"), s.NodeName(s.Local))
	if n := s.Node(a.Node); n == nil || n.QDisk {
		return a, failed(c, fmt.Errorf("the cluster has no node %s; 'haobox status' lists the nodes", a.Node))
	}
	return a, nil
}

// attributesLike returns the attributes with the name and node of a, and then those of the whole cluster.
func (ac attributeCommands) attributesLike(c *cli.Context, a api.Attribute) (own, shared []api.Attribute, err error) {
	all, err := ac.daemons().Attributes(c.Context)
	for _, x := range all {
		switch {
		case x.Name == a.Name && x.Node == a.Node:
			own = append(own, x)
		case x.Name == a.Name && x.Node == "":
			shared = append(shared, x)
		}
	}
	return own, shared, failed(c, err)
}

func ownerOf(a api.Attribute) string { return cmp.Or(a.Node, "the cluster") }

func (ac attributeCommands) getAttribute(c *cli.Context) error {
	a, err := ac.namedAttribute(c, 1)
	if err != nil {
		return err
	}
	own, shared, err := ac.attributesLike(c, a)
	if err != nil {
		return err
	}
	all := slices.Concat(own, shared)
	if len(all) == 0 {
		return failed(c, fmt.Errorf("%s has no attribute %s", ownerOf(a), a.Name))
	}
	return ac.result(c, all[0], all[0].Value+"\n")
}

func (ac attributeCommands) setAttribute(c *cli.Context) error {
	a, err := ac.namedAttribute(c, 2)
	if err != nil {
		return err
	}
	a.Value, a.Lifetime = c.Args().Get(1), api.Forever
	if c.Bool("until-reboot") {
		a.Lifetime = api.UntilReboot
	}
	if err := ac.changeAttribute(c, api.SetAttribute{Attribute: a}); err != nil {
		return err
	}
	text := fmt.Sprintf("%s of %s is now %q.\n", a.Name, ownerOf(a), a.Value)
	if own, _, _ := ac.attributesLike(c, a); len(own) > 0 && own[0].Value != a.Value {
		text = fmt.Sprintf("%s of %s is set, but the value %q counts until the node reboots; "+
			"'haobox attribute delete' removes both.\n", a.Name, ownerOf(a), own[0].Value)
	}
	return ac.result(c, a, text)
}

func (ac attributeCommands) deleteAttribute(c *cli.Context) error {
	a, err := ac.namedAttribute(c, 1)
	if err != nil {
		return err
	}
	own, _, err := ac.attributesLike(c, a)
	if err != nil {
		return err
	}
	deleted, text := []api.Attribute{}, fmt.Sprintf("%s has no attribute %s now.\n", ownerOf(a), a.Name)
	for _, x := range slices.Backward(own) { // so that no hidden value shows for a moment
		switch {
		case x.Lifetime == api.Configured && len(own) == 1:
			return failed(c, fmt.Errorf("%s of %s is in cluster.conf; remove it there", a.Name, a.Node))
		case x.Lifetime == api.Configured:
			text = fmt.Sprintf("%s of %s is now %q, as cluster.conf says.\n", a.Name, a.Node, x.Value)
			continue
		}
		if err := ac.changeAttribute(c, api.SetAttribute{Attribute: x, Delete: true}); err != nil {
			return err
		}
		deleted = append(deleted, x)
	}
	return ac.result(c, deleted, text)
}

func (ac attributeCommands) changeAttribute(c *cli.Context, s api.SetAttribute) error {
	s.AwaitSaved = true
	answer, err := ac.daemons().SetAttribute(c.Context, s)
	switch {
	case err != nil:
		return failed(c, err)
	case answer.Code != api.ResultOK:
		return failed(c, fmt.Errorf("change %s of %s: %s", s.Name, ownerOf(s.Attribute),
			answer.Refusal()))
	case answer.Unsaved != "":
		return failed(c, errors.New(answer.Unsaved))
	}
	return nil
}
