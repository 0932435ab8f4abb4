//go:build linux

// This file has the commands for node attributes: crm_attribute, crm_master and attrd_updater.
//
// An attribute can have a delay, which Pacemaker calls dampening. A change of such an attribute is pending at first,
// and takes effect only when no node has changed the attribute for that time.

package haoboxcrm

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/exit"
)

// These are the sections of Pacemaker's configuration that hold attributes: those of a node until its reboot, those of
// a node forever, and those of the whole cluster. An attribute of the cluster has the node "".
const (
	sectionReboot  = "status"
	sectionForever = "nodes"
	sectionCluster = "crm_config"
)

func sharedFlags() []cli.Flag {
	return []cli.Flag{
		valueFlag("the `NODE` that has the attribute", "node", "N", "uname", "U"),
		valueFlag("`LIFETIME`: reboot or forever", "lifetime", "l"),
		valueFlag("set the attribute to `VALUE`", "update", "v", "attr-value"),
		switchFlag("print the attribute; this is the default", "query", "G", "get-value"),
		switchFlag("remove the attribute", "delete", "D", "delete-attr"),
		valueFlag("print `VALUE` for an attribute that is not set", "default", "d"),
		switchFlag("print only the value", "quiet", "q", "Q"),
	}
}

func (t command) crmAttribute() *cli.App {
	return &cli.App{
		Usage: "read and write node attributes for OCF agents",
		Flags: append(sharedFlags(),
			valueFlag("the attribute's `NAME`", "name", "n", "attr-name"),
			valueFlag("`SECTION`: status, nodes or crm_config", "type", "t"),
			valueFlag("`SET` is ignored", "set-name", "s"),
			&cmdline.FuncFlag{Name: "promotion", Aliases: []string{"p"}, Arg: "RESOURCE", Optional: true,
				Usage: "use the promotion score of a resource (default: the calling one)"},
		),
		Action: func(c *cli.Context) error {
			if c.IsSet("promotion") {
				return t.score(c, cmp.Or(c.String("promotion"), c.Args().First()), sectionReboot)
			}
			if c.IsSet("node") {
				return t.attribute(c, c.String("name"), cmp.Or(c.String("type"), sectionForever))
			}
			return t.attribute(c, c.String("name"), cmp.Or(c.String("type"), sectionCluster))
		},
	}
}

func (t command) crmMaster() *cli.App {
	return &cli.App{
		Usage:  "read and write promotion scores for OCF agents",
		Flags:  append(sharedFlags(), valueFlag("the `RESOURCE` (default: the calling one)", "resource", "r")),
		Action: func(c *cli.Context) error { return t.score(c, c.String("resource"), sectionForever) },
	}
}

// score reads, writes or removes the promotion score of a resource, which is the attribute "master-RESOURCE".
func (t command) score(c *cli.Context, resource, section string) error {
	resource = cmp.Or(resource, t.env.Getenv("OCF_RESOURCE_INSTANCE"))
	if resource == "" {
		return t.refuse(c.Context, "name a resource, or call it from an OCF agent")
	}
	return t.attribute(c, "master-"+resource, section)
}

// attribute reads, writes or removes an attribute. --lifetime overrides section. Either may be the name of a section
// or of a lifetime, so the first switch translates lifetimes to sections.
func (t command) attribute(c *cli.Context, name, section string) (err error) {
	a := api.Attribute{Name: name, Value: c.String("update"), Lifetime: api.Forever}
	section = cmp.Or(c.String("lifetime"), section)
	switch section {
	case string(api.UntilReboot), sectionReboot:
		section, a.Lifetime = sectionReboot, api.UntilReboot
	case string(api.Forever):
		section = sectionForever
	}
	switch {
	case name == "":
		return t.refuse(c.Context, "--name is required")
	case section == sectionReboot, section == sectionForever:
		if a.Node, err = t.node(c.Context, c.String("node")); err != nil {
			return err
		}
	case section != sectionCluster:
		return t.refuse(c.Context, "there is no lifetime or section %q", section)
	}
	if c.Bool("delete") || c.IsSet("update") {
		return t.write(c.Context, api.SetAttribute{Attribute: a, Delete: c.Bool("delete"), Dampened: true})
	}
	all, err := t.named(c.Context, name)
	if err != nil {
		return err
	}
	value, found := valueOf(all, a.Node, a.Lifetime)
	switch {
	case !found && !c.IsSet("default"):
		return exit.Errorf(exitNoSuchObject, "%s: the attribute %s is not set", t.name, name)
	case !found:
		value = c.String("default")
	}
	if c.Bool("quiet") {
		return t.printf("%s\n", value)
	}
	return t.printf("scope=%s  name=%s value=%s\n", section, name, value)
}

func (t command) attrdUpdater() *cli.App {
	return &cli.App{
		Usage: "read and write node attributes that last until a reboot, for OCF agents",
		Flags: []cli.Flag{
			valueFlag("the attribute's `NAME`", "name", "n"),
			valueFlag("the `NODE` (default: this node)", "node", "N"),
			valueFlag("set the attribute to `VALUE`", "update", "U", "v"),
			valueFlag("set the attribute to `VALUE`, and its delay", "update-both", "B"),
			switchFlag("set only the attribute's delay", "update-delay", "Y"),
			valueFlag("apply changes once all nodes have been stable for this `TIME`", "delay", "d"),
			switchFlag("print the attribute, including a pending change; this is the default", "query", "Q"),
			switchFlag("print the attribute for all nodes", "all", "A"),
			switchFlag("remove the attribute", "delete", "D"),
			switchFlag("apply all pending changes now", "refresh", "R"),
			switchFlag("do not delay the change", "private", "p"),
			switchFlag("ignored", "quiet", "q"),
			valueFlag("`LIFETIME` is ignored, as in Pacemaker", "lifetime", "l"),
			valueFlag("`SET` is ignored", "set", "s"),
		},
		Action: t.updateAttribute,
	}
}

// updateAttribute is attrd_updater: it prints an attribute, or changes its delay, its value or both.
func (t command) updateAttribute(c *cli.Context) error {
	name := c.String("name")
	writes := c.Bool("delete") || c.IsSet("update") || c.IsSet("update-both")
	switch {
	case c.Bool("refresh"):
		return t.dampen(c.Context, api.Dampen{}) // Without a name, this applies the pending changes of all attributes.
	case name == "":
		return t.refuse(c.Context, "--name is required")
	case changesDelay(c) && !c.IsSet("delay"):
		return t.refuse(c.Context, "--delay is required")
	}
	node, err := t.node(c.Context, c.String("node"))
	if err != nil {
		return err
	}
	if !writes && !c.Bool("update-delay") {
		return t.printLatest(c, node, name)
	}
	err = t.setDelay(c, name)
	if err != nil || !writes {
		return err
	}
	value := cmp.Or(c.String("update"), c.String("update-both"))
	return t.write(c.Context, api.SetAttribute{
		Attribute: api.Attribute{Node: node, Name: name, Value: value, Lifetime: api.UntilReboot},
		Delete:    c.Bool("delete"), Dampened: !c.Bool("private"),
	})
}

// changesDelay reports whether the command line asks to replace the delay of an attribute.
func changesDelay(c *cli.Context) bool { return c.IsSet("update-both") || c.Bool("update-delay") }

// setDelay gives an attribute the delay of the command line, if that has one. Only --update-both and --update-delay
// change a delay that is set already.
func (t command) setDelay(c *cli.Context, name string) error {
	if c.String("delay") == "" {
		return nil
	}
	delay, valid := cib.Timeout(c.String("delay"))
	want := api.Dampen{Name: name, Seconds: int64((delay + time.Second - 1) / time.Second)} // It rounds up.
	inRange := want.Seconds >= 0 && want.Seconds <= api.MaxDampening
	if !valid || !inRange {
		return t.refuse(c.Context, "the delay %q is not a time of up to a day, such as 5s", c.String("delay"))
	}
	current, err := t.dampening(c.Context, name)
	if err != nil {
		return err
	}
	keepsOldDelay := current.Name != "" && !changesDelay(c)
	if current.Dampen == want || keepsOldDelay {
		return nil
	}
	return t.dampen(c.Context, want)
}

// dampening returns the delay and the pending changes of an attribute, or the zero value if it has no delay.
func (t command) dampening(ctx context.Context, name string) (api.Dampening, error) {
	all, err := api.GetDampenings.Call(ctx, t.rgmanager)
	if err != nil {
		return api.Dampening{}, t.unreachable(err)
	}
	if i := slices.IndexFunc(all, func(d api.Dampening) bool { return d.Name == name }); i >= 0 {
		return all[i], nil
	}
	return api.Dampening{}, nil
}

func (t command) dampen(ctx context.Context, d api.Dampen) error {
	answer, err := api.SetDampening.Call(ctx, t.rgmanager, d)
	return t.changed("the delay of "+cmp.Or(d.Name, "the attributes"), answer, err)
}

// printLatest prints the value that was last written, even if that change is still pending.
func (t command) printLatest(c *cli.Context, node, name string) error {
	// Read the pending changes first. In the other order, a change that takes effect between the two reads would be
	// in neither answer.
	d, err := t.dampening(c.Context, name)
	if err != nil {
		return err
	}
	all, err := t.named(c.Context, name)
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(a api.Attribute) bool { return a.Lifetime != api.UntilReboot })
	// A pending change replaces the value of its node. A pending removal shows as an empty value.
	for _, x := range d.Waiting {
		all = append(slices.DeleteFunc(all, func(a api.Attribute) bool { return a.Node == x.Node }),
			api.Attribute{Node: x.Node, Value: x.Value, Lifetime: api.UntilReboot})
	}
	slices.SortFunc(all, func(a, b api.Attribute) int { return cmp.Compare(a.Node, b.Node) })
	if len(all) == 0 {
		return exit.Errorf(exitNoAttribute, "%s: no node has the attribute %s", t.name, name)
	}
	if !c.Bool("all") {
		value, _ := valueOf(all, node, api.UntilReboot) // If only other nodes have it, the value is printed as "".
		all = []api.Attribute{{Node: node, Value: value}}
	}
	for _, a := range all {
		if err := t.printf("name=\"%s\" host=\"%s\" value=\"%s\"\n", name, a.Node, a.Value); err != nil {
			return err
		}
	}
	return nil
}

// named returns the attributes of one name.
func (t command) named(ctx context.Context, name string) (all []api.Attribute, err error) {
	// Only two attributes are derived from the status. For any other, an empty status saves a call to rgmanager.
	s := &api.Status{}
	if name == standby || name == maintenanceMode {
		s, err = t.status(ctx)
		if err != nil {
			return nil, err
		}
	}
	all, err = t.attributes(ctx, s)
	return slices.DeleteFunc(all, func(a api.Attribute) bool { return a.Name != name }), err
}

// attributes returns all attributes that are in effect. In front of them are standby and maintenance-mode, which
// rgmanager does not store as attributes, and which are derived from s.
func (t command) attributes(ctx context.Context, s *api.Status) ([]api.Attribute, error) {
	all, err := api.GetAttributes.Call(ctx, t.rgmanager)
	if err != nil {
		return nil, t.unreachable(err)
	}
	return append(ofStatus(s), all...), nil
}

// valuesOf returns the values that a node has with one of some lifetimes. Of each name it takes the first.
// A value from cluster.conf has the lifetime Configured, which Pacemaker does not have. It counts as Forever.
func valuesOf(all []api.Attribute, node string, lifetimes ...api.Lifetime) (values []config.Arg) {
	for _, a := range all {
		if a.Lifetime == api.Configured {
			a.Lifetime = api.Forever
		}
		known := slices.ContainsFunc(values, func(v config.Arg) bool { return v.Name == a.Name })
		wanted := a.Node == node && slices.Contains(lifetimes, a.Lifetime)
		if wanted && !known {
			values = append(values, config.Arg{Name: a.Name, Value: a.Value})
		}
	}
	return values
}

// valueOf returns the value for a node and lifetime, from attributes that all have the same name. As in valuesOf,
// Configured counts as Forever, so it only matters whether a lifetime is UntilReboot.
func valueOf(all []api.Attribute, node string, lifetime api.Lifetime) (value string, found bool) {
	for _, a := range all {
		if a.Node == node && (a.Lifetime == api.UntilReboot) == (lifetime == api.UntilReboot) {
			return a.Value, true
		}
	}
	return "", false
}

// write sets or removes an attribute. Some names, such as "terminate" and "standby", are orders on which Pacemaker
// itself would act. Those are not stored: obey fences the node for "terminate", and refuses the others.
func (t command) write(ctx context.Context, s api.SetAttribute) error {
	switch {
	case isOrder(s.Attribute):
		return t.obey(ctx, s)
	case s.Value == "value++" || strings.HasPrefix(s.Value, "value+="):
		return t.refuse(ctx, "it cannot add to the attribute %s", s.Name)
	}
	answer, err := api.ChangeAttribute.Call(ctx, t.rgmanager, s)
	return t.changed("the attribute "+s.Name, answer, err)
}

// changed returns the error of a request to change something.
func (t command) changed(what string, answer api.Answer, err error) error {
	switch {
	case err != nil:
		return t.unreachable(err)
	case answer.Code != api.ResultOK:
		return cmdline.Fail("%s: change %s: %s", t.name, what, answer.Refusal())
	}
	return nil
}
