package doctor

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Time is a timeout, a delay or an interval of the cluster.
type Time struct {
	What string `json:"what"`
	// Seconds are -1 for a wait without an end.
	Seconds float64 `json:"seconds"`
	// From says where it comes from: a line of cluster.conf, a default, a sum.
	From string `json:"from"`
}

// Times are all times that follow from a cluster.conf, in the order in which they
// matter when a node fails.
func Times(c *config.Config) []Time {
	var out []Time
	add := func(what string, d time.Duration, source string) {
		out = append(out, Time{What: what, Seconds: d.Seconds(), From: source})
	}
	// from names the line of cluster.conf that sets an attribute. If none does, it returns otherwise.
	from := func(e *xmldoc.Element, attr, otherwise string) string {
		if e != nil && e.Get(attr) != "" {
			return fmt.Sprintf("line %d: %s of %s", e.AttrPos(attr).Line, attr, e.Name)
		}
		return otherwise
	}
	root := c.Doc.Root
	totem, cman, rm := root.Child("totem"), root.Child("cman"), root.Child("rm")
	fenceDaemon := root.Child("fence_daemon")

	t := c.Totem
	if len(corosyncconf.Ports(c)) > 1 {
		add("an unresponsive link fails over to another", corosyncconf.LinkTimeout(c), "a fifth of the token")
	}
	add("an unresponsive node loses the token", t.Token, from(totem, "token", "default"))
	consensus := "token + 2 s, with more than 2 nodes"
	if len(c.Nodes) <= 2 {
		consensus = "a fifth of the token, 200 ms to 2 s, with 2 nodes"
	}
	add("the others agree on the new membership", t.Consensus, from(totem, "consensus", consensus))
	if q := c.Quorumd; q != nil {
		e := q.Elem // Its attribute tko is the number of cycles that a node may miss.
		add("qdiskd writes to the quorum disk every", q.Interval, from(e, "interval", "default"))
		add("a node that does not write is evicted", q.Interval*time.Duration(q.TKO+1),
			"interval x (tko + 1), tko "+fmt.Sprint(q.TKO)+" by "+from(e, "tko", "the token"))
		add("the quorum disk has a new master", q.MasterRecovery(),
			"interval x (tko + master_wait + upgrade_wait); must be below the token")
		add("votes of a silent qdiskd are lost", c.Cman.QuorumDevPoll,
			from(cman, "quorum_dev_poll", "the token, at least 10 s"))
		if q.Watchdog != "" {
			add("a node without disk and quorum is reset", q.WatchdogTimeout,
				from(e, "watchdog_timeout", "token + consensus + 3 x interval, at least 15 s"))
		}
		for _, h := range q.Heuristics {
			add("heuristic fails: "+c.Redactor().Value("heuristic", "program", h.Program),
				h.Interval*time.Duration(h.TKO),
				fmt.Sprintf("line %d: its interval x tko", h.Elem.Pos().Line))
		}
	}
	d := c.FenceDaemon
	add("fenced waits before it fences a failed node", d.PostFailDelay,
		from(fenceDaemon, "post_fail_delay", "default"))
	add("fenced waits at startup for missing nodes", d.PostJoinDelay, from(fenceDaemon, "post_join_delay", "default"))
	for _, n := range c.Nodes {
		if n.FenceDelay > 0 {
			add("extra delay before "+n.Name+" is fenced", n.FenceDelay, from(n.Elem.Child("fence"), "delay", ""))
		}
	}
	const noNode = 0 // The times of a race are the same on all nodes.
	fencedConf := fencing.ConfigOf(c, noNode)
	if fencedConf.Race != fencing.RaceNone {
		add("the loser of a fence race waits", fencedConf.Turn(),
			from(fenceDaemon, "fence_race_delay", "token + 5 s for the agent, and the longest delay of a node"))
	}
	for _, device := range c.FenceDevices {
		limit := method.Limit(c, config.Device{Name: device.Name}, method.DefaultAgentLimit)
		add("a hung agent of fence device "+device.Name+" is killed", limit,
			from(device.Elem, "agent_limit", "default"))
	}
	add("a failed fencing waits for a confirmation", d.OverrideTime, from(fenceDaemon, "override_time", "default"))
	if c.RM.StatusPollSet {
		add("no service is checked more often than every", c.RM.StatusPollInterval,
			from(rm, "status_poll_interval", ""))
	}
	add("services of a failed node start elsewhere after", t.Token+t.Consensus+max(d.PostFailDelay, 0),
		"token + consensus + post_fail_delay, plus the time to fence and start")
	return out
}

// TimesText is the table for people.
func TimesText(all []Time) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, t := range all {
		value := "forever"
		if t.Seconds >= 0 {
			d := time.Duration(t.Seconds * float64(time.Second)).Round(time.Millisecond)
			value = strings.Replace(d.String(), "m0s", "m", 1) // "5m0s" becomes "5m".
		}
		fmt.Fprintf(w, "%s\t%s\t%s\n", value, t.What, t.From)
	}
	_ = w.Flush() // A strings.Builder never fails.
	return b.String()
}
