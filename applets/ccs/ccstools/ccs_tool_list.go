// This file has the commands of ccs_tool that list a part of cluster.conf, such as lsnode and lsfence.

package ccstools

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// listing is one call of an ls command.
type listing struct {
	*config.Config
	out     io.Writer
	verbose bool
}

// list makes an ls command.
func (t *toolCmd) list(name, usage string, show func(listing)) *cli.Command {
	return &cli.Command{Name: name, Usage: usage,
		Flags: []cli.Flag{inFlag(), boolean("verbose", "v", "print the attributes too")},
		Action: func(c *cli.Context) error {
			doc, err := t.input(c)
			if err == nil {
				show(listing{Config: config.Decode(doc), out: t.env.Stdout, verbose: c.Bool("verbose")})
			}
			return err
		}}
}

// header prints what all lists but that of fence devices begin with.
func (l listing) header() {
	fmt.Fprintf(l.out, "\nCluster name: %s, config_version: %d\n\n", l.Name, l.Version)
}

// properties prints, with -v, an element's attributes except the named ones. It
// hides secrets.
func (l listing) properties(e *xmldoc.Element, except ...string) {
	if !l.verbose {
		return
	}
	var b strings.Builder
	for _, a := range e.Attrs {
		if slices.Contains(except, a.Name) {
			continue
		}
		b.WriteString(" " + a.Name + "=" + l.Redactor().OnlyPasswords().Value(e.Name, a.Name, a.Value))
	}
	fmt.Fprintf(l.out, "  Properties: %s\n", b.String())
}

func lsNode(l listing) {
	l.header()
	addr := l.Doc.Root.Child("cman").Child("multicast").Get("addr") // Child and Get accept a missing element.
	if addr != "" {
		fmt.Fprintf(l.out, "Multicast address for cluster: %s\n\n", addr)
	}
	fmt.Fprintln(l.out, "Nodename                        Votes Nodeid Fencetype")
	for _, n := range l.Nodes {
		fence := "" // The column has room only for the first device of the first method.
		if len(n.Methods) > 0 && len(n.Methods[0].Devices) > 0 {
			fence = n.Methods[0].Devices[0].Name
		}
		fmt.Fprintf(l.out, "%-32s %3d  %3d    %s\n", n.Name, n.Votes, n.ID, fence)
		l.properties(n.Elem, "name", "votes", "nodeid")
		for _, m := range n.Methods {
			for _, d := range m.Devices {
				l.properties(d.Elem)
			}
		}
	}
}

func lsFence(l listing) {
	fmt.Fprintln(l.out, "Name             Agent")
	for _, fd := range l.FenceDevices {
		fmt.Fprintf(l.out, "%-16s %s\n", fd.Name, fd.Agent)
		l.properties(fd.Elem, "name", "agent")
	}
}

func lsService(l listing) {
	l.header()
	fmt.Fprintln(l.out, "Name                             Autostart Exclusive Recovery")
	for _, n := range l.Outline().Tree {
		if n.Resource.Rule.Type != "service" {
			continue
		}
		s := n.Service()
		fmt.Fprintf(l.out, "%-32s       %3d       %3d %s\n",
			n.Resource.Name(), phrase.Bit(s.Autostart), s.Exclusive, s.Recovery)
		l.properties(n.Resource.Elem, "name", resource.AttrAutostart, resource.AttrExclusive, resource.AttrRecovery)
	}
}

// lsResource lists the shared resources of a kind, such as "ip", in two columns: their names, and the attribute attr.
func lsResource(kind, nameHeading, attrHeading, attr string) func(listing) {
	return func(l listing) {
		l.header()
		fmt.Fprintf(l.out, "%-32s %s\n", nameHeading, attrHeading)
		for _, e := range edit.KindOf(kind).List(l.Doc) {
			fmt.Fprintf(l.out, "%-32s %s\n", edit.KindOf(kind).Name(e), e.Get(attr))
			l.properties(e, "name", "address", attr) // The address is the name of an ip resource.
		}
	}
}

func lsDomains(l listing) {
	l.header()
	fmt.Fprintln(l.out, "Name                             Ordered Restricted Nofailback Nodes")
	for _, d := range l.Outline().Domains {
		var nodes []string
		for _, n := range d.Elem.ChildrenNamed("failoverdomainnode") { // The command addfdomain takes this form.
			nodes = append(nodes, strings.TrimSuffix(n.Get("name")+":"+n.Get("priority"), ":"))
		}
		fmt.Fprintf(l.out, "%-32s     %3d        %3d        %3d %s\n", d.Name, phrase.Bit(d.Ordered),
			phrase.Bit(d.Restricted), phrase.Bit(d.NoFailback), strings.Join(nodes, " "))
	}
}
