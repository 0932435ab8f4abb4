// Package pacemaker writes a cluster.conf(5) for others: as commands of pcs and
// crm, as XML of Pacemaker's CIB, and its fencing as dlm.conf(5). What has no
// counterpart is said in comments.
//
// A service becomes a group, a clone stays a clone, and the rest becomes constraints.
// services.go and constraints.go make that model, and model.go writes it.
//
// A fence device becomes one stonith resource, with a map from nodes to plugs,
// for all nodes whose device lines differ in the plug alone; methods become
// levels of the topology.
//
// In cluster.conf, a node has methods, which are tried in order. A method has device lines (config.Device), which must
// all succeed. Each line refers to a fence device (config.FenceDevice), and adds options such as the plug, which is
// the node's name on that device. "stonith" is Pacemaker's word for fencing.
package pacemaker

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

var (
	// ErrFormat means that there is no such format.
	ErrFormat = errors.New("the formats are pacemaker, pcs, crm and dlm")
	// ErrNothing means that no node has a method with a fence device, and that no service can be exported.
	ErrNothing = errors.New("no fence device is used by any node: there is nothing to export")
	// ErrWord means that crmsh has no way to write a value.
	ErrWord = errors.New("crm cannot express this value; use the format pcs or pacemaker")
	// ErrName means that the name of a node, a fence device or an agent is not a plain word.
	ErrName = errors.New("a name with spaces or shell metacharacters cannot be exported")
)

// Formats are the words for Export.
func Formats() []string { return []string{"pacemaker", "pcs", "crm", "dlm"} }

// Options say what Export writes.
type Options struct {
	// Secrets puts the passwords into the text. Without it they are variables of the shell ($ZVM_PASSWD), or words in
	// capitals where no shell reads the text.
	Secrets bool
	// OnlyFencing leaves out the services and the attributes of the nodes.
	OnlyFencing bool
	// OCF returns the metadata of an agent, or nil if that is unknown. It may be nil itself.
	OCF func(resource.OCFAgent) *resource.Rule
	// Switches returns the options that a fence agent must not get with a false value. It may be nil.
	Switches func(agent string) config.FenceSwitches
}

// Export returns the configuration in a format.
func Export(c *config.Config, format string, opt Options) (string, error) {
	x := exporter{conf: c, Options: opt, ids: ids{}, noted: map[string]bool{}}
	if err := x.checkNames(); err != nil {
		return "", err
	}
	for _, n := range c.Nodes {
		if split := c.SplitGuests(n); split != nil {
			x.note("node %s: the fence devices %s fence one z/VM guest at different addresses; "+
				"if these are members of an SSI cluster, each knows only its own guests: "+
				"make one fence device with all addresses in ip, separated by commas",
				n.Name, strings.Join(split, ", "))
		}
	}
	switch format {
	case "pcs", "crm", "pacemaker":
		x.shell = format != "pacemaker"
		x.resources()
		if !opt.OnlyFencing {
			x.services()
		}
		if len(x.all) == 0 && len(x.parts) == 0 {
			return "", fmt.Errorf("%v: %w", c.Doc.Root.Pos(), ErrNothing)
		}
		switch format {
		case "pcs":
			x.pcs()
		case "crm":
			if err := x.crm(); err != nil {
				return "", err
			}
		default:
			return x.cib(), nil
		}
	case "dlm":
		x.dlm()
	default:
		return "", fmt.Errorf("export to %q: %w", format, ErrFormat)
	}
	return x.text(), nil
}

// exporter is one call of Export. The embedded model has the services: its parts are Pacemaker's resources.
type exporter struct {
	Options
	model
	conf *config.Config
	// shell says that a shell will read the output.
	shell bool
	ids   ids
	// all has the stonith resources, and levels has the fencing levels of the nodes, which name those resources.
	all    []*stonith
	levels []level
	notes  []string
	noted  map[string]bool // has the same texts as notes
	hidden []string        // fence devices whose password is not in the text
	shown  []string        // and those whose password is
	b      strings.Builder
}

// stonith is a stonith resource.
type stonith struct {
	// device is the fence device that it was made of.
	device, name, agent string
	params              []config.Arg
	// key is made of the device and the parameters. Nodes with the same key share a resource.
	key   string
	hosts []host
	// unfences says that the device lets nodes in (meta provides=unfencing):
	// without it Pacemaker never runs the agent's "on" for a node that joins.
	unfences bool
}

type host struct {
	node, plug string
	delay      time.Duration // of the node
}

type level struct {
	node    string
	index   int
	devices []string
}

// checkNames checks that all names are plain words, because they go into shell commands without quotes.
func (x *exporter) checkNames() error {
	plain := func(at xmldoc.Pos, what, name string) error {
		if strings.ContainsAny(name, " '\"`$&|;<>()*?[]{}#~!\\") || strings.ContainsFunc(name, unicode.IsControl) {
			return fmt.Errorf("%v: %s %q: %w", at, what, name, ErrName)
		}
		return nil
	}
	var all []error
	for _, n := range x.conf.Nodes {
		all = append(all, plain(n.Elem.Pos(), "clusternode", n.Name))
	}
	for _, d := range x.conf.FenceDevices {
		all = append(all, plain(d.Elem.Pos(), "fencedevice", d.Name), plain(d.Elem.Pos(), "agent", d.Agent))
	}
	return errors.Join(all...)
}

// checkMethod reports whether all devices of a method can be exported, and adds a note if not. A method needs all its
// devices: without one of them, the others do not prove that the node is off.
func (x *exporter) checkMethod(node string, m config.Method) bool {
	for _, d := range m.Devices {
		switch fd := x.conf.FenceDevice(d.Name); {
		case fd == nil || fd.Agent == "":
			x.note("node %s, method %s is left out: the fence device %s does not exist or has no agent",
				node, m.Name, d.Name)
			return false
		case base(fd.Agent) == config.AgentQdisk:
			x.note("node %s, method %s is left out: fence_qdisk needs qdiskd and fenced; sbd does the same job",
				node, m.Name)
			return false
		}
	}
	return true
}

func (x *exporter) note(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !x.noted[text] {
		x.noted[text] = true
		x.notes = append(x.notes, text)
	}
}

func addOnce(list *[]string, s string) {
	if !slices.Contains(*list, s) {
		*list = append(*list, s)
	}
}

// resources makes the stonith resources and levels.
func (x *exporter) resources() {
	if x.hasFenceRace() {
		x.note("fence_race=%q has no equivalent: when the two nodes lose contact, "+
			"pcmk_delay_base of one of them or the property priority-fencing-delay decides", x.conf.FenceDaemon.Race)
	}
	for _, n := range x.conf.Nodes {
		if len(n.Methods) == 0 {
			x.note("node %s has no method: nothing can fence it", n.Name)
		}
		delayed := false
		for i, m := range n.Methods {
			if !x.checkMethod(n.Name, m) {
				continue
			}
			l := level{node: n.Name, index: i + 1}
			for _, d := range m.Devices {
				fd := x.conf.FenceDevice(d.Name)
				if x.switchesOn(d) {
					x.note("node %s, method %s: Pacemaker switches all devices of a level off, and then on, "+
						"by itself; the ones with action=%q are left out", n.Name, m.Name, action(d, *fd))
					continue
				}
				r := x.resource(n, d, *fd, x.switchesOnAgain(m, d.Name))
				addOnce(&l.devices, r.name)
				// fenced waits once, but Pacemaker before each device. So only the very first device gets the delay.
				if !delayed {
					r.host(n.Name).delay, delayed = n.FenceDelay, true
				}
			}
			if len(l.devices) > 0 {
				x.levels = append(x.levels, l)
			}
		}
	}
	x.unfencing()
}

// hasFenceRace reports whether fence_race decides which of two nodes fences first.
func (x *exporter) hasFenceRace() bool {
	race := x.conf.FenceDaemon.Race
	decides := race != "" && race != "none"
	return decides && len(x.conf.Nodes) == 2
}

// unfencing marks the resources of the devices that let nodes in.
func (x *exporter) unfencing() {
	for _, n := range x.conf.Nodes {
		for _, d := range n.Unfence {
			found := false
			for _, r := range x.all {
				if r.device == d.Name {
					r.unfences, found = true, true
				}
			}
			if !found {
				x.note("node %s: the unfence device %s is left out: no method uses it", n.Name, d.Name)
			}
		}
	}
}

// action returns the action that is configured for a node's device. If there are several, the last one wins.
func action(d config.Device, fd config.FenceDevice) string {
	return config.FenceOptions(slices.Concat(d.Args, fd.Args)).Action()
}

// switchesOn reports whether a device switches its node on. Its method must have passed checkMethod, so that the fence
// device exists.
func (x *exporter) switchesOn(d config.Device) bool {
	a := action(d, *x.conf.FenceDevice(d.Name))
	return a == "on" || a == "enable"
}

// switchesOnAgain reports whether a method switches a device on again.
func (x *exporter) switchesOnAgain(m config.Method, device string) bool {
	return slices.ContainsFunc(m.Devices, func(d config.Device) bool { return d.Name == device && x.switchesOn(d) })
}

// passed returns the options that fenced would pass to the agent of a node's device. It leaves out switches with a
// false value, which some agents must not get at all.
func (x *exporter) passed(d config.Device, fd config.FenceDevice) config.FenceOptions {
	return config.FenceOptions(slices.Concat(d.Args, fd.Args)).WithoutFalseSwitches(func() config.FenceSwitches {
		if x.Switches == nil {
			return config.ParseFenceSwitches(fd.Agent, "")
		}
		return x.Switches(fd.Agent)
	})
}

// resource returns the stonith resource for a node's device, and adds the node to it. It makes a new one if none has
// the same parameters. again says that the method switches the device on again later, so that "off" is half of a
// reboot.
func (x *exporter) resource(n config.Node, d config.Device, fd config.FenceDevice, again bool) *stonith {
	options := x.passed(d, fd)
	params := x.stonithParams(d, fd, options, again)
	return x.addHost(x.sharedResource(d.Name, fd.Agent, params), host{node: n.Name, plug: options.Plug()})
}

// stonithParams translates the options of a node's device into the parameters of a stonith resource, and adds a note
// for an option that has no equivalent. again is as for resource.
func (x *exporter) stonithParams(
	d config.Device, fd config.FenceDevice, options config.FenceOptions, again bool,
) (params []config.Arg) {
	seen := map[string]int{}
	set := func(name, value string) {
		if i, ok := seen[name]; ok {
			params[i].Value = value // agents take the last
			return
		}
		seen[name] = len(params)
		params = append(params, config.Arg{Name: name, Value: value})
	}
	for _, a := range options {
		switch config.FenceOptionName(fd.Agent, a.Name) {
		case "plug", "agent", "nodename", "action":
			continue // Pacemaker passes these itself
		case "verify":
			if options.Verify() {
				x.note("fence device %s: verify has no equivalent; Pacemaker trusts the agent's exit status", d.Name)
			}
		case "agent_limit":
			if limit := options.AgentLimit(); limit > 0 {
				set("pcmk_reboot_timeout", seconds(int(limit/time.Second)))
				set("pcmk_off_timeout", seconds(int(limit/time.Second)))
			}
		default:
			set(a.Name, a.Value)
		}
	}
	onlyOff := action(d, fd) == "off" || action(d, fd) == "disable"
	if onlyOff && !again {
		set("pcmk_reboot_action", "off")
	}
	return params
}

// sharedResource returns the stonith resource of a fence device with these parameters, and creates it if necessary.
// The first resource of a device has the device's name, and later ones also have a number.
func (x *exporter) sharedResource(device, agent string, params []config.Arg) *stonith {
	key := device
	for _, p := range params {
		key += "\x00" + p.Name + "=" + p.Value
	}
	found, similarNames := &stonith{}, 0
	for _, o := range x.all {
		if o.key == key {
			found = o
		}
		if o.name == device || strings.HasPrefix(o.name, device+"-") {
			similarNames++
		}
	}
	if found.key != "" {
		return found
	}
	r := &stonith{device: device, name: device, agent: base(agent), key: key, params: x.hide(device, params)}
	if similarNames > 0 {
		r.name += "-" + strconv.Itoa(similarNames+1)
	}
	x.all = append(x.all, r)
	return r
}

// addHost lets r fence a node at a plug, and returns r. Here a resource has only one plug for each node. So for a
// further plug of the same node, as with two power supplies, addHost creates and returns a copy of r.
func (x *exporter) addHost(r *stonith, h host) *stonith {
	known := r.host(h.node)
	if known == nil {
		r.hosts = append(r.hosts, h)
		return r
	}
	if known.plug == h.plug {
		return r
	}
	further := &stonith{
		device: r.device, name: r.name + "-" + h.node + "-" + strconv.Itoa(len(x.all)+1), agent: r.agent,
		key: r.key + "\x00" + h.plug, params: r.params, hosts: []host{h},
	}
	x.all = append(x.all, further)
	return further
}

// host is the entry of a node, or nil.
func (r *stonith) host(node string) *host {
	for i := range r.hosts {
		if r.hosts[i].node == node {
			return &r.hosts[i]
		}
	}
	return nil
}

func base(agent string) string { return agent[strings.LastIndex(agent, "/")+1:] }

// hide returns the parameters of a fence device with placeholders for the secrets that must not be in the text. It
// adds the device to x.hidden or x.shown, from which comments makes the warnings about passwords.
func (x *exporter) hide(device string, params []config.Arg) []config.Arg {
	out := slices.Clone(params)
	for i, a := range out {
		hasSecret := a.Secret() || config.EditableValue("fencedevice", a.Name, a.Value) != a.Value
		if a.Value == "" || !hasSecret {
			continue
		}
		name, named := secrets.Named(a.Value) // The value may be a reference to a file in secrets.Dir.
		fd := x.conf.FenceDevice(device)
		ourAgent := fd != nil && config.FenceAgentNamed(fd.Agent).Builtin
		if named && ourAgent {
			continue // Our agents resolve the reference themselves, and it reveals nothing.
		}
		if named {
			x.note("%s is the content of %s/%s.", variable(device, a.Name), secrets.Dir, name)
		}
		list := &x.shown
		if !x.Secrets || named {
			list = &x.hidden
			out[i].Value = x.placeholder(device, a.Name)
		}
		addOnce(list, device)
	}
	return out
}

// placeholder returns the value that stands for a secret. For a shell it begins with a NUL byte, which no real value
// has, and which makes shellWord write it as a variable.
func (x *exporter) placeholder(owner, arg string) string {
	if x.shell {
		return "\x00" + variable(owner, arg)
	}
	return variable(owner, arg)
}

// variable is the name that stands for a secret.
func variable(device, arg string) string {
	return strings.Map(func(r rune) rune {
		if isAlphanumeric(r) {
			return r
		}
		return '_'
	}, strings.ToUpper(device+"_"+arg))
}

// isAlphanumeric reports whether r is a letter or a digit of ASCII.
func isAlphanumeric(r rune) bool {
	return r <= unicode.MaxASCII && unicode.In(r, unicode.Letter, unicode.Digit)
}

// quote is NAME=VALUE as a word for the shell.
func quote(name, value string) string { return shellWord(name) + "=" + shellWord(value) }

// shellWord is a word for the shell. A leading NUL marks a variable.
func shellWord(value string) string {
	if v, is := strings.CutPrefix(value, "\x00"); is {
		return "\"$" + v + "\""
	}
	if strings.Contains(value, "=") { // It is easier to read where a name ends and its value begins.
		return shell.Quote(value)
	}
	return shell.Word(value)
}

// all returns the parameters of the resource, with those that say which nodes it fences, and after which delay.
func (r *stonith) all() []config.Arg {
	var names, pairs, delays []string
	plugs := true // All hosts have a plug.
	for _, h := range r.hosts {
		if h.delay > 0 {
			delays = append(delays, fmt.Sprintf("%s:%ds", h.node, int(h.delay/time.Second)))
		}
		names = append(names, h.node)
		pairs = append(pairs, h.node+":"+h.plug)
		plugs = plugs && h.plug != ""
	}
	hosts := config.Arg{Name: "pcmk_host_list", Value: strings.Join(names, " ")}
	if plugs {
		hosts = config.Arg{Name: "pcmk_host_map", Value: strings.Join(pairs, ";")}
	}
	out := append(slices.Clone(r.params), hosts)
	if len(delays) > 0 {
		out = append(out, config.Arg{Name: "pcmk_delay_base", Value: strings.Join(delays, ";")})
	}
	return out
}

// needsLevels reports whether a topology is needed: a node with more than one
// device.
func (x *exporter) needsLevels() bool {
	seen := map[string]bool{}
	for _, l := range x.levels {
		if seen[l.node] || len(l.devices) > 1 {
			return true
		}
		seen[l.node] = true
	}
	return false
}

// dropFencingEnabled deletes the property fencing-enabled, so that stonith-enabled counts. That works with every
// Pacemaker. Setting it to true would not, because older tools refuse its name.
const dropFencingEnabled = "# Since Pacemaker 3.0.2, fencing-enabled overrides stonith-enabled.\n" +
	"crm_attribute --type crm_config --name fencing-enabled --delete\n"

func (x *exporter) pcs() {
	for _, r := range x.all {
		fmt.Fprintf(&x.b, "pcs stonith create %s %s", r.name, r.agent)
		for _, p := range r.all() {
			x.b.WriteString(" " + quote(p.Name, p.Value))
		}
		if r.unfences {
			x.b.WriteString(" meta provides=unfencing")
		}
		x.b.WriteString("\n")
	}
	if x.needsLevels() {
		for _, l := range x.levels {
			fmt.Fprintf(&x.b, "pcs stonith level add %d %s %s\n", l.index, l.node, strings.Join(l.devices, " "))
		}
	}
	x.b.WriteString(dropFencingEnabled + "pcs property set stonith-enabled=true\n")
	x.model.pcs(&x.b)
}

// crmWord is a value as crmsh wants it: it takes its arguments apart once more,
// with quotes and backslashes, and puts only what has a blank into quotes itself.
// Seen with crmsh 4.4.
func crmWord(v string) (string, error) {
	single, double := strings.Contains(v, "'"), strings.Contains(v, `"`)
	switch {
	case strings.HasPrefix(v, "\x00"): // a variable
		return v, nil
	case strings.ContainsAny(v, "\t\r\n"):
		return "", ErrWord
	case !strings.Contains(v, " "):
		return strings.NewReplacer(`\`, `\\`, `'`, `\'`, `"`, `\"`).Replace(v), nil
	case single && double:
		return "", ErrWord
	case double: // crmsh takes the other quotes, in which backslashes are plain
		return v, nil
	}
	return strings.ReplaceAll(v, `\`, `\\`), nil
}

func (x *exporter) crm() error {
	if len(x.hidden) > 0 {
		x.note("crm interprets quotes and backslashes in values a second time: in a password without a space, " +
			"put a backslash in front of each")
	}
	for _, r := range x.all {
		fmt.Fprintf(&x.b, "crm configure primitive %s stonith:%s params", r.name, r.agent)
		for _, p := range r.all() {
			if p.Name == "ipaddr" || p.Name == "login" {
				x.note("crmsh 5 refuses the old names ipaddr and login: write ip and username")
			}
			v, err := crmWord(p.Value)
			if err != nil {
				return fmt.Errorf("fence device %s: %s: %w", r.name, p.Name, err)
			}
			x.b.WriteString(" " + quote(p.Name, v))
		}
		if r.unfences {
			x.b.WriteString(" meta provides=unfencing")
		}
		x.b.WriteString(" op monitor interval=60s\n")
	}
	if x.needsLevels() {
		x.b.WriteString("crm configure fencing_topology")
		last := ""
		for _, l := range x.levels {
			if l.node != last {
				x.b.WriteString(" " + l.node + ":")
				last = l.node
			}
			x.b.WriteString(" " + strings.Join(l.devices, ","))
		}
		x.b.WriteString("\n")
	}
	x.b.WriteString(dropFencingEnabled + "crm configure property stonith-enabled=true\n")
	return x.model.crm(&x.b)
}

// cib is the part of the CIB, for cibadmin --modify --allow-create.
func (x *exporter) cib() string {
	root := xmldoc.NewElement("configuration")
	resources := add(root, "resources")
	for _, r := range x.all {
		p := add(resources, "primitive", "id", r.name, "class", "stonith", "type", r.agent)
		if r.unfences {
			meta := add(p, "meta_attributes", "id", r.name+"-meta_attributes")
			add(meta, "nvpair", "id", r.name+"-provides", "name", "provides", "value", "unfencing")
		}
		attrs := add(p, "instance_attributes", "id", r.name+"-instance_attributes")
		for _, a := range r.all() {
			add(attrs, "nvpair", "id", r.name+"-"+a.Name, "name", a.Name, "value", a.Value)
		}
		add(add(p, "operations"), "op", "id", r.name+"-monitor-interval-60s", "name", "monitor", "interval", "60s")
	}
	x.model.cib(root, x.ids)
	if x.needsLevels() {
		topology := add(root, "fencing-topology")
		for _, l := range x.levels {
			index := strconv.Itoa(l.index)
			add(topology, "fencing-level", "id", "fl-"+l.node+"-"+index, "target", l.node, "index", index, "devices",
				strings.Join(l.devices, ","))
		}
	}
	var b strings.Builder
	b.WriteString("<!--\n")
	for _, n := range x.comments(
		"the CIB, /var/lib/pacemaker/cib/cib.xml, which every user of the cluster can read with cibadmin") {
		// A comment of XML must not contain "--". The first pass leaves one in "---", so a second pass follows.
		b.WriteString("  " + strings.ReplaceAll(strings.ReplaceAll(n, "--", "- -"), "--", "- -") + "\n")
	}
	b.WriteString("-->\n")
	writeXML(&b, root, 0)
	return b.String()
}

// escape writes the value of an attribute of XML.
var escape = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;", `"`, "&quot;", "\n", "&#10;", "\t", "&#9;")

func writeXML(b *strings.Builder, e *xmldoc.Element, depth int) {
	indent := strings.Repeat("  ", depth)
	b.WriteString(indent + "<" + e.Name)
	for _, a := range e.Attrs {
		b.WriteString(" " + a.Name + `="` + escape.Replace(a.Value) + `"`)
	}
	list := e.Elements()
	if len(list) == 0 {
		b.WriteString("/>\n")
		return
	}
	b.WriteString(">\n")
	for _, c := range list {
		writeXML(b, c, depth+1)
	}
	b.WriteString(indent + "</" + e.Name + ">\n")
}

// comments returns the lines at the top of the output: a title, the warnings about passwords, and the notes. where
// says where a password would end up.
func (x *exporter) comments(where string) []string {
	out := []string{fmt.Sprintf("Fencing of the cluster %s, cluster.conf version %d.", x.conf.Name, x.conf.Version)}
	if len(x.parts) > 0 {
		out = []string{
			fmt.Sprintf("Fencing and services of the cluster %s, cluster.conf version %d.",
				x.conf.Name, x.conf.Version),
			"This turns Pacemaker's maintenance mode on. Set maintenance-mode=false when haobox no longer runs " +
				"the services.",
		}
	}
	for _, d := range x.hidden {
		out = append(out,
			fmt.Sprintf("The password of %s is left out; it would end up in %s. "+
				"A password_script keeps it out of there.", d, where))
	}
	for _, d := range x.shown {
		out = append(out,
			fmt.Sprintf("WARNING: the password of %s is in this text, and ends up in %s. "+
				"A password_script keeps it out of there.", d, where))
	}
	out = append(out, x.notes...)
	for i, n := range out { // a line end would end the comment
		out[i] = strings.Map(func(r rune) rune {
			if unicode.IsControl(r) {
				return ' '
			}
			return r
		}, n)
	}
	return out
}

// text returns the comments, and then what pcs, crm or dlm has written to x.b.
func (x *exporter) text() string {
	where := "the CIB, /var/lib/pacemaker/cib/cib.xml, which every user of the cluster can read, " +
		"and briefly in the process list"
	if len(x.all) == 0 { // With pcs and crm, a password implies a stonith resource. So this is the format dlm.
		where = "/etc/dlm/dlm.conf: make that mode 0600"
	}
	var b strings.Builder
	for _, n := range x.comments(where) {
		b.WriteString("# " + n + "\n")
	}
	return b.String() + x.b.String()
}

// dlm writes dlm.conf. There, a line "device NAME AGENT ARGS" defines a fence device, and "connect NAME node=ID ARGS"
// gives it to a node. dlm_controld has no methods: it tries the devices of a node in the order of the file.
func (x *exporter) dlm() {
	d := x.conf.DLM
	fmt.Fprintf(&x.b, "log_debug=%d\nenable_fencing=%d\nenable_plock=%d\nplock_ownership=%d\n",
		phrase.Bit(d.LogDebug), phrase.Bit(d.EnableFencing), phrase.Bit(d.EnablePlock), phrase.Bit(d.PlockOwnership))
	if d.Protocol == "tcp" || d.Protocol == "sctp" {
		fmt.Fprintf(&x.b, "protocol=%s\n", d.Protocol)
	}
	if !d.EnableFencing {
		return
	}
	if j := x.conf.FenceDaemon.PostJoinDelay; j >= 0 {
		fmt.Fprintf(&x.b, "post_join_delay=%d\n", int(j/time.Second))
	}
	x.b.WriteString("\n# Where fenced runs, it does the fencing, and dlm_controld waits for it:\n" +
		"# fence_all /usr/sbin/fence_domain\n# Without it, dlm_controld does the same by itself:\n")
	if x.hasFenceRace() {
		x.note("fence_race=%q has no equivalent: give the devices of one node a delay", x.conf.FenceDaemon.Race)
	}
	var fencing dlmFencing
	for _, n := range x.conf.Nodes {
		x.addDLMNode(&fencing, n)
	}
	x.writeDLMDevices(fencing.devices, fencing.connects, fencing.unfence)
}

// dlmFencing collects the fencing of dlm.conf: the "device" lines, the "connect" lines, and the names of the devices
// that unfence.
type dlmFencing struct{ devices, connects, unfence []string }

// addDLMNode adds the devices of a node's methods, and connects the node to them.
func (x *exporter) addDLMNode(to *dlmFencing, n config.Node) {
	if len(n.Methods) == 0 {
		x.note("node %s has no method: nothing can fence it", n.Name)
	}
	if n.FenceDelay > 0 {
		x.note("node %s: the delay of its fence element has no equivalent; its devices may have one, "+
			"if their agents know it", n.Name)
	}
	last := -1 // This is the highest index in to.devices that the node has used so far.
	for methodIndex, m := range n.Methods {
		lines := x.dlmMethod(n, m)
		for lineIndex, l := range lines {
			// dlm_controld runs devices together if their names differ only after a colon. A single device keeps its
			// name, unless the node is already connected to it with other arguments.
			name := l.device
			if len(lines) > 1 {
				name = fmt.Sprintf("%s_%d:%d", n.Name, methodIndex+1, lineIndex+1)
			} else if to.connectsOtherwise(n, l) {
				name = fmt.Sprintf("%s_%d", n.Name, methodIndex+1)
			}
			device := fmt.Sprintf("device %s %s%s", name, l.agent, l.args)
			addOnce(&to.devices, device)
			addOnce(&to.connects, fmt.Sprintf("connect %s node=%d%s", name, n.ID, l.own))
			at := slices.Index(to.devices, device)
			if at < last { // An earlier node has put this device further up in the file.
				x.note("node %s: its devices are tried in the order in which they appear here, "+
					"not in that of its methods", n.Name)
			} else {
				last = at
			}
		}
	}
	for _, dev := range n.Unfence {
		addOnce(&to.unfence, dev.Name)
	}
}

// connectsOtherwise reports whether a node is already connected to the device of l, with other arguments than l has.
func (f *dlmFencing) connectsOtherwise(n config.Node, l dlmLine) bool {
	prefix := fmt.Sprintf("connect %s node=%d", l.device, n.ID)
	return slices.ContainsFunc(f.connects, func(c string) bool {
		return c != prefix+l.own && strings.HasPrefix(c+" ", prefix+" ") // The blanks tell node=1 from node=10.
	})
}

// writeDLMDevices writes the lines of the devices and their connections. The second word of each line is the name of
// its device. unfence has only such names.
func (x *exporter) writeDLMDevices(devices, connects, unfence []string) {
	for _, name := range unfence {
		if !slices.ContainsFunc(devices, func(d string) bool { return strings.Fields(d)[1] == name }) {
			x.note("unfence by %s is left out: no method uses this device alone", name)
		}
	}
	// A device, then its connections, then unfence: dlm.conf(5).
	for _, line := range devices {
		name := strings.Fields(line)[1]
		x.b.WriteString("\n" + line + "\n")
		for _, c := range connects {
			if strings.Fields(c)[1] == name {
				x.b.WriteString(c + "\n")
			}
		}
		if slices.Contains(unfence, name) {
			x.b.WriteString("unfence " + name + "\n")
		}
	}
}

// dlmLine is a device of a method. args are the arguments of the fence device, and own are those of the node. Each
// argument begins with a blank.
type dlmLine struct{ device, agent, args, own string }

// dlmMethod returns the lines of a method. It returns none, and adds a note, if a part of it cannot be written.
func (x *exporter) dlmMethod(n config.Node, m config.Method) (out []dlmLine) {
	if !x.checkMethod(n.Name, m) {
		return nil
	}
	for _, d := range m.Devices {
		if a := action(d, *x.conf.FenceDevice(d.Name)); method.OnlyAsks(a) {
			x.note("node %s, method %s is left out: with action=%s %s switches nothing off, "+
				"and dlm_controld would mistake its success for fencing", n.Name, m.Name, a, d.Name)
			return nil
		}
	}
	off := slices.DeleteFunc(slices.Clone(m.Devices), x.switchesOn)
	if len(off) > 1 || len(off) < len(m.Devices) {
		x.note("node %s, method %s: dlm_controld runs its devices at the same time, so they switch off and not on: "+
			"the node stays off", n.Name, m.Name)
	}
	for _, d := range off {
		fd := *x.conf.FenceDevice(d.Name)
		if len(off) > 1 && reboots(d, fd) {
			// Reboots at the same time need not take the power away.
			d.Args, fd.Args = without(d.Args, "action", "option"), without(fd.Args, "action", "option")
			d.Args = append(d.Args, config.Arg{Name: "action", Value: "off"})
		}
		// If the fence device and the node's line have the same option, the device's wins under fenced. Under
		// dlm_controld the node's would win. So leave those out of the node's options.
		own := slices.DeleteFunc(x.passed(d, fd), func(a config.Arg) bool {
			return slices.ContainsFunc(fd.Args, func(b config.Arg) bool { return a.Name == b.Name })
		})
		args, deviceFits := x.dlmWords(x.passed(config.Device{}, fd), d.Name)
		node, nodeFits := x.dlmWords(own, d.Name)
		if !deviceFits || !nodeFits {
			x.note("node %s, method %s is left out: a value of the fence device %s has a space, "+
				"which dlm.conf cannot express", n.Name, m.Name, d.Name)
			return nil
		}
		out = append(out, dlmLine{d.Name, fd.Agent, args, node})
	}
	return out
}

// reboots reports whether a device switches its node off and on again.
func reboots(d config.Device, fd config.FenceDevice) bool {
	switch action(d, fd) {
	case "reboot", "cycle":
		return true
	case "":
		return !config.FenceAgentNamed(fd.Agent).CutsOff
	}
	return false
}

func without(args []config.Arg, names ...string) []config.Arg {
	return slices.DeleteFunc(slices.Clone(args), func(a config.Arg) bool { return slices.Contains(names, a.Name) })
}

// dlmWords returns arguments as dlm.conf has them. It reports false if a value has white space.
func (x *exporter) dlmWords(args []config.Arg, device string) (string, bool) {
	out := ""
	for _, a := range x.hide(device, args) {
		switch a.Name {
		case "name", "agent":
			continue
		case "verify", "agent_limit":
			x.note("fence device %s: %s has no equivalent", device, a.Name)
			continue
		}
		if strings.ContainsFunc(a.Value, unicode.IsSpace) {
			return "", false
		}
		out += " " + a.Name + "=" + a.Value
	}
	return out, true
}
