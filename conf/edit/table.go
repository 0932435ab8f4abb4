// This file has the table of the options of ccs(8), and the edits that a path alone cannot express.
//
// The "words" of a command are its arguments other than name=value. A path counts them from 1, and the functions
// below find them in x.words. A path leads from <cluster> to the element that the action works on, in steps like
// these:
//
//	clusternodes         the child of this name, which is created if something is added
//	!quorumd             the child of this name, which must exist
//	clusternode:name:1   the child whose attribute name is word 1
//	altname=name:2       a child whose attribute name is set to word 2
//	multicast=addr:1?    the same, but word 1 may be missing
//	$1                   the child whose element name is word 1
//
// The action pick removes the element that has the given attributes. finish runs last. With the action custom, it
// makes the whole edit.

package edit

import (
	"errors"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const attributes = "[name=value ...]"

// Commands returns all commands, in the order of the help text. Those without an action do not edit a document:
// Command.Show prints the lists, and applets/ccs does the others itself, such as createcluster and startall.
func Commands() []Command {
	const (
		node    = "clusternodes clusternode:name:"
		method  = node + "2 fence method:name:1"
		devices = node + "2 !fence method:name:3 device"
		domain  = "rm failoverdomains failoverdomain:name:1"
	)
	return []Command{
		{Name: "createcluster", Args: "NAME", Help: "create a configuration; with -i, overwrite an existing one"},
		{Name: "getconf", Help: "print the configuration"},
		{Name: "setconf", Help: "send the file given with -f to the host given with -h"},
		{Name: "checkconf", Help: "check whether all nodes have the same configuration"},
		{Name: "getschema", Help: "print the RELAX NG grammar of cluster.conf"},
		{Name: "getversion", Help: "print the config_version"},
		{Name: "setversion", Args: "VERSION", Help: "set the config_version", action: custom, finish: setVersion},
		{Name: "incversion", Help: "increment the config_version", action: custom},
		{Name: "startall", Help: "start the cluster on all nodes"},
		{Name: "stopall", Help: "stop the cluster, with all services, on all nodes"},
		{Name: "start", Help: "start the cluster on the host given with -h"},
		{Name: "stop", Help: "stop the cluster on the host given with -h; its services move"},

		{Name: "lsnodes", Help: "list the nodes"},
		{Name: "addnode", Args: "NODE [--nodeid ID] [--votes VOTES] " + attributes, Help: "add a node",
			action: custom, message: "Node $1 added.", finish: addNode},
		{Name: "rmnode", Args: "NODE", Help: "remove a node from the cluster and its failover domains", action: remove,
			path: node + "1", finish: leaveDomains},
		{Name: "addalt", Args: "NODE ALTNAME " + attributes, Help: "set a node's name on the second ring", action: set,
			path: node + "1 altname=name:2"},
		{Name: "rmalt", Args: "NODE", Help: "remove a node's alternate name", action: remove,
			path: node + "1 altname"},

		{Name: "lsfenceopts", Args: "[AGENT]", Help: "list the installed fence agents, or the options of one"},
		{Name: "lsfencedev", Help: "list the fence devices"},
		{Name: "lsfenceinst", Args: "[NODE]", Help: "list the fence methods of the nodes"},
		{Name: "addfencedev", Args: "DEVICE agent=AGENT " + attributes, Help: "add a fence device", action: add,
			path: "fencedevices fencedevice:name:1"},
		{Name: "rmfencedev", Args: "DEVICE", Help: "remove a fence device that no node uses", action: remove,
			path:   "fencedevices fencedevice:name:1",
			finish: refuseIfUsed},
		{Name: "addmethod", Args: "METHOD NODE", Help: "add a fence method to a node", action: add, path: method,
			message: "Method $1 added to $2."},
		{Name: "rmmethod", Args: "METHOD NODE", Help: "remove a fence method", action: remove, path: method},
		{Name: "addfenceinst", Args: "DEVICE NODE METHOD " + attributes, Help: "add a fence device to a method",
			action: add, path: devices + "=name:1", finish: unfence},
		{Name: "rmfenceinst", Args: "DEVICE NODE METHOD", Help: "remove a fence device from a method", action: remove,
			path: devices + ":name:1"},
		{Name: "addunfenceinst", Args: "DEVICE NODE " + attributes, Help: "add an unfencing device to a node",
			action: add,
			path:   node + "2 unfence device=name:1"},
		{Name: "rmunfenceinst", Args: "DEVICE NODE", Help: "remove an unfencing device from a node", action: remove,
			path: node + "2 unfence device:name:1"},

		{Name: "lsfailoverdomain", Help: "list the failover domains"},
		{Name: "addfailoverdomain", Args: "DOMAIN [restricted] [ordered] [nofailback]", Help: "add a failover domain",
			action: add, path: domain, flags: "restricted ordered nofailback"},
		{Name: "rmfailoverdomain", Args: "DOMAIN", Help: "remove a failover domain", action: remove, path: domain},
		{Name: "addfailoverdomainnode", Args: "DOMAIN NODE [PRIORITY]", Help: "add a node to a failover domain",
			action: add,
			path:   domain + " failoverdomainnode:name:2=priority:3?"},
		{Name: "rmfailoverdomainnode", Args: "DOMAIN NODE", Help: "remove a node from a failover domain",
			action: remove,
			path:   domain + " failoverdomainnode:name:2"},

		{Name: "lsserviceopts", Args: "[TYPE]", Help: "list the resource types, or the options of one"},
		{Name: "lsresourceopts", Args: "[TYPE]", Help: "same as --lsserviceopts"},
		{Name: "lsservices", Help: "list the services and the shared resources"},
		{Name: "addresource", Args: "TYPE " + attributes, Help: "add a shared resource", action: add,
			path: "rm resources $1"},
		{Name: "rmresource", Args: "TYPE " + attributes, Help: "remove the shared resource with these options",
			action: pick,
			path:   "rm resources $1"},
		{Name: "addservice", Args: "SERVICE " + attributes, Help: "add a service", action: add,
			path: "rm service:name:1"},
		{Name: "rmservice", Args: "SERVICE", Help: "remove a service", action: remove, path: "rm service:name:1"},
		{Name: "addsubservice", Args: "SERVICE PLACE " + attributes, Help: "add a resource to a service; " +
			"PLACE is TYPE, or TYPE[N]:TYPE for one below the N-th, from 0", action: custom, finish: addSubservice},
		{Name: "rmsubservice", Args: "SERVICE PLACE", Help: "remove a resource and its children from a service",
			action: custom,
			finish: removeSubservice},
		{Name: "addvm", Args: "VM " + attributes, Help: "add a virtual machine", action: add, path: "rm vm:name:1"},
		{Name: "rmvm", Args: "VM", Help: "remove a virtual machine", action: remove, path: "rm vm:name:1"},
		{Name: "addaction", Args: "RESOURCE ACTION " + attributes,
			Help: "set interval, depth or timeout of a resource's action", action: custom, finish: addAction},
		{Name: "rmaction", Args: "RESOURCE ACTION " + attributes, Help: "remove the settings of a resource's action",
			action: custom,
			finish: removeAction},

		{Name: "lsquorum", Help: "show the quorum disk"},
		{Name: "setquorumd", Args: attributes, Help: "set the options of the quorum disk; without options, remove it",
			action: replace, path: "quorumd"},
		{Name: "addquorumd", Args: attributes, Help: "same as --setquorumd", action: replace, path: "quorumd"},
		{Name: "addheuristic", Args: attributes, Help: "add a heuristic", action: add, path: "!quorumd heuristic"},
		{Name: "rmheuristic", Args: attributes, Help: "remove the heuristic with these options", action: pick,
			path: "!quorumd heuristic"},

		{Name: "lsmisc", Help: "show all other settings"},
		{Name: "settotem", Args: attributes, Help: "set the options of corosync's protocol", action: set,
			path: "totem"},
		{Name: "setuidgid", Args: "uid=USER gid=GROUP", Help: "allow a user to access corosync",
			action: add, path: "uidgid"},
		{Name: "rmuidgid", Args: "uid=USER gid=GROUP", Help: "revoke a user's access to corosync",
			action: pick, path: "uidgid"},
		{Name: "setdlm", Args: attributes, Help: "set the options of the lock manager", action: set, path: "dlm"},
		{Name: "setrm", Args: attributes, Help: "set the options of rgmanager", action: set, path: "rm"},
		{Name: "setcman", Args: attributes, Help: "set the options of the cluster manager", action: set, path: "cman"},
		{Name: "setmulticast", Args: "[ADDRESS] " + attributes, Help: "set the multicast address", action: set,
			path: "cman multicast=addr:1?"},
		{Name: "setaltmulticast", Args: "[ADDRESS] " + attributes,
			Help: "set the multicast address of the second ring", action: set,
			path: "cman altmulticast=addr:1?"},
		{Name: "setfencedaemon", Args: attributes, Help: "set the options of fenced", action: set,
			path: "fence_daemon"},
		{Name: "setlogging", Args: attributes, Help: "set the logging options of all daemons",
			action: set, path: "logging"},
		{Name: "addlogging", Args: "name=DAEMON " + attributes, Help: "set the logging options of one daemon",
			action: add,
			path:   "logging logging_daemon"},
		{Name: "rmlogging", Args: "name=DAEMON " + attributes, Help: "remove the log options of one daemon",
			action: pick,
			path:   "logging logging_daemon"},
		{Name: "addalert", Args: "name=NAME " + attributes, Help: "send events to a program or a webhook", action: add,
			path: "logging alert"},
		{Name: "rmalert", Args: "name=NAME " + attributes, Help: "remove an alert", action: pick,
			path: "logging alert"},

		{Name: "exp", Args: "ELEMENT [PLACE] " + attributes, Help: "add any element, at the XPath PLACE",
			action: custom,
			finish: expertAdd},
		{Name: "exprm", Args: "PLACE", Help: "remove any element", action: custom, finish: expertRemove},
		{Name: "expset", Args: "PLACE " + attributes, Help: "change some options of any element; name= removes one",
			action: custom, finish: expertSet},
		{Name: "expmove", Args: "PLACE up|down", Help: "swap any element with the one before or after it",
			action: custom, finish: expertMove},
	}
}

func setVersion(x *editor) error {
	if n, err := strconv.Atoi(x.words[0]); err != nil || n < 1 {
		return refuse("'%s' is not a version: it must be a positive integer", x.words[0])
	}
	x.doc.Root.SetAttr("config_version", x.words[0])
	return nil
}

func addNode(x *editor) error {
	_, err := AddNode(x.doc, x.words[0], x.attrs...)
	return err
}

func leaveDomains(x *editor) error {
	LeaveDomains(x.doc, x.words[0])
	return nil
}

// refuseIfUsed refuses to remove a fence device that fences a node.
func refuseIfUsed(x *editor) error {
	users := usersOf(config.Decode(x.doc), x.words[0])
	if users == nil || x.c.Ignore {
		return nil
	}
	return refuse("node %s uses the fence device %s: remove it there with --rmfenceinst or --rmunfenceinst first, "+
		"or use -i", users[0], x.words[0])
}

// unfence lets a device unfence the node as well, if it is one that cuts nodes off
// from their disks.
func unfence(x *editor) error {
	// x.e is the new <device>, in <method>, in <fence>, in <clusternode>.
	node, name := x.e.Parent.Parent.Parent, x.words[0]
	cuts := slices.ContainsFunc(x.doc.Root.Child("fencedevices").Elements(), func(d *xmldoc.Element) bool {
		return d.Get("name") == name && config.FenceAgentNamed(d.Get("agent")).Reserves
	})
	if x.c.NoUnfence || !cuts {
		return nil
	}
	isDevice := func(d *xmldoc.Element) bool { return d.Get("name") == name }
	if slices.ContainsFunc(node.Child("unfence").Elements(), isDevice) {
		return nil
	}
	section := node.Child("unfence")
	if section == nil {
		section = node.Append(xmldoc.NewElement("unfence"))
	}
	device := section.Append(xmldoc.NewElement("device"))
	for _, a := range x.e.Attrs {
		device.SetAttr(a.Name, a.Value)
	}
	device.SetAttr("action", "on")
	return nil
}

// addSubservice adds a resource to a service. The last step of the place is its type.
func addSubservice(x *editor) error {
	steps := strings.Split(x.words[1], ":")
	parent, err := x.inService(steps[:len(steps)-1])
	if err != nil {
		return err
	}
	typ := steps[len(steps)-1]
	if typ == "" || strings.Contains(typ, "[") {
		return refuse("'%s' must end with the type of the new resource: it becomes the last one of its type",
			x.words[1])
	}
	return setAttrs(parent.Append(xmldoc.NewElement(typ)), x.attrs)
}

// removeSubservice removes a resource from a service.
func removeSubservice(x *editor) error {
	e, err := x.inService(strings.Split(x.words[1], ":"))
	if err != nil {
		return err
	}
	e.Parent.Remove(e)
	return nil
}

// inService follows steps of the form TYPE or TYPE[N] down from the service that the first word names.
func (x *editor) inService(steps []string) (*xmldoc.Element, error) {
	all := x.doc.Root.Child("rm").Elements()
	i := slices.IndexFunc(all, func(s *xmldoc.Element) bool {
		isService := s.Name == "service" || s.Name == "vm"
		return isService && s.Get("name") == x.words[0]
	})
	if i < 0 {
		return nil, refuse("service %s does not exist in %s", x.words[0], x.doc.Name)
	}
	e := all[i]
	for _, text := range steps {
		typ, number, numbered := strings.Cut(text, "[")
		n, err := 0, error(nil)
		if numbered {
			n, err = strconv.Atoi(strings.TrimSuffix(number, "]"))
		}
		list := e.ChildrenNamed(typ)
		inRange := n >= 0 && n < len(list)
		if err != nil || !inRange {
			return nil, refuse("service %s has no %s there in %s: it has %d of type %s, counted from 0",
				x.words[0], text, x.doc.Name, len(list), typ)
		}
		e = list[n]
	}
	return e, nil
}

// addAction adds an <action> to a resource.
func addAction(x *editor) error {
	e, err := x.namedResource()
	if err != nil {
		return err
	}
	s := step{elem: "action"}
	return x.add(e, s, s.found(e), x.actionAttrs(), "in "+x.words[0])
}

// removeAction removes the matching <action> elements of a resource.
func removeAction(x *editor) error {
	e, err := x.namedResource()
	if err != nil {
		return err
	}
	s := step{elem: "action"}
	x.attrs = x.actionAttrs() // editor.remove takes only the elements that have all of x.attrs.
	return x.remove(e, s, s.found(e), "in "+x.words[0])
}

// actionAttrs returns the attributes of the <action> that the command line describes.
func (x *editor) actionAttrs() []config.Arg {
	return append([]config.Arg{{Name: "name", Value: x.words[1]}}, x.attrs...)
}

// namedResource returns the one resource that the first word names, by its name or as type:name.
func (x *editor) namedResource() (*xmldoc.Element, error) {
	rules := resource.Builtin()
	var found []*xmldoc.Element
	var search func(e *xmldoc.Element)
	search = func(e *xmldoc.Element) {
		for _, c := range e.Elements() {
			if c.Name == "failoverdomains" {
				continue
			}
			attr := "name"
			if r := rules.Find(c.Name); r != nil && len(r.Params) > 0 {
				attr = r.Params[0].Name // The first parameter is the primary one, which names the resource.
			}
			name, hasName := c.Attr(attr)
			isResource := hasName && c.Name != "action"
			matches := name == x.words[0] || c.Name+":"+name == x.words[0]
			if isResource && matches {
				found = append(found, c)
			}
			search(c)
		}
	}
	if rm := x.doc.Root.Child("rm"); rm != nil {
		search(rm)
	}
	if len(found) == 0 {
		return nil, refuse("resource %s does not exist in %s", x.words[0], x.doc.Name)
	}
	if len(found) > 1 {
		return nil, refuse(
			"%d resources are called %s in %s: put the type in front, as in %s:%s, or use --exp and --exprm",
			len(found), x.words[0], x.doc.Name, found[0].Name, x.words[0])
	}
	return found[0], nil
}

// expertAdd adds any element. Without a place, it goes below <cluster>.
func expertAdd(x *editor) error {
	place := "/cluster"
	if len(x.words) > 1 {
		place = x.words[1]
	}
	e, err := config.Find(x.doc, place)
	if err != nil {
		return x.nothingAt(place, err)
	}
	return setAttrs(e.Append(xmldoc.NewElement(x.words[0])), x.attrs)
}

// expertRemove removes any element but the root.
func expertRemove(x *editor) error {
	place := x.words[0]
	e, err := config.Find(x.doc, place)
	switch {
	case err != nil:
		return x.nothingAt(place, err)
	case e.Parent == nil:
		return refuse("%s is the whole configuration", place)
	}
	e.Parent.Remove(e)
	return nil
}

func (x *editor) nothingAt(place string, err error) error {
	return refuse("%s: nothing is at %s: %v; write a location like /cluster/clusternodes/clusternode[2]",
		x.doc.Name, place, err)
}

// findOrMake returns the element at a place. It makes missing elements at the end of
// the place if they are given by name alone, as in /cluster/cman/multicast.
func findOrMake(doc *xmldoc.Document, place string) (*xmldoc.Element, error) {
	e, err := config.Find(doc, place)
	above, name := path.Split(place)
	byNameAlone := name != "" && !strings.HasSuffix(name, "]")
	if !errors.Is(err, config.ErrNoData) || !byNameAlone {
		return e, err
	}
	if e, err = findOrMake(doc, strings.TrimSuffix(above, "/")); err != nil {
		return nil, err
	}
	return addElement(e, name), nil
}

// expertSet changes the given attributes and keeps all others.
func expertSet(x *editor) error {
	e, err := findOrMake(x.doc, x.words[0])
	if err != nil {
		return x.nothingAt(x.words[0], err)
	}
	if err := setAttrs(e, x.attrs); err != nil {
		return err
	}
	for _, a := range x.attrs {
		if a.Value == "" {
			e.RemoveAttr(a.Name)
		}
	}
	return nil
}

// expertMove swaps an element with its neighbour. Comments stay where they are.
func expertMove(x *editor) error {
	place, direction := x.words[0], x.words[1]
	e, err := config.Find(x.doc, place)
	if err != nil {
		return x.nothingAt(place, err)
	}
	siblings := e.Parent.Elements() // The root has a nil parent and so no siblings, which is refused below.
	offset := map[string]int{"up": -1, "down": 1}[direction]
	to := slices.Index(siblings, e) + offset
	inRange := to >= 0 && to < len(siblings)
	if offset == 0 || !inRange {
		return refuse("cannot move %s %s: there is no element to swap it with", place, direction)
	}
	for i, n := range e.Parent.Nodes {
		switch n.Element {
		case e:
			e.Parent.Nodes[i].Element = siblings[to]
		case siblings[to]:
			e.Parent.Nodes[i].Element = e
		}
	}
	return nil
}
