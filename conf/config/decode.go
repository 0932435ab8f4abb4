// This file turns the XML of cluster.conf into a Config. It reads the values as the original daemons of RHEL 6 did,
// with their defaults and their lower limits. A missing element is nil, and the methods of xmldoc.Element treat that
// as an empty one, so chains such as root.Child("a").Get("b") need no checks.

package config

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// These are the defaults and limits of cman(5), qdisk(5), fenced(8), dlm_controld(8) and rgmanager(8).
const (
	defaultVotes         = 1
	defaultPort          = 5405
	defaultQuorumDevPoll = 10000 * time.Millisecond
	defaultToken         = 10000 * time.Millisecond
	defaultJoin          = 60 * time.Millisecond
	// With up to two nodes, the default of consensus is a fifth of the token timeout, but between minConsensus and
	// maxConsensus. With more nodes, it is the token timeout plus extraConsensus.
	minConsensus   = 200 * time.Millisecond
	maxConsensus   = 2000 * time.Millisecond
	extraConsensus = 2000 * time.Millisecond

	defaultQuorumdInterval = 1 // second
	defaultUpgradeWait     = 2
	minTKOUp               = 2
	// fallbackHeuristicInterval replaces an interval of a heuristic that is not positive. It is in seconds.
	fallbackHeuristicInterval = 2
	// diag288Timeout is the shortest timeout that the watchdog of IBM Z takes (the kernel's diag288_wdt).
	diag288Timeout = 15 * time.Second
	// maxHeuristics is how many heuristics qdiskd reads.
	maxHeuristics = 10

	defaultPostJoinDelay = 6 * time.Second
	defaultPostFailDelay = 0 * time.Second
	defaultOverrideTime  = 3 * time.Second
	defaultCheckDelay    = 5 * time.Second
	// DefaultOverridePath is the FIFO of fence_ack_manual(8).
	DefaultOverridePath = "/var/run/cluster/fenced_override"

	defaultStatusPoll    = 10 * time.Second
	minStatusMax         = 3
	defaultTransport     = "udp"
	broadcastTransport   = "udpb"
	broadcastAddress     = "255.255.255.255"
	defaultDLMProtocol   = "detect"
	defaultSchedulerName = "rr"
)

// reader takes values from an element that may be nil. Numbers are read as
// atoi(3) does, so a text that is not a number is 0. Each def is the result if the attribute is missing.
type reader struct{ *xmldoc.Element }

func (r reader) str(name, def string) string {
	if r.Has(name) {
		return r.Get(name)
	}
	return def
}

func (r reader) num(name string, def int) int {
	if r.Has(name) {
		return resource.Atoi(r.Get(name))
	}
	return def
}

// flag reads a boolean that is written as a number.
func (r reader) flag(name string, def bool) bool {
	if r.Has(name) {
		return resource.Atoi(r.Get(name)) != 0
	}
	return def
}

// word reads a boolean that is true if it is written as "yes", "on" or "1".
func (r reader) word(name string) bool {
	v := r.Get(name)
	return slices.Contains([]string{"yes", "on", "1"}, v)
}

// ms reads milliseconds. A negative number counts as 0.
func (r reader) ms(name string, def time.Duration) time.Duration {
	if r.Has(name) {
		return time.Duration(max(r.num(name, 0), 0)) * time.Millisecond
	}
	return def
}

// sec reads seconds; a negative number is ignored, as fenced does.
func (r reader) sec(name string, def time.Duration) time.Duration {
	if n := r.num(name, -1); n >= 0 {
		return time.Duration(n) * time.Second
	}
	return def
}

// Decode reads the values of a file and applies every default. It never fails:
// what is not there or makes no sense has its default or is 0, as with the old
// daemons. Validate says what is wrong.
func Decode(doc *xmldoc.Document) *Config {
	root := doc.Root
	c := &Config{Name: NameOf(doc), Alias: cmp.Or(root.Get("alias"), NameOf(doc)), Version: VersionOf(doc), Doc: doc}
	c.redactor = sync.OnceValue(func() *Redactor { return RedactorOf(doc) })
	c.outline = sync.OnceValue(func() *resource.Set { return resource.Outline(root) })
	decodeNodes(c, root)
	for _, e := range root.Child("fencedevices").ChildrenNamed("fencedevice") {
		c.FenceDevices = append(c.FenceDevices,
			FenceDevice{Name: e.Get("name"), Agent: e.Get("agent"), Args: args(e), Elem: e})
	}
	c.nodeByName = index(c.Nodes, func(n *Node) string { return n.Name })
	c.nodeByID = index(c.Nodes, func(n *Node) int { return n.ID })
	c.deviceByName = index(c.FenceDevices, func(d *FenceDevice) string { return d.Name })
	// The order matters: the defaults of <quorumd> depend on <totem>, and <quorumd> changes a default of <cman>.
	decodeCman(c, root)
	decodeTotem(c, root)
	decodeQuorumd(c, root)
	decodeQdevice(c, root)
	fd := reader{root.Child("fence_daemon")}
	c.FenceDaemon = FenceDaemon{
		PostJoinDelay:  fd.sec("post_join_delay", defaultPostJoinDelay),
		PostFailDelay:  fd.sec("post_fail_delay", defaultPostFailDelay),
		OverrideTime:   fd.sec("override_time", defaultOverrideTime),
		OverridePath:   fd.str("override_path", DefaultOverridePath),
		CleanStart:     fd.flag("clean_start", false),
		SkipUndefined:  fd.flag("skip_undefined", false),
		CheckDelay:     fd.sec("fence_check_delay", defaultCheckDelay),
		Events:         fd.flag("fence_events", true),
		TrustAllAgents: fd.flag("fence_events", false), // The same attribute, but it must be set explicitly.
		Prove:          fd.flag("fence_proof", true),
		Race:           fd.str("fence_race", defaultRace(c)),
		RaceDelay:      fd.sec("fence_race_delay", 0),
		RetryMax:       fd.sec("retry_max", 0),
	}
	c.Storage = decodeStorage(root)
	decodeDLM(c, root)
	decodeRM(c, root)
	return c
}

// defaultRace returns the default of fence_race, which matters only if both halves of a split are quorate.
func defaultRace(c *Config) string {
	if c.Cman.TwoNode && len(c.Nodes) == 2 {
		return "services"
	}
	return "none"
}

func decodeNodes(c *Config, root *xmldoc.Element) {
	for _, e := range root.Child("clusternodes").ChildrenNamed("clusternode") {
		r, fence := reader{e}, reader{e.Child("fence")}
		n := Node{Name: r.Get("name"), ID: r.num("nodeid", 0), Votes: r.num("votes", defaultVotes),
			Address: r.Get("address"), FenceDelay: fence.sec("delay", 0), Unfence: decodeDevices(e.Child("unfence")),
			Capacity: r.Get("capacity"), Elem: e}
		for _, a := range e.ChildrenNamed("attribute") {
			n.Attributes = append(n.Attributes, Arg{Name: a.Get("name"), Value: a.Get("value")})
		}
		for _, a := range e.ChildrenNamed("altname") {
			n.AltNames = append(n.AltNames, a.Get("name"))
		}
		if a := e.Child("altname"); a != nil {
			n.AltName = &AltName{Name: a.Get("name"), Elem: a}
		}
		for _, m := range fence.ChildrenNamed("method") {
			n.Methods = append(n.Methods, Method{Name: m.Get("name"), Devices: decodeDevices(m), Elem: m})
		}
		c.Nodes = append(c.Nodes, n)
	}
}

func decodeDevices(outer *xmldoc.Element) []Device {
	var out []Device
	for _, e := range outer.ChildrenNamed("device") {
		out = append(out, Device{Name: e.Get("name"), Args: args(e), Elem: e})
	}
	return out
}

// args returns all attributes but the name.
func args(e *xmldoc.Element) []Arg {
	var out []Arg
	for _, a := range e.Attrs {
		if a.Name != "name" {
			out = append(out, Arg{a.Name, a.Value})
		}
	}
	return out
}

func decodeCman(c *Config, root *xmldoc.Element) {
	e := root.Child("cman")
	r := reader{e}
	id := ClusterID(c.Name)
	if r.word("hash_cluster_id") {
		id = HashClusterID(c.Name)
	}
	id = r.num("cluster_id", id)
	c.Cman = Cman{
		TwoNode: r.flag("two_node", false), ExpectedVotes: max(r.num("expected_votes", 0), 0),
		QuorumDevPoll: r.ms("quorum_dev_poll", defaultQuorumDevPoll), Port: r.num("port", defaultPort), ClusterID: id,
		Transport: r.str("transport", defaultTransport), KeyFile: r.Get("keyfile"),
		Multicast: reader{e.Child("multicast")}.str("addr", MulticastAddress(id)),
	}
	if r.word("broadcast") || c.Cman.Transport == broadcastTransport {
		c.Cman.Transport, c.Cman.Multicast = broadcastTransport, broadcastAddress
	}
}

func decodeTotem(c *Config, root *xmldoc.Element) {
	r := reader{root.Child("totem")}
	t := Totem{
		Token: r.ms("token", defaultToken), TokenSet: r.Has("token"), Join: r.ms("join", defaultJoin),
		RRPMode: r.str("rrp_mode", "none"),
	}
	secAuth := r.str("secauth", "on")
	t.SecAuth = secAuth == "on" || secAuth == "1"
	t.PingInterval = r.ms("knet_ping_interval", 0)
	if !r.Has("rrp_mode") && slices.ContainsFunc(c.Nodes, func(n Node) bool { return n.AltName != nil }) {
		t.RRPMode = "passive" // An <altname> asks for a second ring.
	}
	t.Consensus = t.Token + extraConsensus
	if len(c.Nodes) <= 2 {
		t.Consensus = min(max(t.Token/5, minConsensus), maxConsensus)
	}
	t.Consensus = r.ms("consensus", t.Consensus)
	c.Totem = t
}

func decodeQuorumd(c *Config, root *xmldoc.Element) {
	e := root.Child("quorumd")
	if e == nil {
		return
	}
	r := reader{e}
	q := &Quorumd{Elem: e, Interval: time.Duration(max(r.num("interval", defaultQuorumdInterval), 1)) * time.Second}
	seconds := int(q.Interval / time.Second)
	// tko is how many intervals a node may be silent on the disk. Its default follows from the token timeout, and
	// those of tko_up and master_wait follow from tko. The formulas are those of qdisk(5).
	q.TKO = max(r.num("tko", (int(c.Totem.Token/time.Second)-seconds)/2), 1)
	q.TKOUp = max(r.num("tko_up", q.TKO/3), minTKOUp)
	q.UpgradeWait = max(r.num("upgrade_wait", defaultUpgradeWait), 1)
	q.MasterWait = max(r.num("master_wait", q.TKO/2), q.TKOUp+1)
	q.VotesAuto = !r.Has("votes")
	q.Votes = max(r.num("votes", len(c.Nodes)-1), 0)
	q.MinScore = max(r.num("min_score", 0), 0)
	q.Device = r.Get("device")
	q.Label = r.Get("label")
	q.Site = r.Get("site")
	q.CmanLabel = r.str("cman_label", q.Device)
	q.StatusFile = r.Get("status_file")
	q.Scheduler = schedulerName(r.Get("scheduler"))
	q.Priority = r.num("priority", 1)
	q.Reboot = r.flag("reboot", true)
	q.StopCman = r.flag("stop_cman", false)
	q.IOTimeout = r.flag("io_timeout", false)
	q.Paranoid = r.flag("paranoid", false)
	q.AllowKill = r.flag("allow_kill", true)
	q.UseUptime = r.flag("use_uptime", true)
	q.MaxErrorCycles = max(r.num("max_error_cycles", 0), 0)
	if !root.Child("cman").Has("quorum_dev_poll") {
		// corosync must not drop the votes of a silent quorum disk sooner than it drops a silent node. So the default
		// follows the token timeout. With cman, the administrator had to raise both.
		c.Cman.QuorumDevPoll = max(c.Cman.QuorumDevPoll, c.Totem.Token)
	}
	q.Watchdog = r.Get("watchdog")
	q.WatchdogTimeout = time.Duration(r.num("watchdog_timeout", 0)) * time.Second
	q.Fencing = c.usesQdisk()
	if q.Fencing && q.Watchdog == "" {
		q.Watchdog = firstWatchdog
	}
	if q.WatchdogTimeout <= 0 {
		// The default is the shortest timeout that is safe, rounded up to whole seconds.
		least := max(diag288Timeout, ringRecovery(c.Totem, q), MinWatchdog(q.Interval, q.TKO))
		q.WatchdogTimeout = (least + time.Second - 1).Truncate(time.Second)
	}
	q.MasterWinsSet = r.Has("master_wins")
	decodeHeuristics(q, e, seconds)
	// master_wins works only for two nodes without heuristics. It is then on by default if the disk has one vote,
	// whether the file says so or that is the default.
	possible := len(q.Heuristics) == 0 && len(c.Nodes) == 2
	q.MasterWins = possible && r.flag("master_wins", q.Votes == 1)
	c.Quorumd = q
}

// schedulerName returns the scheduling policy that s names. Only its first letter counts, in upper or lower case.
func schedulerName(s string) string {
	switch {
	case strings.HasPrefix(s, "f"), strings.HasPrefix(s, "F"):
		return "fifo"
	case strings.HasPrefix(s, "o"), strings.HasPrefix(s, "O"):
		return "other"
	}
	return defaultSchedulerName
}

// decodeHeuristics reads the heuristics into q. seconds is qdiskd's interval.
func decodeHeuristics(q *Quorumd, e *xmldoc.Element, seconds int) {
	// The time that qdiskd waits for a node gives the defaults for how often a program runs, and how often it may
	// fail (qdisk(5)).
	patience := seconds * (q.TKO - 1)
	// The default interval is 1 s for a patience of up to 4 s, 2 s for up to 22 s, and so on. It is at most 5 s.
	interval := 5
	for i, limit := range [...]int{4, 22, 39, 50} {
		if patience <= limit {
			interval = i + 1
			break
		}
	}
	for _, h := range e.ChildrenNamed("heuristic") {
		if len(q.Heuristics) == maxHeuristics {
			return
		}
		r := reader{h}
		every := r.num("interval", interval)
		if every <= 0 {
			every = fallbackHeuristicInterval
		}
		q.Heuristics = append(q.Heuristics, Heuristic{Program: r.Get("program"), Score: max(r.num("score", 1), 1),
			Interval: time.Duration(every) * time.Second, TKO: max(r.num("tko", patience/every), 1), Elem: h})
	}
}

func decodeDLM(c *Config, root *xmldoc.Element) {
	r, g := reader{root.Child("dlm")}, reader{root.Child("gfs_controld")}
	// dlm_controld takes the plock values from gfs_controld if it has none.
	plock := func(name string) bool { return r.flag(name, g.flag(name, true)) }
	c.DLM = DLM{
		Protocol: protocolName(r.str("protocol", defaultDLMProtocol)), LogDebug: r.flag("log_debug", false),
		EnableFencing: r.flag("enable_fencing", true), EnablePlock: plock("enable_plock"),
		PlockOwnership: plock("plock_ownership"),
	}
}

// protocolName returns the name of a DLM protocol, which the file may also give by its number.
func protocolName(s string) string {
	switch s {
	case "0":
		return "tcp"
	case "1":
		return "sctp"
	case "2":
		return "detect"
	}
	return s
}

func decodeRM(c *Config, root *xmldoc.Element) {
	r := reader{root.Child("rm")}
	c.RM = RM{
		StatusPollInterval: defaultStatusPoll, StatusChildMax: max(r.num("status_child_max", 0), 0),
		CentralProcessing: r.flag("central_processing", false), Disabled: r.num("disabled", 0) == 1,
	}
	if n := r.num("status_poll_interval", 0); n >= 1 {
		c.RM.StatusPollInterval, c.RM.StatusPollSet = time.Duration(n)*time.Second, true
	}
	if n := r.num("statusmax", 0); n != 0 {
		c.RM.StatusMax = max(n, minStatusMax)
	}
}

// Logging holds the log settings of one daemon.
type Logging struct {
	ToSyslog, ToLogfile bool
	Facility            string
	SyslogPriority      string
	Logfile             string
	LogfilePriority     string
	Debug               bool
}

// Logging returns how the daemon of this name logs. Its <logging_daemon> overrides <logging>, which overrides the
// daemon's own defaults.
// The names are corosync (with a subsystem), fenced, dlm_controld, gfs_controld,
// QDISKD and rgmanager.
func (c *Config) Logging(daemon string) Logging {
	l := Logging{ToSyslog: true, ToLogfile: true, Facility: "local4", SyslogPriority: "info", LogfilePriority: "info",
		Logfile: "/var/log/cluster/" + strings.ToLower(daemon) + ".log"}
	if rm := c.Doc.Root.Child("rm"); rm != nil && daemon == "rgmanager" {
		// <rm> has older attributes for logging, which <logging> overrides.
		level := rm.Get("log_level")
		legacy := map[string]string{
			"syslog_facility": rm.Get("log_facility"), "syslog_priority": level, "logfile_priority": level,
		}
		l.apply(func(name string) string { return legacy[name] })
	}
	outer := c.Doc.Root.Child("logging")
	l.apply(outer.Get)
	for _, e := range outer.ChildrenNamed("logging_daemon") {
		if e.Get("name") == daemon && !e.Has("subsys") {
			l.apply(e.Get)
		}
	}
	if l.Debug {
		l.LogfilePriority = "debug"
	}
	return l
}

// apply overrides the settings for which attr returns a valid value, and ignores the others. A priority is stored
// under its name in syslog(3).
func (l *Logging) apply(attr func(name string) string) {
	flag := func(name, yes, no string, v *bool) {
		if x := attr(name); x == yes || x == no {
			*v = x == yes
		}
	}
	flag("to_syslog", "yes", "no", &l.ToSyslog)
	flag("to_logfile", "yes", "no", &l.ToLogfile)
	flag("debug", "on", "off", &l.Debug)
	if x := attr("syslog_facility"); slices.Contains(facilities, x) {
		l.Facility = x
	}
	priority := func(name string, v *string) {
		if p, ok := platform.ParseLevel(attr(name)); ok {
			*v = platform.LevelName(p)
		}
	}
	priority("syslog_priority", &l.SyslogPriority)
	priority("logfile_priority", &l.LogfilePriority)
	l.Logfile = cmp.Or(attr("logfile"), l.Logfile)
}

// NameOf returns Config.Name without decoding the rest.
func NameOf(doc *xmldoc.Document) string { return doc.Root.Get("name") }

// VersionOf returns Config.Version without decoding the rest.
func VersionOf(doc *xmldoc.Document) int { return resource.Atoi(doc.Root.Get("config_version")) }

// SetVersion sets config_version.
func SetVersion(doc *xmldoc.Document, version int) {
	doc.Root.SetAttr("config_version", strconv.Itoa(version))
}

// Bump adds one to config_version and returns the new number.
func Bump(doc *xmldoc.Document) int {
	SetVersion(doc, VersionOf(doc)+1)
	return VersionOf(doc)
}
