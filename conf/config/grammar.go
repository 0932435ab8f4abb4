// This file is the grammar of cluster.conf as a table: which attributes and children each element may have. The
// validator checks a file against it, and rng.go writes it as RELAX NG. The elements for resources are made from the
// metadata of the agents. Each type has three definitions: "resource:TYPE" in <resources>, "use:TYPE" in a service,
// and "default:TYPE" in <resource-defaults>.

package config

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/haobox/haobox/conf/resource"
)

// valueType is the type of an attribute's value.
type valueType uint8

const (
	anyText   valueType = iota
	nonEmpty            // at least one character
	integer             // a decimal number, with an optional sign
	natural             // 0 or more
	positive            // 1 or more
	oneOf               // one of attrDef.values
	shortText           // at most attrDef.max characters
	ranged              // 1 to attrDef.max
	idName              // the name that an idRef means; unique in the file
	idRef               // refers to an idName
	scheduler           // begins with r, f or o in either case
)

// attrDef is an attribute that an element may have.
type attrDef struct {
	name     string
	typ      valueType
	means    meaning
	required bool
	values   []string // for oneOf
	max      int      // for shortText and ranged
}

// childDef is a child that an element may have.
type childDef struct {
	def      string // the key in grammar.defs, which may differ from the name of the element
	required bool
	many     bool
}

// elemDef defines an element at one place of the file.
type elemDef struct {
	name     string
	attrs    []attrDef
	children []childDef
	// open is true if any further attribute is allowed.
	open bool
	// text is true if character data is allowed.
	text bool
	// rule is the type of an element that is a resource, and nil otherwise.
	rule *resource.Rule
	// use is true for a resource inside a service, which is a reference or a definition. It is false for one in
	// <resources>, which is always a definition.
	use bool
}

func (d *elemDef) attr(name string) *attrDef {
	for i := range d.attrs {
		if d.attrs[i].name == name {
			return &d.attrs[i]
		}
	}
	return nil
}

// These are limits of values.
const (
	// MaxClusterName is the longest cluster name in characters: the kernel's DLM has 64 bytes, with the NUL.
	MaxClusterName = 63
	// ShortClusterName is the longest one that cman(5) allows.
	ShortClusterName = 15
	// maxAltNames is how many further links a node can have: knet has eight
	// (corosync.conf(5), linknumber).
	maxAltNames = 7
	// maxNodeName is the longest node name in characters.
	maxNodeName = 255
	// maxVotes is the greatest number of votes of one node.
	maxVotes = 255
	// maxWatchdog is the longest timeout of a watchdog in seconds (the kernel's diag288_wdt).
	maxWatchdog = 3600
	// maxPort is the highest port of TCP and UDP.
	maxPort = 65535
)

// grammar holds the definitions of all elements by key.
type grammar struct {
	defs  map[string]*elemDef
	order []string // keys in the order of definition
	rules resource.Rules
	// inside are the children that a resource in a service may have.
	inside []childDef
}

func (g *grammar) add(key string, d *elemDef) {
	d.name = cmp.Or(d.name, key)
	g.defs[key] = d
	g.order = append(g.order, key)
}

// These define optional attributes of one type: any text, integers, natural numbers, and flags that are 0 or 1.

func text(names ...string) []attrDef  { return attrsLike(attrDef{typ: anyText}, names) }
func ints(names ...string) []attrDef  { return attrsLike(attrDef{typ: integer, means: amount}, names) }
func nats(names ...string) []attrDef  { return attrsLike(attrDef{typ: natural}, names) }
func flags(names ...string) []attrDef { return attrsLike(choice("", "0", "1"), names) }

// attrsLike returns a copy of a for each name.
func attrsLike(a attrDef, names []string) []attrDef {
	out := make([]attrDef, len(names))
	for i, n := range names {
		out[i] = a
		out[i].name = n
	}
	return out
}

func choice(name string, values ...string) attrDef {
	return attrDef{name: name, typ: oneOf, values: values}
}

// one defines children that may appear at most once.
func one(defs ...string) []childDef {
	out := make([]childDef, len(defs))
	for i, d := range defs {
		out[i] = childDef{def: d}
	}
	return out
}

// many defines children that may appear any number of times.
func many(defs ...string) []childDef {
	out := one(defs...)
	for i := range out {
		out[i].many = true
	}
	return out
}

func requiredName() attrDef { return attrDef{name: "name", typ: nonEmpty, required: true} }

// newGrammar builds the grammar for a set of resource types.
func newGrammar(rules resource.Rules) *grammar {
	g := &grammar{defs: map[string]*elemDef{}, rules: rules}
	g.add("cluster", &elemDef{
		attrs: []attrDef{
			{name: "name", typ: shortText, max: MaxClusterName, required: true},
			{name: "config_version", typ: natural, required: true},
		},
		children: slices.Concat(
			one("cman", "totem", "quorumd", "qdevice", "fence_daemon", "fence_xvmd", "dlm", "gfs_controld", "group",
				"logging", "storage"),
			many("uidgid"),
			[]childDef{{def: "clusternodes", required: true}},
			one("fencedevices", "rm", "clvmd")),
	})
	g.addCore()
	g.addFencing()
	g.addLocking()
	g.addResources()
	g.addResourceTypes()
	return g
}

func (g *grammar) addCore() {
	yesOn := []string{"yes", "no", "on", "off"}
	g.add("cman", &elemDef{
		attrs: slices.Concat(flags("two_node"),
			[]attrDef{{name: "expected_votes", typ: positive}},
			nats("quorum_dev_poll", "shutdown_timeout", "ccsd_poll", "cluster_id"),
			[]attrDef{{name: "port", typ: ranged, max: maxPort}, choice("hash_cluster_id", yesOn...)},
			text("nodename"),
			[]attrDef{choice("broadcast", "yes", "no"), choice("transport", "udp", "udpb", "udpu", "rdma")},
			text("keyfile"), nats("disallowed"),
			[]attrDef{choice("upgrading", yesOn...)}, flags("disable_openais"), text("debug_mask")),
		children: one("multicast", "altmulticast"),
	})
	for _, name := range []string{"multicast", "altmulticast"} {
		g.add(name,
			&elemDef{
				attrs: slices.Concat([]attrDef{{name: "addr", typ: nonEmpty}}, nats("ttl"),
					[]attrDef{{name: "port", typ: ranged, max: maxPort}}),
			})
	}
	g.add("uidgid", &elemDef{attrs: text("uid", "gid")})
	g.add("storage", &elemDef{attrs: []attrDef{{name: "max_pause", typ: ranged, max: longestStoragePause}}})
	g.add("totem", &elemDef{
		attrs: slices.Concat(nats("token", "join", "consensus", "fail_recv_const"),
			[]attrDef{choice("rrp_mode", "none", "active", "passive")}, nats("rrp_problem_count_threshold"),
			[]attrDef{choice("secauth", "on", "off", "1", "0")}, text("keyfile"),
			nats("netmtu", "window_size", "max_messages", "seqno_unchanged_const", "miss_count_const",
				"token_retransmits_before_loss_const", "knet_ping_interval"),
			// corosync.conf(5) of corosync 1.4, which cman passed on.
			nats("version", "nodeid", "threads", "token_retransmit", "hold", "send_join", "merge", "downcheck",
				"heartbeat_failures_allowed", "max_network_delay",
				"rrp_problem_count_timeout", "rrp_problem_count_mcast_threshold", "rrp_token_expired_timeout",
				"rrp_autorecovery_check_timeout"),
			text("vsftype", "clear_node_high_bit")),
		children: many("interface"),
	})
	g.add("interface", &elemDef{attrs: slices.Concat(nats("ringnumber"), text("bindnetaddr", "mcastaddr"),
		[]attrDef{{name: "mcastport", typ: ranged, max: maxPort}, choice("broadcast", "yes", "no")})})
	g.add("quorumd", &elemDef{
		attrs: slices.Concat(ints("interval", "tko", "tko_up", "upgrade_wait", "master_wait", "votes", "min_score"),
			text("device", "label", "cman_label", "status_file"), []attrDef{{name: "scheduler", typ: scheduler}},
			ints("priority"),
			flags("reboot", "stop_cman", "io_timeout", "paranoid", "allow_kill"), ints("max_error_cycles"),
			flags("use_uptime", "master_wins"), text("site", "watchdog"),
			[]attrDef{{name: "watchdog_timeout", typ: ranged, max: maxWatchdog}}),
		children: many("heuristic"),
	})
	g.add("qdevice", qdeviceDef())
	g.add("heuristic",
		&elemDef{
			attrs: slices.Concat([]attrDef{{name: "program", typ: nonEmpty, required: true}},
				ints("score", "interval", "tko")),
		})
	g.add("group", &elemDef{attrs: []attrDef{choice("groupd_compat", "0", "1", "2")}})
	logging := []attrDef{choice("to_syslog", "yes", "no"), choice("to_logfile", "yes", "no"),
		{name: "syslog_facility", typ: oneOf, values: facilities},
		{name: "syslog_priority", typ: oneOf, values: priorities}, {name: "logfile", typ: nonEmpty},
		{name: "logfile_priority", typ: oneOf, values: priorities}, choice("debug", "on", "off")}
	g.add("logging", &elemDef{attrs: logging, children: append(many("logging_daemon", "alert"), one("metrics")...)})
	g.add("metrics",
		&elemDef{attrs: slices.Concat([]attrDef{{name: "port", typ: ranged, max: maxPort}}, text("allow"),
			flags("firewall"))})
	g.add("alert",
		&elemDef{attrs: slices.Concat([]attrDef{requiredName()},
			text("program", "url", "secret", "ssl_ca", "proxy", "events"), flags("direct"),
			[]attrDef{{name: "timeout", typ: ranged, max: 3600}}), children: many("header")})
	g.add("header", &elemDef{attrs: slices.Concat([]attrDef{requiredName()}, text("value"))})
	g.add("logging_daemon", &elemDef{attrs: slices.Concat([]attrDef{requiredName()}, text("subsys"), logging)})
	g.add("clvmd", &elemDef{attrs: []attrDef{choice("interface", "cman", "corosync", "openais")}})
}

// facilities are the names of syslog(3).
var facilities = []string{"auth", "authpriv", "cron", "daemon", "ftp", "kern", "lpr", "mail", "news", "syslog",
	"user", "uucp",
	"local0", "local1", "local2", "local3", "local4", "local5", "local6", "local7"}

var priorities = []string{"emerg", "alert", "crit", "err", "error", "warn", "warning", "notice", "info", "debug"}

func (g *grammar) addFencing() {
	g.add("fence_daemon",
		&elemDef{attrs: slices.Concat(ints("post_join_delay", "post_fail_delay"), text("override_path"),
			ints("override_time"),
			flags("clean_start", "skip_undefined", "fence_events", "fence_proof"),
			[]attrDef{choice("fence_race", "none", "services", "lowest", "qdisk")},
			nats("fence_race_delay", "retry_max"))})
	g.add("fence_xvmd",
		&elemDef{
			attrs: text("debug", "port", "use_uuid", "multicast_address", "auth", "hash", "uri", "key_file",
				"multicast_interface"),
		})
	g.add("clusternodes", &elemDef{children: many("clusternode")})
	g.add("clusternode", &elemDef{
		attrs: []attrDef{{name: "name", typ: shortText, max: maxNodeName, required: true},
			{name: "nodeid", typ: positive, required: true},
			{name: "votes", typ: ranged, max: maxVotes}, {name: "weight", typ: natural},
			{name: "address", typ: nonEmpty}, {name: "capacity"}},
		// Differs from cman, which had two rings: corosync 3 has eight links.
		children: append(many("altname", "attribute"), one("fence", "unfence")...),
	})
	g.add("attribute", &elemDef{attrs: []attrDef{requiredName(), {name: "value", required: true}}})
	g.add("altname",
		&elemDef{
			attrs: []attrDef{requiredName(), {name: "port", typ: ranged, max: maxPort}, {name: "mcast"},
				{name: "ttl", typ: natural}},
		})
	g.add("fence", &elemDef{attrs: nats("delay"), children: many("method")})
	g.add("unfence", &elemDef{children: many("device")})
	g.add("method", &elemDef{attrs: []attrDef{requiredName()}, children: many("device")})
	g.add("device", &elemDef{attrs: []attrDef{{name: "name", typ: idRef, required: true}}, open: true})
	g.add("fencedevices", &elemDef{children: many("fencedevice")})
	g.add("fencedevice",
		&elemDef{
			attrs: []attrDef{{name: "name", typ: idName, required: true},
				{name: "agent", typ: nonEmpty, required: true}}, open: true,
		})
}

func (g *grammar) addLocking() {
	g.add("dlm", &elemDef{
		attrs: slices.Concat(flags("log_debug"), nats("timewarn"),
			[]attrDef{choice("protocol", "tcp", "sctp", "detect", "0", "1", "2")},
			flags("enable_fencing", "enable_quorum", "enable_deadlk", "enable_plock"), flags("plock_debug"),
			nats("plock_rate_limit"), flags("plock_ownership"),
			nats("drop_resources_time", "drop_resources_count", "drop_resources_age")),
		children: many("lockspace"),
	})
	g.add("lockspace",
		&elemDef{attrs: slices.Concat([]attrDef{requiredName()}, flags("nodir")), children: many("master")})
	g.add("master", &elemDef{attrs: slices.Concat([]attrDef{requiredName()}, nats("weight"))})
	g.add("gfs_controld",
		&elemDef{attrs: slices.Concat(flags("enable_withdraw", "enable_plock", "plock_debug"),
			nats("plock_rate_limit"), flags("plock_ownership"),
			nats("drop_resources_time", "drop_resources_count", "drop_resources_age"))})
}

func (g *grammar) addResources() {
	g.add("rm", &elemDef{
		attrs: slices.Concat(ints("log_level"), []attrDef{{name: "log_facility", typ: oneOf, values: facilities}},
			ints("status_child_max", "status_poll_interval", "statusmax", "transition_throttling",
				"central_processing", "disabled"),
			flags("reboot_on_pid_exhaustion")),
		children: append(one("failoverdomains", "events", "resources", "resource-defaults"), many(g.topLevel()...)...),
	})
	g.add("failoverdomains", &elemDef{children: many("failoverdomain")})
	g.add("failoverdomain",
		&elemDef{
			attrs:    slices.Concat([]attrDef{requiredName()}, flags("ordered", "restricted", "nofailback")),
			children: many("failoverdomainnode"),
		})
	g.add("failoverdomainnode", &elemDef{attrs: []attrDef{requiredName(), {name: "priority", typ: ranged, max: 100}}})
	g.add("events", &elemDef{children: many("event")})
	g.add("event", &elemDef{text: true, attrs: slices.Concat(
		[]attrDef{requiredName(), choice("class", "node", "service", "resource", "rg", "config", "reconfig"),
			{name: "priority", typ: ranged, max: 100}},
		text("file", "node", "node_id", "node_state", "node_clean", "node_local", "service", "service_state",
			"service_owner"))})
	g.add("action", &elemDef{attrs: slices.Concat([]attrDef{requiredName()}, text("depth", "timeout", "interval"))})
	g.add(resource.HealthCheckElement, &elemDef{attrs: slices.Concat(
		text("url", "command", "status", "text", "host", "ca", "interval", "timeout", "grace", "peer", "sockets"),
		[]attrDef{{name: "threshold", typ: positive}},
		[]attrDef{choice("type", resource.ReadinessCheck, resource.LivenessCheck)})})
}

// addResourceTypes adds the three definitions of each type of resource, and the elements that contain them.
func (g *grammar) addResourceTypes() {
	var shared, defaults, inner []childDef
	for _, r := range g.rules {
		shared = append(shared, childDef{def: "resource:" + r.Type, many: true})
		defaults = append(defaults, childDef{def: "default:" + r.Type})
		if r.Type != "service" {
			inner = append(inner, childDef{def: "use:" + r.Type, many: true})
		}
	}
	inner = append(inner, childDef{def: "action", many: true})
	g.inside = inner
	g.add("resources", &elemDef{children: shared})
	g.add("resource-defaults", &elemDef{children: defaults})
	for _, r := range g.rules {
		params := make([]attrDef, 0, len(r.Params))
		var defaultable []attrDef // A parameter that identifies a resource cannot have a default.
		for _, p := range r.Params {
			needsValue := p.Required && !p.HasDefault
			means := meaningOf(r, p)
			params = append(params, attrDef{name: p.Name, means: means, required: p.Primary || needsValue})
			if !p.Primary && !p.Unique {
				defaultable = append(defaultable, attrDef{name: p.Name, means: means})
			}
		}
		g.add("resource:"+r.Type,
			&elemDef{
				name: r.Type, rule: r, attrs: slices.Concat(params, occurrence()), open: r.OpenParams,
				children: many("action"),
			})
		g.add("use:"+r.Type,
			&elemDef{
				name: r.Type, rule: r, use: true, attrs: slices.Concat(params, occurrence()), open: r.OpenParams,
				children: inner,
			})
		g.add("default:"+r.Type, &elemDef{name: r.Type, attrs: defaultable})
	}
	for _, key := range g.topLevel() {
		g.defs[key].children = slices.Concat(inner, one(resource.HealthCheckElement))
	}
}

// occurrence returns the attributes that all types of resources have. They control recovery and timeouts at one place
// in the tree of a service (rgmanager(8)).
func occurrence() []attrDef {
	return []attrDef{
		{name: "__independent_subtree"}, {name: "__enforce_timeouts"},
		{name: "__max_failures", means: amount}, {name: "__failure_expire_time"},
		{name: "__max_restarts", means: amount}, {name: "__restart_expire_time"}, {name: "__recovery"},
	}
}

// topLevel returns the keys of the resources that may be children of <rm>.
func (g *grammar) topLevel() []string {
	var out []string
	for _, t := range []string{"service", "vm"} {
		if g.rules.Find(t) != nil {
			out = append(out, "use:"+t)
		}
	}
	return out
}

// allowed says in words which values a type allows.
func (a *attrDef) allowed() string {
	switch a.typ {
	case nonEmpty:
		return "any non-empty text"
	case integer:
		return "a number"
	case natural:
		return "0 or a positive integer"
	case positive:
		return "a positive integer"
	case oneOf:
		return strings.Join(a.values, ", ")
	case shortText:
		return "1 to " + strconv.Itoa(a.max) + " characters"
	case ranged:
		return "1 to " + strconv.Itoa(a.max)
	case idName:
		return "a unique name that begins with a letter"
	case idRef:
		return "the name of a fencedevice"
	case scheduler:
		return "rr, fifo, other"
	}
	return "any text"
}

// accepts reports whether a value has the type. References between elements
// are checked elsewhere.
func (a *attrDef) accepts(v string) bool {
	switch a.typ {
	case nonEmpty:
		return v != ""
	case integer, natural, positive, ranged:
		// XML Schema allows white space around a number, and a sign.
		n, err := strconv.Atoi(strings.Trim(v, " \t\r\n"))
		low, high := a.bounds()
		inRange := low <= n && n <= high
		return err == nil && inRange
	case oneOf:
		return slices.Contains(a.values, v)
	case shortText:
		n := utf8.RuneCountInString(v)
		return n >= 1 && n <= a.max
	case idName, idRef:
		return isNCName(v)
	case scheduler:
		return v != "" && strings.ContainsRune("rRfFoO", rune(v[0]))
	}
	return true
}

// bounds returns the range of a numeric type. The old daemons' int has 32 bits.
func (a *attrDef) bounds() (low, high int) {
	switch a.typ {
	case natural:
		return 0, math.MaxInt32
	case positive:
		return 1, math.MaxInt32
	case ranged:
		return 1, a.max
	}
	return math.MinInt32, math.MaxInt32
}

// isNCName reports whether v is a name without a colon, as XML IDs are.
func isNCName(v string) bool {
	for i, r := range v {
		mayBegin := r == '_' || unicode.IsLetter(r)
		mayFollow := strings.ContainsRune("-.", r) || unicode.IsDigit(r)
		follows := i > 0 && mayFollow
		if !mayBegin && !follows {
			return false
		}
	}
	return v != ""
}
