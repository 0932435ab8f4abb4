// Package setup makes a machine the first node of a cluster, or a further one. It writes the node's entry for
// cluster.conf, tries its fencing before anything changes, and starts the cluster. Package invitation brings
// the entry to the cluster, and the files back. docs/design.md has the rules.
package setup

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	// deviceName is the name of the first fence device, and of the secret with its password.
	deviceName = "fence"
	// idleRounds is seqno_unchanged_const: how often the token goes round after the last message. corosync's 30 are a
	// large part of what an idle node costs. It stands in cluster.conf because all nodes must agree on it, whatever
	// their release: one with a higher value does not wake the resting token, so each of its messages waits.
	idleRounds = "10"
	// missRounds is miss_count_const: after how many of those a node asks for a message that it lacks. corosync's 5
	// are for switches that delay multicast, which knet does not use. The other rounds are enough for several
	// retransmissions, and for the end of a change of the membership.
	missRounds = "3"
)

// Entry is what cluster.conf says about a new node.
type Entry struct {
	Name string `json:"name"`
	// Address may be "" on the embedded engine.
	Address string `json:"address"`
	// AltNames are its names on further rings.
	AltNames []string `json:"alt_names,omitempty"`
	// Site is the value of config.SiteAttribute, or "".
	Site string `json:"site,omitempty"`
	// Guest is its name at the fence device, for agents that take one.
	Guest string `json:"guest"`
	// FenceArgs are the options in which its fence device differs from that of the other nodes. They may have a
	// password.
	FenceArgs []config.Arg `json:"fence_args,omitempty"`
	// Trust has the options by which its fence devices know their servers, where those differ from the options of the
	// other nodes. The key is the name of their device.
	Trust map[string][]config.Arg `json:"trust,omitempty"`
	// CA has certificates in PEM form, which all nodes must add to [config.FenceCAFile].
	CA []byte `json:"ca,omitempty"`
}

// canonical returns the standard name of an option of a fence agent, such as "plug" for its old name "port".
func canonical(option string) string { return config.FenceOptionName("", option) }

// valueOf returns the value that an agent takes for an option under any of its names.
func valueOf(args config.FenceOptions, option string) string { return args.Get(option) }

// spell returns a guest's name as the hypervisor behind an agent writes it.
func spell(guest, agent string) string {
	if config.FenceAgentNamed(agent).UpperCase {
		return strings.ToUpper(guest)
	}
	return guest
}

// GuestOf returns a node's name at its first fence device that takes one, or "".
func GuestOf(conf *config.Config, n *config.Node) (guest string) {
	for _, d := range n.Devices() {
		guest = cmp.Or(guest, conf.FenceOptions(d).Plug())
	}
	return guest
}

// Passwords are the values of named secrets, by name.
type Passwords map[string]string

// set gives an element an option. If the element has it under another of its names, that name is kept. A password is
// not written into the element: it goes into p, and the element refers to it. secret is its name there, which gets
// the option's name as a suffix unless the option is the main password.
func (p Passwords) set(e *xmldoc.Element, a config.Arg, secret string) {
	for _, has := range e.Attrs {
		if canonical(has.Name) == canonical(a.Name) {
			a.Name = has.Name
		}
	}
	if _, named := secrets.Named(a.Value); config.Password(e.Name, a.Name) && !named {
		if canonical(a.Name) != "password" {
			secret += "-" + a.Name
		}
		p[secret] = a.Value
		a.Value = secrets.Prefix + secret
	}
	e.SetAttr(a.Name, a.Value)
}

// addTo adds the node of an entry, without fencing.
func (e Entry) addTo(doc *xmldoc.Document, id int) (*xmldoc.Element, error) {
	args := []config.Arg{{Name: "nodeid", Value: strconv.Itoa(id)}}
	if e.Address != "" {
		args = append(args, config.Arg{Name: "address", Value: e.Address})
	}
	node, err := edit.AddNode(doc, e.Name, args...)
	if err != nil || e.Site == "" {
		return node, err
	}
	node.Append(xmldoc.NewElement("attribute", "name", config.SiteAttribute, "value", e.Site))
	return node, config.Decode(doc).CheckSiteName(e.Site)
}

// FencedLike returns the name of the node whose fence methods the new node gets. That is the inviting node, unless the
// new node joins another site that has nodes already.
func (e Entry) FencedLike(conf *config.Config, inviter string) string {
	for _, s := range conf.Sites() {
		if s.Name == e.Site && s.Name != conf.SiteOf(inviter) {
			return s.Nodes[0].Name
		}
	}
	return inviter
}

// firstConf returns the cluster.conf of a cluster with one node. e.FenceArgs are the options of its fence device.
// Without an agent, the node gets an empty fence element, which says that its fencing is still missing.
func firstConf(name, agent string, e Entry) (*xmldoc.Document, Passwords, error) {
	doc := xmldoc.New(config.Path, xmldoc.NewElement("cluster", "name", name, "config_version", "0"))
	doc.Root.Append(xmldoc.NewElement("totem", "seqno_unchanged_const", idleRounds, "miss_count_const", missRounds))
	node, err := e.addTo(doc, 1)
	if err != nil {
		return nil, nil, err
	}
	fence := node.Append(xmldoc.NewElement("fence"))
	if agent == "" {
		doc.Root.SetAttr("config_version", "1")
		doc.Root.Append(xmldoc.NewElement("fencedevices"))
		return doc, nil, validate(doc)
	}
	fence.Append(xmldoc.NewElement("method", "name", deviceName))
	device := doc.Root.Append(xmldoc.NewElement("fencedevices")).
		Append(xmldoc.NewElement("fencedevice", "name", deviceName, "agent", agent))
	passwords := Passwords{}
	for _, a := range e.FenceArgs {
		passwords.set(device, a, deviceName)
	}
	use := []string{deviceName, e.Name, deviceName} // The arguments of addfenceinst are DEVICE NODE METHOD.
	if e.Guest != "" {
		use = append(use, "port="+spell(e.Guest, agent))
	}
	// The command puts the device into the method, adds the unfencing that some agents need, and makes the version 1.
	_, err = edit.Find("addfenceinst").Edit(doc, use)
	if err != nil {
		return nil, nil, err
	}
	return doc, passwords, validate(doc)
}

// validate returns the first fault of a document that keeps a node from starting, or nil.
func validate(doc *xmldoc.Document) error {
	if fault := config.Validate(doc, config.Options{}).FirstFatal(); fault != nil {
		return fmt.Errorf("cluster.conf would not be valid: %s", fault.Text)
	}
	return nil
}

// AddNode adds a node that is fenced in the same ways as Entry.FencedLike, and makes the votes fit. It returns
// the passwords of e.FenceArgs, which doc only names. After an error, doc is of no use.
func AddNode(doc *xmldoc.Document, e Entry, inviter string) (Passwords, error) {
	conf := config.Decode(doc)
	like := e.FencedLike(conf, inviter)
	id := 1
	for _, n := range conf.Nodes {
		id = max(id, n.ID+1)
		if strings.EqualFold(n.Name, e.Name) {
			return nil, fmt.Errorf("cluster %s already has a node %s: give this machine another host name, "+
				`or run "haobox node replace %[2]s" on a member`, conf.Name, n.Name)
		}
		if n.Host() == e.Address {
			return nil, fmt.Errorf("%s is the address of node %s: specify another with --address", e.Address, n.Name)
		}
	}
	model := conf.Node(like)
	if model == nil {
		return nil, fmt.Errorf(`node %s is not in cluster %s: run "haobox node invite" on another node`,
			like, conf.Name)
	}
	if rings := len(model.AltNames); rings != len(e.AltNames) {
		return nil, fmt.Errorf("the nodes have %s: use --altname once for each, with this machine's address there",
			phrase.Count(rings, "additional link"))
	}
	node, err := e.addTo(doc, id)
	if err != nil {
		return nil, err
	}
	for _, name := range e.AltNames {
		node.Append(xmldoc.NewElement("altname", "name", name))
	}
	passwords := Passwords{}
	for _, way := range []string{"fence", "unfence"} {
		if model.Elem.Child(way) == nil {
			continue
		}
		own := node.Append(model.Elem.Child(way).Clone())
		own.RemoveAttr("delay") // A delay decides a fence race only if just one node has it.
		own.Walk(func(use *xmldoc.Element) {
			if use.Name == "device" {
				e.adapt(conf, use, passwords)
			}
		})
	}
	edit.FitVotes(doc)
	if err := checkOwnFencing(config.Decode(doc), e.Name); err != nil {
		return passwords, err
	}
	return passwords, validate(doc)
}

// adapt gives the options of the new node to use, a <device> that was copied from another node. Where the shared
// <fencedevice> cannot serve both nodes, the new node gets a copy of its own, named DEVICE-NODE.
func (e Entry) adapt(conf *config.Config, use *xmldoc.Element, passwords Passwords) {
	shared := conf.FenceDevice(use.Get("name"))
	if shared == nil {
		return
	}
	use.RemoveAttr("delay")
	if shared.IsQdisk() {
		return // fence_qdisk needs only the node's name. The options of e are meant for the other devices.
	}
	args := e.FenceArgs
	isPlug := func(a xmldoc.Attr) bool { return config.FenceOptionName(shared.Agent, a.Name) == "plug" }
	if slices.ContainsFunc(use.Attrs, isPlug) || valueOf(shared.Args, "plug") != "" {
		args = append(slices.Clone(args), config.Arg{Name: "port", Value: spell(e.Guest, shared.Agent)})
	}
	own := shared.Name + "-" + e.Name
	setOnOwnDevice := func(a config.Arg) {
		use.SetAttr("name", own)
		passwords.set(ensureCopy(shared.Elem, own), a, secretName(own))
	}
	for _, a := range args {
		if valueOf(shared.Args, a.Name) == "" {
			passwords.set(use, a, secretName(own))
		} else {
			setOnOwnDevice(a) // The value in the shared <fencedevice> would override one in the node's <device>.
		}
	}
	for _, a := range e.Trust[shared.Name] {
		setOnOwnDevice(a) // "haobox fence trust" adds to these options in the <fencedevice>.
	}
}

// ensureCopy returns the <fencedevice> of a name. If there is none yet, it adds one as a copy of original.
func ensureCopy(original *xmldoc.Element, name string) *xmldoc.Element {
	for _, d := range original.Parent.ChildrenNamed("fencedevice") {
		if d.Get("name") == name {
			return d
		}
	}
	device := original.Parent.Append(original.Clone())
	device.SetAttr("name", name)
	return device
}

func secretName(device string) string { return strings.ReplaceAll(device, ".", "-") }

// SharesTarget returns the name of another node whose fencing would switch off the same machine as own, a fence device
// of node. It returns "" if there is none.
func SharesTarget(conf *config.Config, node string, own config.Device) string {
	if shared, is := conf.SharedMachine(node, own); is {
		return shared.Other
	}
	// A device without a plug, such as a server's own controller, is likely to have one machine for each address.
	// target returns "" if the agent has a plug, or goes by the node's name.
	target := func(d config.Device) (machine string) {
		args := conf.FenceOptions(d)
		ip, key := valueOf(args, cmp.Or(conf.FenceAgent(d).HostOption, "ip")), valueOf(args, "key")
		if ip+key == "" || valueOf(args, "plug") != "" || valueOf(args, "nodename_as_plug") != "" {
			return ""
		}
		return strings.ToLower(fmt.Sprintln(valueOf(args, "agent"), ip, valueOf(args, "ipport"), key))
	}
	same := func(d config.Device) bool { return target(own) != "" && target(d) == target(own) }
	for _, n := range conf.Nodes {
		if n.Name != node && slices.ContainsFunc(n.Devices(), same) {
			return n.Name
		}
	}
	return ""
}

// checkOwnFencing refuses a node whose fencing would switch another node off.
func checkOwnFencing(conf *config.Config, name string) error {
	for _, d := range conf.Node(name).Devices() {
		other := SharesTarget(conf, name, d)
		if other == "" {
			continue
		}
		if guest := conf.FenceOptions(d).Plug(); guest != "" {
			return fmt.Errorf("guest %s is node %s: give the guest of this machine with --guest", guest, other)
		}
		return fmt.Errorf("the fence device %s would switch node %s off: give this machine's own options, "+
			"such as ip=ADDRESS", d.Name, other)
	}
	return nil
}

// OwnVotes returns the votes of a cluster of two nodes that does without two_node, and otherwise nil. Withdraw needs
// them, because the removal of a third node would turn two_node on.
func OwnVotes(conf *config.Config) *edit.Votes {
	if len(conf.Nodes) != 2 || conf.Cman.TwoNode {
		return nil
	}
	return new(edit.VotesOf(conf))
}

// Withdraw undoes AddNode, if doc has that node. before is OwnVotes of the configuration that it was added to.
func Withdraw(doc *xmldoc.Document, e Entry, before *edit.Votes) error {
	node := config.Decode(doc).Node(e.Name)
	if node == nil || node.Address != e.Address { // With another address, it is not the node that e has added.
		return nil
	}
	err := edit.RemoveNode(doc, e.Name)
	if err != nil {
		return err
	}
	if before != nil && config.Decode(doc).Cman.TwoNode {
		edit.SetVotes(doc, *before)
	}
	return nil
}
