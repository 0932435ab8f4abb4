package edit

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Show answers a command of ccs that prints a part of a configuration. Passwords are shown as ***, except by getconf.
// A missing section prints nothing, because a nil xmldoc.Element has no children.
func (c *Command) Show(doc *xmldoc.Document, args []string) (string, error) {
	words, _, err := c.Words(args)
	if err != nil {
		return "", err
	}
	p, root := printer{hide: config.RedactorOf(doc).OnlyPasswords()}, doc.Root
	switch c.Name {
	case "getconf":
		return strings.TrimSuffix(string(doc.Bytes()), "\n") + "\n", nil
	case "getversion":
		return root.Get("config_version") + "\n", nil
	case "lsnodes":
		for _, n := range root.Child("clusternodes").Elements() {
			attrs := p.attrs(n, "nodeid", "", "votes", "1") // These are pairs of an attribute and its default.
			p.line(0, n.Get("name"), append(attrs, p.names("altname", n)...))
		}
	case "lsfencedev":
		for _, d := range root.Child("fencedevices").Elements() {
			p.line(0, d.Get("name"), p.attrs(d))
		}
	case "lsfenceinst":
		known := len(words) == 0 // The only argument, which is optional, is the name of a node.
		for _, n := range root.Child("clusternodes").Elements() {
			if len(words) == 0 || words[0] == n.Get("name") {
				known = true
				p.fencing(n)
			}
		}
		if !known {
			return "", refuse("node %s does not exist in %s", words[0], doc.Name)
		}
	case "lsfailoverdomain":
		for _, d := range root.Child("rm").Child("failoverdomains").Elements() {
			p.line(0, d.Get("name"), p.attrs(d, "restricted", "0", "ordered", "0", "nofailback", "0"))
			for _, n := range d.Elements() {
				p.line(1, n.Get("name"), p.attrs(n))
			}
		}
	case "lsservices":
		for _, s := range root.Child("rm").Elements() {
			if s.Name != "failoverdomains" && s.Name != "resources" {
				p.tree(0, s.Name, s)
			}
		}
		if r := root.Child("rm").Child("resources"); r != nil && len(r.Elements()) > 0 {
			p.tree(0, "resources", r)
		}
	case "lsquorum":
		if q := root.Child("quorumd"); q != nil {
			p.tree(0, "Quorumd", q)
		}
	case "lsmisc":
		p.misc(root)
	}
	return p.String(), nil
}

// printer writes lines of the form "NAME: a=b, c=d".
type printer struct {
	strings.Builder
	hide *config.Redactor
}

func (p *printer) line(depth int, name string, attrs []string) {
	p.WriteString(strings.Repeat("  ", depth) + name)
	if len(attrs) > 0 || depth == 0 {
		p.WriteString(":")
	}
	if len(attrs) > 0 {
		p.WriteString(" " + strings.Join(attrs, ", "))
	}
	p.WriteByte('\n')
}

// attrs returns the attributes of e as "name=value", except for the attribute "name", which begins the line. names has
// pairs of an attribute and its default. These attributes come first, and a missing one is shown with its default,
// unless that is "".
func (p *printer) attrs(e *xmldoc.Element, names ...string) (out []string) {
	show := func(name, value string) { out = append(out, name+"="+p.hide.Value(e.Name, name, value)) }
	for i := 0; i+1 < len(names); i += 2 {
		if v, ok := e.Attr(names[i]); ok {
			show(names[i], v)
		} else if names[i+1] != "" {
			show(names[i], names[i+1])
		}
	}
	for _, a := range e.Attrs {
		if a.Name != "name" && !slices.Contains(names, a.Name) {
			show(a.Name, a.Value)
		}
	}
	return out
}

// names returns "ELEM=NAME" for each child of e that is called elem.
func (p *printer) names(elem string, e *xmldoc.Element) (out []string) {
	for _, c := range e.ChildrenNamed(elem) {
		out = append(out, elem+"="+c.Get("name"))
	}
	return out
}

// tree prints an element with everything below it. A name comes first.
func (p *printer) tree(depth int, title string, e *xmldoc.Element) {
	attrs := p.attrs(e)
	if name, ok := e.Attr("name"); ok {
		attrs = append([]string{"name=" + name}, attrs...)
	}
	p.line(depth, title, attrs)
	for _, c := range e.Elements() {
		p.tree(depth+1, c.Name, c)
	}
}

// fencing prints the fence methods of a node and its unfence section, each with its devices.
func (p *printer) fencing(node *xmldoc.Element) {
	p.WriteString(node.Get("name") + "\n")
	printDevices := func(title string, e *xmldoc.Element) {
		p.WriteString("  " + title + "\n")
		for _, d := range e.ChildrenNamed("device") {
			p.line(2, d.Get("name"), p.attrs(d))
		}
	}
	for _, m := range node.Child("fence").Elements() {
		printDevices(m.Get("name"), m)
	}
	if u := node.Child("unfence"); u != nil {
		printDevices("(unfence)", u)
	}
}

// misc prints what has no list of its own.
func (p *printer) misc(root *xmldoc.Element) {
	sections := []struct{ element, title string }{
		{"rm", "Resource Manager"},
		{"cman", "CMAN"},
		{"multicast", "Multicast"},
		{"altmulticast", "Alternate Multicast"},
		{"fence_daemon", "Fence Daemon"},
		{"totem", "Totem"},
		{"uidgid", "UID/GID"},
		{"dlm", "DLM"},
		{"logging", "Logging"},
	}
	for _, section := range sections {
		parent := root
		if strings.HasSuffix(section.element, "multicast") {
			parent = root.Child("cman")
			if parent == nil {
				continue
			}
		}
		for _, e := range parent.ChildrenNamed(section.element) {
			p.line(0, section.title, p.attrs(e))
			for _, d := range e.ChildrenNamed("logging_daemon") {
				p.tree(1, d.Name, d)
			}
		}
	}
}

// Agent is a resource type or a fence agent with its parameters.
type Agent struct {
	Name   string  `json:"name"`
	Short  string  `json:"short"`
	Params []Param `json:"params"`
}

// Param is a parameter of an Agent.
type Param struct {
	Name     string `json:"name"`
	Short    string `json:"short"`
	Required bool   `json:"required"`
	// Type is "string", "boolean", "select" and so on; a select has Options.
	Type    string   `json:"type"`
	Default string   `json:"default"`
	Options []string `json:"options"`
	// Deprecated marks an old name, such as "ipaddr" for "ip". Both work.
	Deprecated bool `json:"deprecated"`
}

// Resources returns the resource types with their parameters.
func Resources(rules resource.Rules) (out []Agent) {
	for _, r := range rules {
		a := Agent{Name: r.Type, Short: r.Short}
		for _, p := range r.Params {
			a.Params = append(a.Params,
				Param{
					Name: p.Name, Short: p.Short, Required: p.Required || p.Primary, Type: p.ContentType,
					Default: p.Default,
				})
		}
		out = append(out, a)
	}
	return out
}

// FenceAgent reads the metadata of a fence agent.
func FenceAgent(name string, metadata []byte) (Agent, error) {
	doc, err := xmldoc.Parse(name, metadata)
	if err != nil {
		return Agent{}, err
	}
	a := Agent{Name: name, Short: doc.Root.Get("shortdesc")}
	for _, p := range doc.Root.Child("parameters").Elements() {
		short := ""
		if d := p.Child("shortdesc"); d != nil {
			short = strings.Join(strings.Fields(d.Text()), " ")
		}
		param := Param{
			Name: p.Get("name"), Short: short, Required: p.Get("required") == "1",
			Deprecated: p.Get("deprecated") == "1",
		}
		if c := p.Child("content"); c != nil {
			param.Type, param.Default = c.Get("type"), c.Get("default")
			for _, o := range c.ChildrenNamed("option") {
				param.Options = append(param.Options, o.Get("value"))
			}
		}
		a.Params = append(a.Params, param)
	}
	return a, nil
}

// Options lists the agents. If words has the name of one, it lists the parameters of that agent instead.
func Options(agents []Agent, words []string) (string, error) {
	var b strings.Builder
	for _, a := range agents {
		if len(words) == 0 {
			fmt.Fprintf(&b, "%s - %s\n", a.Name, a.Short)
		} else if words[0] == a.Name {
			fmt.Fprintf(&b, "%s - %s\n", a.Name, a.Short)
			for _, required := range []bool{true, false} {
				heading := "  Optional Options:\n"
				if required {
					heading = "  Required Options:\n"
				}
				b.WriteString(heading)
				for _, p := range a.Params {
					if p.Required == required {
						fmt.Fprintf(&b, "    %s: %s\n", p.Name, p.Short)
					}
				}
			}
			return b.String(), nil
		}
	}
	if len(words) > 0 {
		return "", refuse("there is no %s: leave the name out for a list", words[0])
	}
	return b.String(), nil
}
