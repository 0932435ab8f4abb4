package config

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// ineffectiveAttrs are the attributes that old files may have, and that do nothing. Those that
// package corosyncconf remarks on at a join are not repeated. TestGrammar_EffectOrWarning
// keeps the list complete. elements and attrs are lists of names, separated by blanks.
var ineffectiveAttrs = []struct{ elements, attrs, why string }{
	{"cman", "shutdown_timeout ccsd_poll nodename", "only cman used it"},
	{"totem",
		"version nodeid threads token_retransmit heartbeat_failures_allowed max_network_delay vsftype " +
			"clear_node_high_bit " +
			"rrp_problem_count_threshold rrp_problem_count_timeout rrp_problem_count_mcast_threshold " +
			"rrp_token_expired_timeout " +
			"rrp_autorecovery_check_timeout", "it is not passed to corosync 3"},
	{"altname", "mcast ttl", "corosync 3 does not use multicast"},
	{"quorumd", "use_uptime", "qdiskd never measures time by the wall clock"},
	{"fence_daemon", "skip_undefined", "fenced accepts it only on its command line"},
	{"fence_xvmd", "debug port use_uuid multicast_address auth hash uri key_file multicast_interface",
		"fence_virtd has its own file"},
	{"group", "groupd_compat", "there is no groupd"},
	{"clvmd", "interface", "lvmlockd has replaced clvmd"},
	{"clusternode", "weight", "give the weight to a master of a lockspace"},
	{"dlm", "timewarn enable_quorum enable_deadlk", "it is not passed to dlm_controld"},
	{"gfs_controld", "enable_withdraw", "there is no gfs_controld"},
	{"rm", "transition_throttling", "events are handled at once"},
	{"rm", "reboot_on_pid_exhaustion", "an agent that cannot be started is tried again"},
	{"event", "node_clean node_local", "the event fires regardless of its value"},
	{"fs clusterfs netfs", "use_findmnt", "the built-in agent reads the kernel's mount table"},
	{"nfsclient", "svcname", "the built-in agent does not read it"},
}

// ineffective warns of the attributes of an element that do nothing.
func (v *validator) ineffective(e *xmldoc.Element) {
	for _, x := range ineffectiveAttrs {
		// The first test only saves the cost of the second.
		if !strings.Contains(x.elements, e.Name) || !slices.Contains(strings.Fields(x.elements), e.Name) {
			continue
		}
		for name := range strings.FieldsSeq(x.attrs) {
			if e.Has(name) {
				v.warn(e, name, "%s has no effect: %s; remove it", name, x.why)
			}
		}
	}
}

// GrammarAttr is an attribute that cluster.conf may have.
type GrammarAttr struct {
	Element, Name string
	// Values are the allowed values, or nil if the attribute is not an enumeration.
	Values []string
	// Rule is nil unless the element is a resource.
	Rule *resource.Rule
}

// GrammarAttrs returns all attributes, so that a test can check that each has an effect or is in ineffectiveAttrs.
// Those of resource-defaults are among those of the resources.
func GrammarAttrs(rules resource.Rules) (all []GrammarAttr) {
	g := newGrammar(rules)
	for _, key := range g.order {
		d := g.defs[key]
		// An element may have several definitions, under keys other than its name. Of those, only the one for a
		// resource inside a service is listed.
		if key != d.name && !d.use {
			continue
		}
		for _, a := range d.attrs {
			all = append(all, GrammarAttr{Element: d.name, Name: a.name, Values: a.values, Rule: d.rule})
		}
	}
	return all
}
