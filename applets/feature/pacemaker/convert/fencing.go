package convert

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/lazyregexp"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// This file converts Pacemaker's fence devices and fencing levels. Each level of a node becomes a <method>. The CIB is
// Pacemaker's configuration, and fenced is haobox's fence daemon.
//
// To account for an element of the CIB means to put it on a list of the import's report: m.same and m.kept for what
// works as before, m.differs for what changes, and m.refuse for what cannot be converted. m.overridden is m.kept for a
// setting that may have no effect. A later m.differs about the same element is still reported.

// defaultFenceTimeout is the default of stonith-timeout (Pacemaker Explained, "Cluster Options").
const defaultFenceTimeout = 60 * time.Second

// actionTimeouts are Pacemaker's timeouts for the actions that fenced runs too.
var actionTimeouts = []string{"pcmk_reboot_timeout", "pcmk_off_timeout", "pcmk_on_timeout", "pcmk_status_timeout"}

// fenceOptions are the parameters of a fence device that Pacemaker reads itself. Each has the values that work as
// before ("*" for all), and the difference to report for any other value. "false" stands for each word that Pacemaker
// reads as false, including "0" and "off".
var fenceOptions = func() map[string]fixedOption {
	all := map[string]fixedOption{
		"pcmk_delay_max": {"false",
			"random delays are not supported: fence_race of fenced(8) says which side fences first"},
		"pcmk_host_check":    {"static-list none", "the device is not asked for its nodes: check the <fence> of each"},
		"pcmk_off_action":    {"false", `the action is "off"`},
		"pcmk_reboot_action": {"false poweroff reboot", "the device really fences, with its default action"},
	}
	all["action"] = all["pcmk_reboot_action"]
	for _, name := range strings.Fields(`host_list host_map host_argument delay_base`) {
		all["pcmk_"+name] = fixedOption{same: "*"}
	}
	for _, name := range actionTimeouts {
		all[name] = fixedOption{same: "*"}
	}
	return all
}()

// fencing writes the fence devices, and the methods of each node.
func (m *importer) fencing(root *xmldoc.Element) {
	if !m.Fencing() {
		m.addRow(Row{Verdict: Refused, What: "property " + m.Property("stonith-enabled").Name, Fencing: true,
			Text: `haobox does not run without fencing: add a device with "pcs stonith create", and set this to true`})
	}
	list := xmldoc.NewElement("fencedevices")
	var devices []*cib.Resource
	for _, r := range m.Primitives() {
		if r.IsFenceDevice() && m.fenceDevice(list, r) {
			devices = append(devices, r)
		}
	}
	nodes := root.Child("clusternodes").Elements() // They were written in the order of m.nodes.
	for i, n := range m.nodes {
		m.methods(nodes[i], n, devices)
	}
	for _, level := range m.Configuration.Child("fencing-topology").ChildrenNamed("fencing-level") {
		if len(m.notes[level]) == 0 { // No node has accounted for it.
			m.differs(level, "left out: its target is not a node of the cluster")
		}
	}
	if len(devices) > 0 {
		root.Append(list)
	}
}

// fenceDevice writes a device, and reports whether it can be used.
func (m *importer) fenceDevice(list *xmldoc.Element, r *cib.Resource) bool {
	// How the device is placed and recovered has no meaning, because fenced runs on all nodes.
	r.Elem.Walk(m.overridden)
	for _, v := range slices.Concat(r.Meta, r.Params, r.Utilization) {
		m.overridden(v.Elem)
	}
	for _, op := range r.Monitors() {
		m.differs(op.Elem, "fenced checks the status on its own schedule")
	}
	if cib.ParseRole(r.Meta.Get("target-role")) == cib.Stopped {
		m.differs(r.Elem, "left out, because it is disabled")
		return false
	}
	if r.Type == "fence_watchdog" {
		m.differs(r.Elem, "left out: sbd's watchdog alone proves nothing without Pacemaker; "+
			"see /usr/share/doc/haobox/guides/pacemaker.md")
		return false
	}
	device := list.Add("fencedevice", "name", r.ID, "agent", config.UsualAgentName(r.Type))
	m.same(r.Elem, "<fencedevice>")
	if r.IsSBD() {
		m.sbdDevice(device, r)
		return true
	}
	if !strings.HasPrefix(r.Type, "fence_") {
		device.Set("agent", "fence_legacy", "plugin", r.Type)
		m.differs(r.Elem, "a plugin of cluster-glue needs Pacemaker's fence_legacy: keep that installed")
	}
	for _, v := range r.Params.Effective() {
		switch {
		case m.pacemakersOption(v):
			continue
		case v.Value == inCibsecret:
			m.refuse(v.Elem,
				`cibsecret keeps its value: store it with "haobox security secret set", and write secret:NAME`)
		case !isName(v.Name), v.Name == "name", v.Name == "agent":
			m.refuse(v.Elem, "a fence device cannot have a parameter of this name")
		default:
			device.Set(v.Name, v.Value)
		}
	}
	if config.IsZVM(device.Get("agent")) && r.Params.Get("all_systems") == "" {
		m.differs(r.Elem, `"not active" is no proof if its user may not call SSI_Query: allow that, or add `+
			`all_systems="1" if it names every z/VM system that can run the nodes`)
	}
	m.limits(device, r)
	return true
}

// pacemakersOption accounts for a parameter that Pacemaker reads itself. It reports false for one of the agent.
func (m *importer) pacemakersOption(v cib.Value) bool {
	if option, fixed := fenceOptions[v.Name]; fixed {
		m.reportFixed(option, v)
		return true
	}
	if v.Name == "provides" { // The function methods turns it into <unfence>.
		return true
	}
	own := strings.HasPrefix(v.Name, "pcmk_") || slices.Contains([]string{"priority", "stonith-timeout"}, v.Name)
	if own {
		m.differs(v.Elem, "left out: fenced tries the methods in their order until one succeeds")
	}
	return own
}

// limits writes how long the agent of a device may take. Pacemaker has a timeout for each action, and fenced one for
// all. That is the longest, so that no action is cut short.
func (m *importer) limits(device *xmldoc.Element, r *cib.Resource) {
	usual := cmp.Or(duration(m.Property("stonith-timeout").Value), defaultFenceTimeout)
	longest := max(cmp.Or(duration(r.Params.Get("pcmk_reboot_timeout")), usual),
		cmp.Or(duration(r.Params.Get("pcmk_off_timeout")), usual))
	for _, name := range actionTimeouts {
		longest = max(longest, duration(r.Params.Get(name)))
	}
	if longest > config.MaxAgentLimit {
		longest = config.MaxAgentLimit
		m.differs(r.Elem, "fenced ends an agent after %s s at the latest", formatSeconds(longest))
	}
	device.Set("agent_limit", formatSeconds(longest))
	for _, v := range r.Params.Effective() {
		if slices.Contains(actionTimeouts, v.Name) && duration(v.Value) != longest {
			m.differs(v.Elem, "a device has one timeout for all actions: %s s", formatSeconds(longest))
		}
	}
	// An agent that sees Pacemaker as its caller switches off its own limits for the login, an answer and the power.
	// Under fenced, it has to be told to do so.
	given := r.Params.Get("disable_timeout", "disable-timeout") != ""
	if !given && !config.FenceAgentNamed(device.Get("agent")).KeepsLimits {
		device.Set("disable_timeout", "1")
	}
}

func duration(text string) time.Duration {
	d, _ := cib.Interval(text) // Pacemaker ignores what it cannot read, too.
	return d
}

// delay returns how long fenced is to wait before it fences a node, from the values of pcmk_delay_base. Pacemaker
// waits before each device, but fenced only before the first method. So only the delays of the first level count. If
// that level has fence_kdump, which cannot fence a node that is alive, those of the next level count too.
func (m *importer) delay(n *cib.Node, levels [][]*cib.Resource) (sum time.Duration) {
	counts := true // It stays true as long as all earlier levels have fence_kdump.
	for i, level := range levels {
		for _, r := range level {
			for _, v := range r.Params.Effective() {
				switch d := delayOf(n, v.Value); {
				case v.Name != "pcmk_delay_base" || d == 0:
					continue
				case !counts:
					m.differs(v.Elem, "left out for %s: fenced waits only before the first method", n.Name)
				case i > 0:
					m.differs(v.Elem, "fenced waits before fence_kdump, and not after it")
					sum += d
				default:
					sum += d
				}
			}
		}
		counts = counts && slices.ContainsFunc(level, awaitsDump)
	}
	return sum
}

// delayOf reads a value of pcmk_delay_base, which is one time for all nodes, or a list such as "n1:0s;n2:10s".
func delayOf(n *cib.Node, value string) time.Duration {
	text, found := perNode(value, n)
	if !found && !strings.Contains(value, ":") {
		text = value
	}
	return duration(text)
}

// In a list of perNode, a backslash makes the next character an ordinary one.
var (
	listEntry = lazyregexp.New(`(?:\\.|[^;\s])+`)
	escaped   = lazyregexp.New(`\\(.)`)
)

// perNode looks for a node in a list such as "n1:1;n2:2,3".
func perNode(list string, n *cib.Node) (value string, found bool) {
	for _, entry := range listEntry().FindAllString(list, -1) {
		if i := strings.IndexAny(entry, ":="); i >= 0 && strings.EqualFold(entry[:i], n.Name) {
			return escaped().ReplaceAllString(entry[i+1:], "$1"), true
		}
	}
	return "", false
}

// reaches reports whether a device can fence a node. One without a list is taken to reach all.
func reaches(r *cib.Resource, n *cib.Node) bool {
	_, mapped := perNode(r.Params.Get("pcmk_host_map"), n)
	list := r.Params.Get("pcmk_host_list", "hostlist", "hostname")
	names := strings.FieldsFunc(strings.ToLower(list), func(r rune) bool { return strings.ContainsRune(" ,;\t", r) })
	listed := mapped || slices.Contains(names, strings.ToLower(n.Name))
	hasNoList := list == "" && r.Params.Get("pcmk_host_map") == ""
	return listed || hasNoList || r.Params.Get("pcmk_host_check") == "none"
}

// levelElements returns the fencing levels whose target is a node, sorted by index, and reports the differences that
// follow from their targets.
func (m *importer) levelElements(n *cib.Node) []*xmldoc.Element {
	levels := m.Configuration.Child("fencing-topology").ChildrenNamed("fencing-level")
	levels = slices.DeleteFunc(levels, func(e *xmldoc.Element) bool {
		if pattern, has := e.Attr("target-pattern"); has {
			matches, _ := regexp.MatchString(pattern, n.Name) // An invalid pattern matches no node.
			return !matches
		}
		if name, has := e.Attr("target-attribute"); has {
			m.differs(e, "it is expanded for the nodes that have the attribute now")
			return n.Attributes[name] != e.Get("target-value")
		}
		return !strings.EqualFold(e.Get("target"), n.Name)
	})
	for _, e := range levels {
		if e.Has("target") != levels[0].Has("target") {
			m.differs(e, "%s has levels both by name and by other targets, and all of them apply: check its <fence>",
				n.Name)
		}
	}
	slices.SortStableFunc(levels, func(a, b *xmldoc.Element) int {
		return cib.Score(a.Get("index")) - cib.Score(b.Get("index"))
	})
	return levels
}

// levels returns the devices of each fencing level of a node. Without levels, each device that reaches it is one.
func (m *importer) levels(n *cib.Node, devices []*cib.Resource) (all [][]*cib.Resource) {
	levels := m.levelElements(n)
	// Each round takes the levels that share the lowest index that is left. They become one method.
	for rest := levels; len(rest) > 0; {
		count := 1
		for count < len(rest) && cib.Score(rest[count].Get("index")) == cib.Score(rest[0].Get("index")) {
			m.differs(rest[count], "%s has another level of this index: its method needs the devices of both", n.Name)
			count++
		}
		if level := m.level(n, rest[:count], devices); level != nil {
			all = append(all, level)
		}
		rest = rest[count:]
	}
	for _, r := range devices {
		if len(levels) == 0 && reaches(r, n) {
			all = append(all, []*cib.Resource{r})
		}
	}
	return all
}

// level returns the devices of the levels that a node has with one index, or nil if they cannot fence it.
func (m *importer) level(n *cib.Node, parts []*xmldoc.Element, devices []*cib.Resource) (all []*cib.Resource) {
	usable := true
	for _, e := range parts {
		for id := range strings.SplitSeq(e.Get("devices"), ",") {
			switch r := m.Resource(strings.TrimSpace(id)); {
			case !slices.Contains(devices, r):
				usable = false
				m.refuse(e, "one of its devices is missing or disabled: remove the level, or add the device")
			case excludes(r, n):
				usable = false
				m.differs(e, "left out for %s, which is not among the nodes of %s", n.Name, r.ID)
			default:
				all = addOnce(all, r)
				m.same(e, "<method>")
			}
		}
	}
	if !usable {
		return nil
	}
	return all
}

// excludes reports whether a device has a fixed list of nodes that lacks n. Such a device must not be used for n: an
// agent for a single machine ignores the port, so it would switch off another node and report success.
func excludes(r *cib.Resource, n *cib.Node) bool {
	hasList := r.Params.Get("pcmk_host_list", "pcmk_host_map") != ""
	listIsFixed := hasList && cmp.Or(r.Params.Get("pcmk_host_check"), "static-list") == "static-list"
	return listIsFixed && !reaches(r, n)
}

// methods writes how a node is fenced, and how it is unfenced if a device needs that.
func (m *importer) methods(node *xmldoc.Element, n *cib.Node, devices []*cib.Resource) {
	levels := m.levels(n, devices)
	if len(levels) == 0 {
		text := `no device can fence it: add one with "pcs stonith create"`
		if m.WatchdogOnly() {
			text = "only sbd's watchdog fences it, and that needs Pacemaker: " + cib.WatchdogOnlySteps
		}
		if m.Fencing() {
			m.addRow(Row{Verdict: Refused, What: describe(n.Elem), Fencing: true, Text: text})
		}
		return
	}
	fence, unfence := node.Add("fence"), xmldoc.NewElement("unfence")
	fence.Set("delay", formatSeconds(m.delay(n, levels)))
	for i, level := range levels {
		method := fence.Add("method", "name", strconv.Itoa(i+1))
		for _, r := range level {
			m.use(method, r, n)
			provides := cmp.Or(r.Meta.Get("provides"), r.Params.Get("provides"))
			if provides == "unfencing" || config.FenceAgentNamed(r.Type).Reserves {
				m.use(unfence, r, n).Set("action", "on")
			}
		}
	}
	if len(unfence.Elements()) > 0 {
		node.Append(unfence)
	}
}

// use adds a <device> to a method or to <unfence>, with the argument that names the node, and returns it.
func (m *importer) use(parent *xmldoc.Element, r *cib.Resource, n *cib.Node) *xmldoc.Element {
	device := parent.Add("device", "name", r.ID)
	port, mapped := perNode(r.Params.Get("pcmk_host_map"), n)
	argument := cmp.Or(r.Params.Get("pcmk_host_argument"), "port")
	// These agents read nodename, which fenced always sends.
	byName := awaitsDump(r) || r.IsSBD() || !strings.HasPrefix(r.Type, "fence_")
	// If the device itself has a value for it, that value holds for all nodes.
	fixed := r.Params.Get(argument)
	if argument == "port" || argument == "plug" { // two names of one parameter
		fixed = r.Params.Get("port", "plug")
	}
	takesArgument := argument != "none" && isName(argument) && fixed == ""
	needsPort := mapped || !byName
	if takesArgument && needsPort {
		device.Set(argument, cmp.Or(port, n.Name))
	}
	off := func(action string) bool { return action == "off" || action == "poweroff" }
	wantsOff := off(r.Params.Get("pcmk_reboot_action", "action")) || off(m.Property("stonith-action").Value)
	if wantsOff || awaitsDump(r) {
		device.Set("action", "off")
	}
	// Each node checks for itself that it has a slot on the disks of sbd.
	if r.Params.Get("pcmk_host_list", "pcmk_host_map", "hostlist", "hostname") == "" && !r.IsSBD() {
		m.differs(r.Elem, "it names no nodes, and is assumed to reach all: check the <fence> of each")
	}
	return device
}

// awaitsDump reports whether a fence device only waits for a crash dump.
func awaitsDump(r *cib.Resource) bool { return config.FenceAgentNamed(r.Type).AwaitsDump }
