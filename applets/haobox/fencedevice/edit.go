// Package fencedevice does the work of "haobox fence add", "set", "remove" and "show": it edits a fence device
// together with the methods of its nodes, and keeps its passwords as named secrets.
package fencedevice

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/suggest"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// In cluster.conf, a <fencedevice> has the options that hold for all nodes. Each node has a <fence> with <method>
// elements, which are tried in order. A <device> in a method, or in the node's <unfence>, is a "use" of the fence
// device, and has the options for that node. Its port is the name by which the device knows the node.

// Spec is what a person has said about a fence device. In each list of options, an empty value removes the option.
type Spec struct {
	Name string `json:"name"`
	// Options are those of the device, with "agent".
	Options []config.Arg `json:"options,omitempty"`
	// Nodes get the device if they lack it. Without any, a new device is for all nodes.
	Nodes []Use `json:"nodes,omitempty"`
	// Method is the method that has the device on those nodes. By default, it gets one of its own.
	Method string `json:"method,omitempty"`
	// First has that method tried before all others. By default, a new one is tried last.
	First bool `json:"first,omitempty"`
	// needsPort says that the agent has to be told its name for a node.
	needsPort bool
}

// Use is a node that a device fences, with the options that are only for this node.
type Use struct {
	Node    string       `json:"node"`
	Options []config.Arg `json:"options,omitempty"`
}

// ParseUse reads "NODE[=PORT][,KEY=VALUE...]". Values may contain commas, so a piece that is not KEY=VALUE
// belongs to the value before it.
func ParseUse(word string) (u Use, err error) {
	pieces := strings.Split(word, ",")
	node, port, hasPort := strings.Cut(pieces[0], "=")
	u.Node = node
	if hasPort {
		u.Options = []config.Arg{{Name: "port", Value: port}}
	}
	for _, piece := range pieces[1:] {
		args, err := config.ParseArgs([]string{piece})
		switch {
		case err == nil:
			u.Options = append(u.Options, args...)
		case u.Options == nil:
			return u, errors.New("use --node once for each node, as NODE, NODE=PORT or NODE,KEY=VALUE")
		default:
			u.Options[len(u.Options)-1].Value += "," + piece
		}
	}
	return u, nil
}

// IsPassword reports whether an option holds a password.
func IsPassword(option string) bool {
	if config.Password("device", option) {
		return true
	}
	// config.Secret is true for every option with an unknown name, which is too many. Sensitive without Secret leaves
	// those with a harmless name that the metadata of an agent marks as confidential.
	return config.Sensitive("device", option) && !config.Secret("device", option)
}

// ownOptions are the options that the fence daemon reads itself. For these, a node's value overrides the device's. For
// the options of an agent, it is the other way round.
var ownOptions = []string{"verify", "agent_limit"}

// AllOptions returns the options of the device, and those of its nodes.
func (s *Spec) AllOptions() []config.Arg {
	all := slices.Clone(s.Options)
	for _, u := range s.Nodes {
		all = append(all, u.Options...)
	}
	return all
}

// AgentOptions returns all options that are meant for the agent.
func (s *Spec) AgentOptions() []config.Arg {
	return slices.DeleteFunc(s.AllOptions(), func(a config.Arg) bool {
		return a.Name == "agent" || slices.Contains(ownOptions, a.Name)
	})
}

// editor is one edit of a device in a document.
type editor struct {
	*Spec
	doc    *xmldoc.Document
	device *xmldoc.Element
	// passwords are those that the edit has written into the document.
	passwords []password
}

// Find returns a device of a configuration.
func Find(conf *config.Config, name string) (*config.FenceDevice, error) {
	if d := conf.FenceDevice(name); d != nil {
		return d, nil
	}
	var names []string
	for _, d := range conf.FenceDevices {
		names = append(names, d.Name)
	}
	return nil, fmt.Errorf("there is no fence device '%s'%s", name,
		cmp.Or(suggest.Hint(name, names), `; "haobox fence list" shows them`))
}

// edit makes the device what the Spec says. With add, it is made if it is missing.
func (e *editor) edit(add bool) error {
	conf, nodes := config.Decode(e.doc), e.Nodes
	d, err := Find(conf, e.Name)
	switch {
	case err == nil:
		e.device = d.Elem
	case !add:
		return err
	default:
		e.device = e.doc.Root.Ensure("fencedevices").Add("fencedevice", "name", e.Name)
	}
	e.setOptions(e.device, "", e.Options)
	// If the Spec names no nodes, an add concerns all of them, and a change of the method those that use the device.
	changesMethod := e.Method != "" || e.First
	for _, n := range conf.Nodes {
		moves := changesMethod && usesOf(n.Elem.Child("fence"), e.Name) != nil
		concerned := add || moves
		if e.Nodes == nil && concerned {
			nodes = append(nodes, Use{Node: n.Name})
		}
	}
	for _, u := range nodes {
		if err := e.editNode(u); err != nil {
			return err
		}
	}
	return e.checkOverrides()
}

func (e *editor) agent() string { return e.device.Get("agent") }

// spelling returns the name under which an element has an option, or "". Options have synonyms, such as port and plug.
func (e *editor) spelling(elem *xmldoc.Element, option string) (name string) {
	for _, a := range elem.Attrs {
		if config.FenceOptionName(e.agent(), a.Name) == config.FenceOptionName(e.agent(), option) {
			name = a.Name
		}
	}
	return name
}

// setOptions sets options under the names that they have already. node is "" for the device itself.
func (e *editor) setOptions(elem *xmldoc.Element, node string, options []config.Arg) {
	for _, a := range options {
		name := cmp.Or(e.spelling(elem, a.Name), a.Name)
		if a.Value == "" {
			elem.RemoveAttr(name)
			continue
		}
		if IsInline(a) {
			e.passwords = append(e.passwords, password{
				elem: elem, attr: name, value: a.Value, old: elem.Get(name), node: node,
			})
		}
		if elem.Get(name) != a.Value {
			elem.SetAttr(name, a.Value)
		}
	}
}

// usesOf returns the uses of a device below an element, which may be nil.
func usesOf(top *xmldoc.Element, device string) (uses []*xmldoc.Element) {
	if top != nil {
		top.Walk(func(x *xmldoc.Element) {
			if x.Name == "device" && x.Get("name") == device {
				uses = append(uses, x)
			}
		})
	}
	return uses
}

// editNode gives a node the device, or changes how it has it.
func (e *editor) editNode(u Use) error {
	conf := config.Decode(e.doc)
	node, err := clusterops.FindNode(conf, u.Node)
	if err != nil {
		return err
	}
	fence := node.Elem.Ensure("fence")
	uses := usesOf(fence, e.Name)
	switch { // After this switch, the node has exactly one use, uses[0], and that is in the right method.
	case len(uses) > 1:
		return fmt.Errorf(`%s has %s %d times; change that with "haobox config edit"`, node.Name, e.Name, len(uses))
	case uses == nil:
		uses = append(uses, methodNamed(fence, cmp.Or(e.Method, e.Name)).Add("device", "name", e.Name))
		if port := e.defaultPort(conf, node); port != "" && config.FenceOptions(u.Options).Plug() == "" {
			uses[0].SetAttr("port", port)
		}
	case e.Method != "" && uses[0].Parent.Get("name") != e.Method:
		removeUse(uses[0])
		methodNamed(fence, e.Method).Append(uses[0])
	}
	e.setOptions(uses[0], node.Name, u.Options)
	if method := uses[0].Parent; e.First && fence.Elements()[0] != method {
		fence.Remove(method)
		fence.Prepend(method)
	}
	e.editUnfencing(node, uses[0], u)
	return nil
}

// editUnfencing makes the unfencing of a node follow its use of the device, and adds an unfencing if the agent
// fences by taking disk reservations away. The option action is not copied, because an unfencing has its own.
func (e *editor) editUnfencing(node *config.Node, use *xmldoc.Element, u Use) {
	all := usesOf(node.Elem.Child("unfence"), e.Name)
	if all == nil && config.FenceAgentNamed(e.agent()).Reserves {
		all = append(all, node.Elem.Ensure("unfence").Append(use.Clone()))
		all[0].SetAttr("action", "on")
	}
	options := slices.DeleteFunc(slices.Clone(u.Options), func(a config.Arg) bool { return a.Name == "action" })
	for _, unfence := range all {
		e.setOptions(unfence, node.Name, options)
	}
}

// methodNamed returns a method of a node. A new one comes last.
func methodNamed(fence *xmldoc.Element, name string) *xmldoc.Element {
	for _, m := range fence.ChildrenNamed("method") {
		if m.Get("name") == name {
			return m
		}
	}
	return fence.Add("method", "name", name)
}

// defaultPort returns the port for a node's new use of the device. It is "" if the device itself has a port. Otherwise
// it is the port that another device for the same kind of hypervisor has for the node. Failing that, it is the node's
// short name, if the agent needs a port at all.
func (e *editor) defaultPort(conf *config.Config, node *config.Node) string {
	kind := config.FenceAgentNamed(e.agent())
	if e.spelling(e.device, "port") != "" {
		return ""
	}
	for _, d := range node.Devices() {
		other, port := conf.FenceAgent(d), conf.FenceOptions(d).Plug()
		same := kind.Hypervisor != "" && other.Hypervisor == kind.Hypervisor && other.AsksHost == kind.AsksHost
		if same && port != "" {
			return port
		}
	}
	if !e.needsPort {
		return ""
	}
	name, _, _ := strings.Cut(node.Name, ".")
	if kind.UpperCase {
		return strings.ToUpper(name)
	}
	return name
}

// checkOverrides refuses an option that the Spec sets, and that both the device and a node have. The agent would
// take that of the device.
func (e *editor) checkOverrides() error {
	for _, n := range config.Decode(e.doc).Nodes {
		for _, use := range usesOf(n.Elem, e.Name) {
			for _, a := range e.AgentOptions() {
				if name := e.spelling(e.device, a.Name); name != "" && e.spelling(use, a.Name) != "" {
					return fmt.Errorf("%s would have %s both for all nodes and for %s, where it has no effect; "+
						"keep one of the two", e.Name, name, n.Name)
				}
			}
		}
	}
	return nil
}

// checkTargets refuses a device that switches the same machine off for two nodes.
func checkTargets(conf *config.Config, device string) error {
	for _, n := range conf.Nodes {
		for _, d := range n.Devices() {
			if d.Name != device || conf.FenceAgent(d).AsksHost { // Several guests may have one host.
				continue
			}
			if other := setup.SharesTarget(conf, n.Name, d); other != "" {
				return fmt.Errorf("%s would switch the same machine off for %s and for %s; give each node its own "+
					"with --node NODE=PORT or --node NODE,ip=ADDRESS", device, n.Name, other)
			}
		}
	}
	return nil
}

// removeUse takes a device out of its <method> or <unfence>. If that leaves the element empty, it is removed too.
func removeUse(use *xmldoc.Element) {
	list := use.Parent
	list.Remove(use)
	if len(list.Elements()) == 0 {
		list.Parent.Remove(list)
	}
}

// remove takes a device away from some nodes. If nodes is nil, it removes the device from the configuration. It
// returns the nodes that lose their last device.
func remove(doc *xmldoc.Document, name string, nodes []string) (unfenced []string, err error) {
	conf := config.Decode(doc)
	device, err := Find(conf, name)
	if err != nil {
		return nil, err
	}
	for _, node := range nodes {
		if _, err := clusterops.FindNode(conf, node); err != nil {
			return nil, err
		}
	}
	for _, n := range conf.Nodes {
		uses := usesOf(n.Elem, name)
		chosen := nodes == nil || slices.Contains(nodes, n.Name)
		if uses == nil || !chosen {
			continue
		}
		for _, use := range uses {
			removeUse(use)
		}
		hasOther := slices.ContainsFunc(n.Devices(), func(d config.Device) bool { return d.Name != name })
		if !hasOther {
			unfenced = append(unfenced, n.Name)
		}
	}
	if nodes == nil {
		device.Elem.Parent.Remove(device.Elem)
	}
	return unfenced, nil
}

// Info describes a fence device. It has no secrets.
type Info struct {
	Name    string            `json:"name"`
	Agent   string            `json:"agent"`
	Options map[string]string `json:"options"`
	Nodes   []NodeInfo        `json:"nodes"`
}

// NodeInfo is the use of a device for a node.
type NodeInfo struct {
	Node   string `json:"node"`
	Method string `json:"method"`
	// Level is the place of the method among those of the node, from 1.
	Level   int               `json:"level"`
	Options map[string]string `json:"options"`
}

// Describe returns a device with its nodes.
func Describe(conf *config.Config, name string) (Info, error) {
	device, err := Find(conf, name)
	if err != nil {
		return Info{}, err
	}
	info := Info{Name: name, Agent: path.Base(device.Agent), Options: shown(device.Elem), Nodes: []NodeInfo{}}
	for _, n := range conf.Nodes {
		for i, m := range n.Methods {
			for _, use := range usesOf(m.Elem, name) {
				info.Nodes = append(info.Nodes, NodeInfo{n.Name, m.Name, i + 1, shown(use)})
			}
		}
	}
	return info, nil
}

// shown returns the options of an element, without secrets.
func shown(e *xmldoc.Element) map[string]string {
	options := map[string]string{}
	for _, a := range e.Attrs {
		if a.Name != "name" && a.Name != "agent" {
			options[a.Name] = config.RedactValue(e.Name, a.Name, a.Value)
		}
	}
	return options
}
