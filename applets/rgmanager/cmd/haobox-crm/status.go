//go:build linux

// This file has crm_node, crm_resource and crm_mon, which imitate Pacemaker's commands of those names, so that OCF
// agents can ask about nodes and resources. Their output follows Pacemaker's.

package haoboxcrm

import (
	"cmp"
	"context"
	"fmt"
	"html"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/rgmanager/agents/ocf"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
)

func (t command) crmNode() *cli.App {
	return &cli.App{
		Usage: "tell OCF agents about the nodes",
		Flags: []cli.Flag{
			switchFlag("print the name of this node", "name", "n"),
			switchFlag("print the ID of this node", "cluster-id", "i"),
			switchFlag("print the ID, name and state of all nodes", "list", "l"),
			switchFlag("print the names of the members", "partition", "p"),
			switchFlag("print 1 with quorum, and 0 without", "quorum", "q"),
		},
		Action: t.printNodes,
	}
}

func (t command) printNodes(c *cli.Context) error {
	if c.NumFlags() == 0 {
		return t.refuse(c.Context, "an option is required")
	}
	s, err := t.status(c.Context)
	if err != nil {
		return err
	}
	var list, members strings.Builder
	for _, n := range s.Nodes {
		state := "lost"
		if n.Online {
			state = "member"
			members.WriteString(n.Name + " ")
		}
		fmt.Fprintf(&list, "%d %s %s\n", n.ID, n.Name, state)
	}
	switch {
	case c.Bool("name"):
		return t.printf("%s\n", s.NodeName(s.Local))
	case c.Bool("cluster-id"):
		return t.printf("%d\n", s.Local)
	case c.Bool("list"):
		return t.printf("%s", &list)
	case c.Bool("partition"):
		return t.printf("%s\n", &members)
	case s.Quorate:
		return t.printf("1\n")
	}
	return t.printf("0\n")
}

// primitive is Pacemaker's word for a single resource. Here it is an <ocf> resource. records has the status of its
// service, or for a clone that of each instance.
type primitive struct {
	name              string
	agent             resource.OCFAgent
	params            []config.Arg
	clone, promotable bool
	records           []api.Service
}

// role returns Pacemaker's name for the role that the resource has in one service or instance.
func (p primitive) role(s api.Service) string {
	// These are the states between a start and a successful stop.
	mayBeActive := slices.Contains([]api.ServiceState{api.ServiceStarted, api.ServiceChecking,
		api.ServiceStopping, api.ServiceRecoverable, api.ServiceFailed}, s.State)
	switch {
	case s.Owner == 0 || !mayBeActive:
		return "Stopped"
	case !p.promotable:
		return "Started"
	case s.Role == api.RolePromoted:
		return "Promoted"
	}
	return "Unpromoted"
}

// primitives returns the <ocf> resources of the running configuration.
func (t command) primitives(ctx context.Context) (*api.Status, []primitive, error) {
	s, err := t.status(ctx)
	if err != nil {
		return nil, nil, err
	}
	conf, err := localnode.RunningConfig(t.env)
	if err != nil {
		return nil, nil, cmdline.Fail("%s: read the configuration: %w", t.name, err)
	}
	var rules resource.Rules
	rules.Complete() // These are the built-in resource types, which include <ocf>.

	set, _ := conf.Services(rules) // The second result lists the services that were left out for their faults.

	var promoted []string // the clones of which some service promotes an instance
	for _, service := range set.Tree {
		promoted = append(promoted, set.Relations(service).Promotes...)
	}
	var all []primitive
	for _, service := range set.Tree {
		records := slices.DeleteFunc(slices.Clone(s.Services), func(r api.Service) bool {
			return cmp.Or(r.InstanceOf, r.Name) != service.ID()
		})
		service.All(func(n *resource.Node) {
			if a, ok := resource.ParseOCFAgent(n.Resource.Value("agent")); ok && n.Resource.Rule.Type == "ocf" {
				all = append(all, primitive{
					name: n.Resource.Name(), agent: a, params: agentParams(n.Resource), records: records,
					clone:      service.Instances() != 0,
					promotable: slices.Contains(promoted, service.ID()) && slices.Contains(service.Promotables(), n),
				})
			}
		})
	}
	return s, all, nil
}

// agentParams returns the parameters that an <ocf> resource has for its agent. Those are all its attributes except
// the ones that rgmanager reads itself: the parameters of the type <ocf>, and those like __independent_subtree.
func agentParams(r *resource.Resource) (all []config.Arg) {
	own := resource.Builtin().Find("ocf")
	for _, a := range r.Elem.Attrs {
		if own.Param(a.Name) == nil && !strings.HasPrefix(a.Name, "__") {
			all = append(all, config.Arg{Name: strings.TrimPrefix(a.Name, resource.OCFPrefix), Value: a.Value})
		}
	}
	return all
}

func (t command) crmResource() *cli.App {
	return &cli.App{
		Usage: "tell OCF agents about a resource",
		Flags: []cli.Flag{
			valueFlag("the name of the `RESOURCE`", "resource", "r"),
			switchFlag("print the nodes where the resource is running", "locate", "W"),
			valueFlag("print the meta attribute `NAME`; only notify is supported", "get-parameter", "g"),
			switchFlag("needed with --get-parameter", "meta", "m"),
			switchFlag("print only the names of the nodes", "quiet", "Q"),
		},
		Action: t.printResource,
	}
}

func (t command) printResource(c *cli.Context) error {
	name := c.String("resource")
	asksNotify := c.Bool("meta") && c.String("get-parameter") == "notify"
	asksOneThing := asksNotify != c.Bool("locate")
	if name == "" || !asksOneThing {
		return t.refuse(c.Context, "use --resource, and --locate or --meta --get-parameter notify")
	}
	_, all, err := t.primitives(c.Context)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(all, func(p primitive) bool { return p.name == name })
	switch {
	case i < 0:
		return exit.Errorf(exitNoSuchObject, "%s: no service has an <ocf> resource %s", t.name, name)
	case asksNotify && all[i].clone: // The instances of a clone always get notifications.
		return t.printf("true\n")
	case asksNotify: // Pacemaker also exits with 0 for an attribute that is not set.
		fmt.Fprintf(t.env.Stderr, "Attribute 'notify' not found for '%s'\n", name)
		return nil
	}
	var text strings.Builder
	for _, r := range all[i].records {
		role := all[i].role(r)
		switch {
		case role == "Stopped":
			continue
		case c.Bool("quiet"):
			fmt.Fprintln(&text, r.OwnerName)
		case role == "Promoted":
			fmt.Fprintf(&text, "resource %s is running on: %s Promoted\n", name, r.OwnerName)
		default:
			fmt.Fprintf(&text, "resource %s is running on: %s\n", name, r.OwnerName)
		}
	}
	if text.Len() == 0 && !c.Bool("quiet") {
		fmt.Fprintf(t.env.Stderr, "resource %s is NOT running\n", name)
	}
	return t.printf("%s", &text)
}

// sections says which parts crm_mon prints.
type sections map[string]bool

// sectionNames has the parts that each word of --include and --exclude stands for. haobox has no bans and no tickets,
// so those words are accepted, and print nothing.
var sectionNames = map[string]string{
	"dc": "dc", "options": "options", "maint-mode": "options", "summary": "dc options", "nodes": "nodes",
	"resources": "resources", "attributes": "attributes", "bans": "", "tickets": "",
	"all": allSections, "default": allSections,
}

const allSections = "dc options nodes resources attributes"

// choose includes or excludes a list of sections. Including "none" excludes all. An unknown section is an error only
// if it is to be included.
func (s sections) choose(list string, include bool) error {
	for word := range strings.SplitSeq(list, ",") {
		parts, known := sectionNames[word]
		switch {
		case word == "none" && include:
			clear(s)
		case !known && include:
			return fmt.Errorf("there is no section %q", word)
		}
		for part := range strings.FieldsSeq(parts) {
			s[part] = include
		}
	}
	return nil
}

func (t command) crmMon() *cli.App {
	chosen := sections{}
	// The options change chosen in their order. fault is the first mistake in them, which the action reports.
	fault := chosen.choose("default", true)
	list := func(name, short string, include bool) cli.Flag {
		return &cmdline.FuncFlag{Name: name, Aliases: []string{short}, Arg: "SECTIONS",
			Usage: name + " these sections",
			Set:   func(words string) error { fault = cmp.Or(fault, chosen.choose(words, include)); return nil }}
	}
	return &cli.App{
		Usage: "print nodes, attributes and OCF resources as XML, for OCF agents",
		Flags: []cli.Flag{
			valueFlag("`FORMAT` must be xml", "output-as"),
			switchFlag("print the older XML format", "as-xml", "X"),
			list("include", "I", true), list("exclude", "U", false),
			switchFlag("ignored: it always prints once", "one-shot", "1"),
			switchFlag("ignored: it always prints stopped resources", "inactive", "r"),
		},
		Action: func(c *cli.Context) error {
			if fault != nil {
				return t.refuse(c.Context, "%v", fault)
			}
			return t.printCluster(c, chosen)
		},
	}
}

// leader returns the node that stands in for Pacemaker's designated controller: the first with rgmanager.
func leader(s *api.Status) api.Node {
	if i := slices.IndexFunc(s.Nodes, func(n api.Node) bool { return n.RGManager }); i >= 0 {
		return s.Nodes[i]
	}
	return api.Node{ID: s.Local, Name: s.NodeName(s.Local)}
}

// printCluster prints what agents search line by line. So each element has its own line, and the attributes have
// Pacemaker's order. That is also why those that never change are there.
func (t command) printCluster(c *cli.Context, chosen sections) error {
	root, version := "pacemaker-result", `api-version="2.25"`
	if c.Bool("as-xml") {
		root, version = "crm_mon", `version="`+ocf.PacemakerVersion+`"`
	} else if c.String("output-as") != "xml" {
		return t.refuse(c.Context, "--output-as=xml is required; for a readable status, use clustat")
	}
	s, all, err := t.primitives(c.Context)
	if err != nil {
		return err
	}
	attributes, err := t.attributes(c.Context, s)
	if err != nil {
		return err
	}
	var b strings.Builder
	section := func(name string, wanted bool, write func()) {
		if wanted {
			fmt.Fprintf(&b, "  <%s>\n", name)
			write()
			fmt.Fprintf(&b, "  </%s>\n", name)
		}
	}
	section("summary", chosen["dc"] || chosen["options"], func() { writeSummary(&b, s, chosen) })
	section("nodes", chosen["nodes"], func() { writeNodes(&b, s) })
	section("resources", chosen["resources"], func() {
		for _, p := range all {
			p.writeXML(&b)
		}
	})
	section("node_attributes", chosen["attributes"], func() { writeAttributes(&b, s, attributes) })
	return t.printf("<%s %s>\n%s</%[1]s>\n", root, version, &b)
}

func writeSummary(b *strings.Builder, s *api.Status, chosen sections) {
	if dc := leader(s); chosen["dc"] {
		fmt.Fprintf(b, `    <current_dc present="true" version="%s" name="%s" id="%d" with_quorum="%t"/>`+"\n",
			ocf.PacemakerVersion, html.EscapeString(dc.Name), dc.ID, s.Quorate)
	}
	if chosen["options"] {
		fmt.Fprintf(b, `    <cluster_options stonith-enabled="true" symmetric-cluster="true" no-quorum-policy="stop" `+
			`maintenance-mode="%t"/>`+"\n", !s.MaintenanceUntil.IsZero())
	}
}

func writeNodes(b *strings.Builder, s *api.Status) {
	for _, n := range s.Nodes {
		fmt.Fprintf(b, `    <node name="%s" id="%d" online="%t" standby="%t" standby_onfail="false" `+
			`maintenance="false" pending="false" unclean="false" shutdown="false" is_dc="%t" type="member"/>`+"\n",
			html.EscapeString(n.Name), n.ID, n.RGManager || n.Local, n.Standby, n.ID == leader(s).ID)
	}
}

func writeAttributes(b *strings.Builder, s *api.Status, all []api.Attribute) {
	for _, n := range s.Nodes {
		fmt.Fprintf(b, `    <node name="%s">`+"\n", html.EscapeString(n.Name))
		for _, v := range valuesOf(all, n.Name, api.UntilReboot, api.Forever) {
			fmt.Fprintf(b, `      <attribute name="%s" value="%s"/>`+"\n", v.Name, html.EscapeString(v.Value))
		}
		b.WriteString("    </node>\n")
	}
}

func (p primitive) writeXML(b *strings.Builder) {
	name, indent := html.EscapeString(p.name), "    "
	if p.clone {
		indent += "  "
		fmt.Fprintf(b, `    <clone id="%s-clone" multi_state="%t" unique="false">`+"\n", name, p.promotable)
		defer b.WriteString("    </clone>\n")
	}
	for _, r := range p.records {
		role := p.role(r)
		fmt.Fprintf(b, `%s<resource id="%s" resource_agent="%s" role="%s" active="%t" orphaned="false" `+
			`blocked="false" managed="%t" failed="%t" failure_ignored="false" `, indent, name,
			"ocf:"+p.agent.Provider+":"+p.agent.Type, role, role != "Stopped", r.Flags&api.FlagFrozen == 0,
			r.State == api.ServiceFailed || r.State == api.ServiceRecoverable)
		if role == "Stopped" {
			b.WriteString(`nodes_running_on="0"/>` + "\n")
			continue
		}
		fmt.Fprintf(b, `nodes_running_on="1">`+"\n"+`%[1]s  <node name="%s" id="%d" cached="true"/>`+
			"\n%[1]s</resource>\n", indent, html.EscapeString(r.OwnerName), r.Owner)
	}
}
