package convert

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// This file writes the element of cluster.conf for one primitive, with its agent, parameters and timeouts. An item is
// a primitive, or the promoted role of a clone. Its field copies is "" unless it runs on several nodes. The CIB is
// Pacemaker's configuration.
//
// To account for an element of the CIB means to put it on a list of the import's report: m.same and m.kept for what
// works as before, m.differs for what changes, and m.refuse for what cannot be converted.

// defaultTimeout is that of an operation without one (Pacemaker Explained, "Operation Properties").
const defaultTimeout = 20 * time.Second

// inCibsecret is what the CIB has in place of a value that cibsecret keeps.
const inCibsecret = "lrm://"

// builtin returns the resource types of haobox.
var builtin = sync.OnceValue(resource.Builtin)

// admit reports whether a primitive can go into a service. If not, it refuses the primitive.
func (m *importer) admit(r *cib.Resource) bool {
	switch agent := r.Provider + ":" + r.Type; {
	case agent == "pacemaker:remote" || r.Meta.Get("remote-node") != "":
		m.refuse(r.Elem, "haobox has no remote or guest nodes: make the node a member of corosync")
	case !slices.Contains([]string{"ocf", "systemd", "service", "lsb"}, r.Class):
		m.refuse(r.Elem, "haobox runs no agents of the class %q: use an OCF agent or a systemd unit", r.Class)
	default:
		return true
	}
	return false
}

// agent returns the metadata of an OCF agent, or nil. It asks once.
func (m *importer) agent(a resource.OCFAgent) *resource.Rule {
	if _, asked := m.agents[a]; !asked && m.opt.OCF != nil {
		m.agents[a] = m.opt.OCF(a)
		if m.agents[a] == nil {
			m.result.Missing = append(m.result.Missing, a.Provider+":"+a.Type)
		}
	}
	return m.agents[a]
}

// writeItem writes an item and those inside it. whole says that this is all of its service.
func (m *importer) writeItem(parent *xmldoc.Element, x *item, whole bool) {
	var elem *xmldoc.Element
	if x.role {
		// The clone's own service is that of its first primitive.
		elem = parent.Add("promote", "service", m.members(x.res)[0].service.name)
		// Each check of the role runs the agent once more, which Pacemaker does not.
		elem.Add("action", "name", "status", "interval", "3600").Note = "The instance's check notices a lost role."
	} else {
		elem = m.primitive(parent, x)
		m.subtree(elem, x, whole) // It writes how a failure of the item is recovered.
		m.same(x.res.Elem, "<%s> in service %s", elem.Name, x.service.name)
		// The group or clone around the primitive is accounted for once, with its first member.
		top := x.res.Top()
		if top != x.res && m.members(top)[0] == x {
			m.same(top.Elem, "service %s", x.service.name)
		}
		resourceID := elem.Name + ":" + cmp.Or(elem.Get("name"), elem.Get("address")) // An <ip> has no name.
		m.result.Members[x.res.ID] = Member{x.service.id(), resourceID}
	}
	for _, child := range x.children {
		const wholeService = false // Its parent is in the service too.
		m.writeItem(elem, child, wholeService)
	}
}

// primitive writes the agent of an item with its parameters and operations.
func (m *importer) primitive(parent *xmldoc.Element, x *item) *xmldoc.Element {
	r, elem := x.res, parent.Add("ocf")
	params := m.effective(r.Params)
	for _, v := range params {
		m.kept(v.Elem)
		if v.Value == inCibsecret {
			m.refuse(v.Elem, "cibsecret keeps its value: put the value into the file by hand")
		}
	}
	switch {
	case r.Class == "lsb":
		elem.Name = "script"
		elem.Set("name", r.ID, "file", path.Join("/etc/init.d", r.Type))
		if path.IsAbs(r.Type) {
			elem.Set("file", r.Type)
		}
	case r.Class != "ocf": // admit has left only "systemd" and "service".
		elem.Name = "systemd"
		elem.Set("name", r.ID, "unit", unitName(r.Type), "start_timeout", m.timeout(r, "start"),
			"stop_timeout", m.timeout(r, "stop"))
	case r.Provider == "haobox" && builtin().Find(r.Type) != nil:
		elem.Name = r.Type
		if builtin().Find(r.Type).Param("name") != nil {
			elem.Set("name", r.ID)
		}
		for _, v := range params {
			elem.Set(v.Name, v.Value)
		}
	default:
		// The instances of a numbered (globally unique) clone need the variables that writeInstance gives to <ocf>.
		mayBeNative := m.opt.Native && !r.Top().Numbered
		if mayBeNative && m.native(elem, x) {
			break
		}
		m.ocf(elem, r, params)
		writeInstance(elem, r)
		m.calls(r) // It reports the tools of Pacemaker that the agent calls, and that haobox lacks.
	}
	if r.Class == "service" {
		m.differs(r.Elem, "it is assumed to be a systemd unit; use <script> for a file in /etc/init.d")
	}
	m.operations(elem, x)
	return elem
}

func unitName(name string) string {
	if slices.Contains([]string{".service", ".socket", ".mount", ".timer", ".path", ".target"}, path.Ext(name)) {
		return name
	}
	return name + ".service"
}

// ocf writes an OCF agent. A parameter gets resource.OCFPrefix if <ocf> would take it for its own, or refuse it.
func (m *importer) ocf(elem *xmldoc.Element, r *cib.Resource, params cib.Values) {
	elem.Set("name", r.ID, "agent", r.Provider+":"+r.Type)
	var agent *resource.Rule
	if a, ok := resource.ParseOCFAgent(elem.Get("agent")); ok {
		agent = m.agent(a)
	}
	for _, v := range params {
		name := v.Name
		undeclared := agent != nil && agent.Param(name) == nil
		if undeclared || needsPrefix(name) {
			name = resource.OCFPrefix + name
		}
		switch {
		case !isName(name):
			m.refuse(v.Elem, "XML cannot have an attribute of this name: rename or remove the parameter")
		case v.Value == inCibsecret:
			continue // primitive has refused it already.
		case v.Value == "":
			m.differs(v.Elem, "left out, because it is empty")
		default:
			elem.Set(name, v.Value)
		}
	}
}

// needsPrefix reports whether <ocf> would take a parameter for its own, or cannot have an attribute of that name.
func needsPrefix(name string) bool {
	own := builtin().Find("ocf").Param(name) != nil || name == "ref"
	reserved := strings.HasPrefix(name, "__") || strings.HasPrefix(name, resource.OCFPrefix)
	return own || reserved || !isName(name)
}

// seconds converts a duration of Pacemaker. It returns "" for none.
func seconds(text string) string {
	d, _ := cib.Interval(text) // What cannot be read is 0, and so counts as none.
	return formatSeconds(d)
}

// formatSeconds rounds up to whole seconds, and caps them at the largest int32. It returns "" for none.
func formatSeconds(d time.Duration) string {
	if d <= 0 {
		return ""
	}
	return strconv.FormatInt(int64(min((d+time.Second-1)/time.Second, 1<<31-1)), 10)
}

// timeout returns the longest timeout of the operations of a name, in seconds. For "monitor" that includes a probe's,
// because haobox probes with its check.
func (m *importer) timeout(r *cib.Resource, name string) string {
	longest := time.Duration(0)
	ops := slices.DeleteFunc(slices.Clone(r.Ops), func(o cib.Op) bool {
		disabled := o.Interval > 0 && !o.Settings.Bool("enabled", true)
		return o.Name != name || disabled
	})
	if len(ops) == 0 {
		ops = []cib.Op{{Settings: m.OpDefaults}}
	}
	for _, o := range ops {
		d, _ := cib.Timeout(o.Settings.Get("timeout")) // What cannot be read is 0, and gets the default.
		longest = max(longest, cmp.Or(d, defaultTimeout))
	}
	return formatSeconds(longest)
}

// operations writes the timeouts and the interval. A resource has one check, so the most frequent one counts.
func (m *importer) operations(elem *xmldoc.Element, x *item) {
	r := x.res
	if elem.Name != "systemd" {
		elem.Set("__enforce_timeouts", "1")
		names := []string{"start", "stop"}
		if r.Top().Promotable && elem.Name == "ocf" {
			names = append(names, "promote", "demote")
		}
		notified := x.copies != "" && r.Meta.Bool("notify", false)
		if notified && elem.Name == "ocf" {
			names = append(names, "notify")
		}
		for _, name := range names {
			elem.Add("action", "name", name, "timeout", m.timeout(r, name))
		}
	}
	monitors, interval := r.Monitors(), time.Duration(0)
	if len(monitors) == 0 {
		m.differs(r.Elem, "it had no monitor, and is now checked")
	} else {
		byInterval := func(a, b cib.Op) int { return cmp.Compare(a.Interval, b.Interval) }
		interval = slices.MinFunc(monitors, byInterval).Interval
	}
	elem.Add("action", "name", "status", "interval", formatSeconds(interval), "timeout", m.timeout(r, "monitor"))
	for _, o := range r.Ops {
		m.operation(elem, x, o, interval)
	}
}

// operation accounts for one operation. interval is that of the check of the resource.
func (m *importer) operation(elem *xmldoc.Element, x *item, o cib.Op, interval time.Duration) {
	m.kept(o.Elem)
	checks := slices.ContainsFunc(x.res.Monitors(), func(y cib.Op) bool { return y.Elem == o.Elem })
	repeats := o.Interval > 0 && o.Settings.Bool("enabled", true)
	switch {
	case checks && o.Interval != interval:
		m.differs(o.Elem, "there is one check for all roles and levels, every %s s", formatSeconds(interval))
	case !checks && repeats:
		m.differs(o.Elem, "left out: only a monitor is repeated, and only where the resource runs")
	}
	for _, v := range m.effective(o.Settings) {
		switch {
		case v.Name == "on-fail":
			m.accountOnFail(x, o, v)
		case slices.Contains([]string{"timeout", "role", "enabled", "record-pending"}, v.Name), v.Value == "0":
			m.kept(v.Elem) // A setting of 0, such as start-delay="0", asks for nothing.
		default:
			m.differs(v.Elem, "%s is left out: an <action> has only an interval and a timeout", v.Name)
		}
	}
	for _, v := range m.effective(o.Params) {
		isCheckLevel := v.Name == "OCF_CHECK_LEVEL" && o.Name == "monitor"
		if !isCheckLevel || elem.Name != "ocf" {
			m.differs(v.Elem, "left out: all actions have the same parameters")
			continue
		}
		m.kept(v.Elem)
		// The one check gets the deepest level of all monitors. Score only serves to read the numbers.
		if cib.Score(v.Value) > cib.Score(elem.Get("check_level")) {
			elem.Set("check_level", v.Value)
		}
	}
}

// alternativeTo returns the resource type that does the job of an OCF agent, or "". It needs other parameters or
// another layout of the data.
func alternativeTo(ocfType string) string {
	for _, traits := range resource.AllTraits() {
		if slices.Contains(strings.Fields(traits.AlternativeTo), ocfType) {
			return traits.Type
		}
	}
	return ""
}

// native writes one of haobox's own agents if that can take all parameters of a primitive, and reports whether it did.
func (m *importer) native(elem *xmldoc.Element, x *item) bool {
	r := x.res
	get := r.Params.Get
	// only reports whether the agent is that of the provider heartbeat, and has no parameters but these.
	only := func(names ...string) bool {
		return r.Provider == "heartbeat" &&
			!slices.ContainsFunc(r.Params, func(v cib.Value) bool { return !slices.Contains(names, v.Name) })
	}
	prefixLength := get("cidr_netmask")
	plainAddress := r.Type == "IPaddr2" && x.copies == "" && !strings.Contains(prefixLength, ".")
	switch {
	case plainAddress && only("ip", "cidr_netmask", "nic"):
		elem.Name = "ip"
		elem.Set("address", strings.TrimSuffix(get("ip")+"/"+prefixLength, "/"), "prefer_interface", get("nic"))
		elem.Note = describe(r.Elem)
	case r.Type == "Filesystem" && only("device", "directory", "fstype", "options", "force_unmount"):
		if !writeNativeFileSystem(elem, x) {
			return false
		}
	default:
		if own := alternativeTo(r.Type); own != "" {
			elem.Note = "<" + own + "> does this job, too, but is set up differently: see " + own + ".sh(8)."
		}
		return false
	}
	m.differs(r.Elem, "haobox's own <%s> runs instead of %s", elem.Name, r.Type)
	return true
}

// writeNativeFileSystem turns elem into an <fs>, a <clusterfs> or a <netfs>. If none of them fits, it leaves elem
// alone and reports false.
func writeNativeFileSystem(elem *xmldoc.Element, x *item) bool {
	get := x.res.Params.Get
	device := strings.NewReplacer("-U ", "UUID=", "-L ", "LABEL=").Replace(get("device"))
	host, export, remote := strings.Cut(device, ":/")
	typ := cmp.Or(map[string]string{"gfs2": "clusterfs", "nfs": "netfs", "nfs4": "netfs"}[get("fstype")], "fs")
	if remote != (typ == "netfs") {
		return false // <netfs> needs a device of the form HOST:/PATH, and the other types cannot take one.
	}
	shared := x.copies != "" || strings.HasPrefix(device, "//")
	if typ == "fs" && shared {
		return false // <fs> is for a disk that one node mounts, not for a clone or an SMB share.
	}
	elem.Name = typ
	elem.Set("name", x.res.ID)
	if remote {
		elem.Set("host", host, "export", "/"+export)
	} else {
		elem.Set("device", device)
	}
	elem.Set("mountpoint", get("directory"), "fstype", get("fstype"), "options", get("options"),
		"force_unmount", xmldoc.Flag(x.res.Params.Bool("force_unmount", true)))
	return true
}

// isName reports whether a text can be the name of an attribute.
func isName(text string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyz_"
	text = strings.ToLower(text)
	if text == "" {
		return false
	}
	return strings.Contains(letters, text[:1]) && strings.Trim(text, letters+"0123456789-.") == ""
}
