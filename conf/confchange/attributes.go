// This file classifies the changes for which it is enough to know when an attribute is read. One table says that for
// every attribute of cluster.conf. A change is live if the daemons follow it at once or ignore it, and refused if a
// running daemon would keep the old value.

package confchange

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// effect says when an attribute takes effect.
type effect uint8

const (
	atOnce    effect = iota // the daemons follow a reload
	never                   // nothing of a running cluster reads it
	atStart                 // corosync or fenced reads it once
	atDLM                   // dlm_controld reads it once, and all nodes must agree
	byMeaning               // not classified here: other comparisons know its meaning and its default
)

// all stands for every attribute of an element, and for everything inside it.
const all = "*"

// rule gives the effect of some attributes of the element at a path below <cluster>. attrs has their names, separated
// by blanks.
type rule struct {
	path, attrs string
	effect      effect
}

// rules has every attribute that cluster.conf may have. TestGrammar checks that none is missing.
var rules = []rule{
	{"", "name", atStart},
	{"", "config_version", byMeaning},

	{"cman", "two_node expected_votes port keyfile", byMeaning},
	{"cman", "quorum_dev_poll", atOnce},
	{"cman",
		"transport broadcast cluster_id hash_cluster_id shutdown_timeout ccsd_poll nodename disallowed upgrading " +
			"disable_openais debug_mask", never},
	{"cman/multicast", all, never},
	{"cman/altmulticast", all, never},

	{"totem", "token join consensus fail_recv_const window_size max_messages seqno_unchanged_const miss_count_const " +
		"token_retransmits_before_loss_const hold send_join merge downcheck knet_ping_interval", atOnce},
	{"totem", "netmtu", atStart},
	{"totem", "rrp_mode secauth keyfile", byMeaning},
	{"totem",
		"version nodeid threads token_retransmit heartbeat_failures_allowed max_network_delay vsftype " +
			"clear_node_high_bit " +
			"rrp_problem_count_threshold rrp_problem_count_timeout rrp_problem_count_mcast_threshold " +
			"rrp_token_expired_timeout " +
			"rrp_autorecovery_check_timeout", never},
	{"totem/interface", all, never},

	{"quorumd", "status_file scheduler priority stop_cman io_timeout paranoid allow_kill max_error_cycles", atOnce},
	{"quorumd",
		"votes label device interval tko tko_up upgrade_wait master_wait master_wins min_score cman_label reboot " +
			"watchdog watchdog_timeout", byMeaning},
	{"quorumd", "site", atOnce},
	{"quorumd", "use_uptime", never},
	{"quorumd/heuristic", "program score interval tko", byMeaning},
	{"qdevice", "host port algorithm tls tie_breaker votes certificate", byMeaning},
	{"qdevice", "site", atOnce},

	{"clusternodes/clusternode", "name nodeid votes address", byMeaning},
	{"clusternodes/clusternode", "weight", never},
	{"clusternodes/clusternode", "capacity", atOnce},
	{"clusternodes/clusternode/attribute", all, atOnce},
	{"clusternodes/clusternode/altname", "name port", byMeaning},
	{"clusternodes/clusternode/altname", "mcast ttl", never},
	{"clusternodes/clusternode/fence", all, atOnce},
	{"clusternodes/clusternode/unfence", all, atOnce},

	{"fencedevices", all, atOnce},
	{"fence_daemon", "post_join_delay post_fail_delay override_time clean_start fence_events", atOnce},
	{"fence_daemon", "fence_proof fence_race fence_race_delay retry_max", atOnce},
	{"fence_daemon", "override_path", atStart},
	{"fence_daemon", "skip_undefined", never},

	{"dlm", all, atDLM},
	{"gfs_controld", all, atDLM},

	{"storage", "max_pause", atOnce},
	{"rm", all, atOnce},
	{"logging", all, atOnce},
	{"uidgid", all, atOnce},
	{"fence_xvmd", all, never},
	{"group", all, never},
	{"clvmd", all, never},
}

// values returns the value of an attribute in each element at the rule's path. For the attribute all, it returns the
// whole text of each element that is not empty.
func (r rule) values(doc *xmldoc.Document, attr string) (out []string) {
	found := []*xmldoc.Element{doc.Root}
	for _, name := range strings.FieldsFunc(r.path, func(c rune) bool { return c == '/' }) {
		var below []*xmldoc.Element
		for _, e := range found {
			below = append(below, e.ChildrenNamed(name)...)
		}
		found = below
	}
	for _, e := range found {
		switch {
		case attr == all && hasContent(e):
			out = append(out, string(config.Dump(&xmldoc.Document{Root: e})))
		case e.Has(attr):
			out = append(out, e.Get(attr))
		}
	}
	return out
}

func hasContent(e *xmldoc.Element) bool { return len(e.Attrs) > 0 || len(e.Elements()) > 0 }

// attributes compares the old and the next file by the rules, and records each difference as live or refused.
func (c *comparison) attributes() {
	for _, r := range rules {
		for attr := range strings.FieldsSeq(r.attrs) {
			if r.effect == byMeaning || slices.Equal(r.values(c.old.Doc, attr), r.values(c.next.Doc, attr)) {
				continue
			}
			what := c.describe(r, attr)
			switch {
			case r.effect == atStart:
				c.Refuse(what, stopAll) // The remedy is to restart the whole cluster.
			case r.effect == atDLM && c.live.DLM:
				c.Refuse(what+" while dlm_controld is running", "unmount GFS2 and stop dlm.service on all nodes first")
			case r.effect == never:
				c.add(Live, what+", which has no effect", "")
			default:
				c.add(Live, what, "")
			}
		}
	}
	// The rule for <rm> has recorded this change too, but it also needs a step by the administrator.
	if c.old.RM.Disabled && !c.next.RM.Disabled {
		c.add(Live, "rgmanager is no longer disabled", `run "systemctl start haobox-rgmanager" on each node`)
	}
}
