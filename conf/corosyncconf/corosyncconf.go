// Package corosyncconf translates the parts of a cluster.conf that cman gave to
// its corosync into a corosync.conf(5) for corosync 3. The rest of cluster.conf
// (fencing, resources, the quorum disk's own values) stays where it is and is
// read by haobox's daemons.
//
// What differs from cman, because corosync 3 has nothing else: all transports
// become knet, multicast is gone. Each difference that a file asks for is a Note
// with its place. cman is the cluster manager of RHEL 6, and knet is the network layer of corosync 3. A link is one
// network path between the nodes: link 0 uses their names, and each <altname> adds another.
package corosyncconf

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

const (
	// Path is corosync's configuration.
	Path = "/etc/corosync/corosync.conf"
	// GeneratedPath has what haobox has last written to Path, so that an edit shows.
	GeneratedPath = "/var/lib/haobox/corosync.conf.generated"
	// KeyPath is corosync's default key (corosync.conf(5), "keyfile").
	KeyPath = secrets.KeyPath
	// KeepPath is a file that says that the administrator maintains corosync.conf. haobox then never writes that.
	KeepPath = "/etc/cluster/keep-corosync-conf"
	// Marker is the first line of a file made by this package.
	Marker = "# Made from cluster.conf by cman_tool join. Changes in this file are lost."

	// Key sizes that knet takes, in bytes (corosync-keygen(8)).
	minKey = 128
	maxKey = 4096
	// MaxLinks is how many links knet has (corosync.conf(5), "linknumber").
	MaxLinks = 8
	// defaultPort is that of cman(5) and corosync.conf(5).
	defaultPort = 5405
	// cmanFailRecvConst is the default of fail_recv_const in cman(5).
	cmanFailRecvConst = 2500
	// lastStandIn is the highest of the unused IDs under which the nodes in Options.Detached are listed. knet's IDs
	// have 16 bits.
	lastStandIn = 65000
)

// Ours reports whether a corosync.conf was made by Translate.
func Ours(conf []byte) bool { return bytes.HasPrefix(conf, []byte(Marker)) }

// Options holds the settings that do not come from cluster.conf.
type Options struct {
	// KeyFile names the key to use; "" means the one of the file or KeyPath.
	KeyFile string
	// HaveKey says that the key exists.
	HaveKey bool
	// Crypto is what the cluster uses already; the zero value means a new one.
	Crypto Crypto
	// MustEncrypt says that corosync refuses plain text.
	MustEncrypt bool
	// Expected, Port and TwoNode are the overrides of "cman_tool join". Their zero values change nothing.
	Expected int
	Port     int
	TwoNode  bool
	// Addresses maps host names that cannot be looked up now to the addresses to write instead.
	Addresses map[string]string
	// Votes overrides the votes of the node named Local, unless it is 0.
	Local string
	Votes int
	// Detached are the IDs of nodes whose addresses are about to change. A running corosync accepts another address
	// for an ID only after a reload without that ID. So these nodes are listed under unused IDs, because leaving them
	// out would lower the quorum.
	Detached []int
}

// Note is a remark for the administrator.
type Note struct {
	Pos  xmldoc.Pos
	Text string
	// Fatal is true if corosync would not start, or would not do what is asked.
	Fatal bool
}

func (n Note) String() string {
	kind := "warning"
	if n.Fatal {
		kind = "error"
	}
	return fmt.Sprintf("%v: %s: %s", n.Pos, kind, n.Text)
}

// translator is one call of Translate.
type translator struct {
	c     *config.Config
	o     Options
	b     strings.Builder
	notes []Note
	depth int
}

// Translate returns a corosync.conf and what is to be said about it. With a
// fatal note the text is not to be used.
func Translate(c *config.Config, o Options) ([]byte, []Note) {
	t := &translator{c: c, o: o}
	t.b.WriteString(Marker + "\n")
	t.totem()
	t.nodelist()
	t.quorum()
	t.logging()
	for _, e := range c.Doc.Root.ChildrenNamed("uidgid") {
		t.section("uidgid", func() {
			for _, k := range []string{"uid", "gid"} {
				if v := e.Get(k); v != "" {
					t.key(k, v)
				}
			}
		})
	}
	return []byte(t.b.String()), t.notes
}

func (t *translator) section(name string, body func()) {
	t.line(name + " {")
	t.depth++
	body()
	t.depth--
	t.line("}")
}

func (t *translator) line(text string) {
	t.b.WriteString(strings.Repeat("    ", t.depth) + text + "\n")
}

// key writes one setting. It refuses a value with a line break or a brace, which could inject other settings.
func (t *translator) key(name string, value any) {
	v := fmt.Sprint(value)
	if strings.ContainsAny(v, "\n\r{}") {
		t.fatal(t.c.Doc.Root.Pos(), "%s %q has characters that are not allowed in corosync.conf", name, v)
		return
	}
	t.line(name + ": " + v)
}

func (t *translator) note(pos xmldoc.Pos, format string, args ...any) {
	t.add(pos, false, fmt.Sprintf(format, args...))
}

func (t *translator) fatal(pos xmldoc.Pos, format string, args ...any) {
	t.add(pos, true, fmt.Sprintf(format, args...))
}

// add records a note. One about something that is not in the file gets the position of the root element.
func (t *translator) add(pos xmldoc.Pos, fatal bool, text string) {
	if pos == (xmldoc.Pos{}) {
		pos = t.c.Doc.Root.Pos()
	}
	t.notes = append(t.notes, Note{Pos: pos, Text: text, Fatal: fatal})
}

// passedThrough are the values of totem that corosync still has under the same name
// (corosync.conf(5)); cman's own defaults are those of cman(5).
var passedThrough = []string{"token_retransmits_before_loss_const", "hold", "merge", "downcheck", "send_join",
	"seqno_unchanged_const",
	"window_size", "max_messages", "miss_count_const", "netmtu"}

// noteObsolete adds a note for each setting of <cman> and <totem> that corosync 3 does not have.
func (t *translator) noteObsolete(cman, totem *xmldoc.Element) {
	tr := t.c.Cman.Transport
	isDefault := tr == "" || tr == "udp"
	switch {
	case tr == "rdma":
		t.fatal(cman.AttrPos("transport"), "transport rdma does not exist in corosync 3; remove it")
	case !isDefault || cman.Get("transport") != "":
		t.note(cman.AttrPos("transport"), "transport %s becomes knet", tr)
	}
	for _, e := range []*xmldoc.Element{cman.Child("multicast"), cman.Child("altmulticast")} {
		if e != nil {
			t.note(e.Pos(), "%s is not used: knet sends to each node", strings.TrimPrefix(e.Path(), "/cluster/cman/"))
		}
	}
	for _, a := range []string{"disable_openais", "upgrading", "debug_mask", "disallowed", "broadcast"} {
		if cman.Get(a) != "" {
			t.note(cman.AttrPos(a), "%s has no effect in corosync 3", a)
		}
	}
	for _, e := range totem.ChildrenNamed("interface") {
		t.note(e.Pos(), "interface is not used: addresses come from the node names, as with cman")
	}
}

func (t *translator) totem() {
	totem, name := t.c.Doc.Root.Child("totem"), t.c.Name
	t.noteObsolete(t.c.Doc.Root.Child("cman"), totem)
	t.section("totem", func() {
		t.key("version", 2)
		t.key("cluster_name", name)
		t.key("config_version", t.c.Version)
		t.key("transport", "knet")
		t.key("token", t.c.Totem.Token.Milliseconds())
		// corosync would otherwise lengthen the token timeout with the number of nodes.
		t.key("token_coefficient", 0)
		t.key("consensus", t.c.Totem.Consensus.Milliseconds())
		t.key("join", t.c.Totem.Join.Milliseconds())
		if v := totem.Get("fail_recv_const"); v != "" {
			t.number(totem, "fail_recv_const")
		} else {
			t.key("fail_recv_const", cmanFailRecvConst)
		}
		for _, a := range passedThrough {
			if totem.Get(a) != "" {
				t.number(totem, a)
			}
		}
		if len(t.c.Nodes) > 2 {
			t.key("knet_pmtud_interval", pmtudSeconds)
		}
		t.checkLinks()
		if t.links() > 1 {
			mode := "passive"
			m := t.c.Totem.RRPMode
			if m == "active" {
				mode = m
			} else if !slices.Contains([]string{"", "none", "passive"}, m) {
				t.note(totem.AttrPos("rrp_mode"), "rrp_mode %s becomes passive", m)
			}
			t.key("link_mode", mode)
		}
		t.crypto(totem, name)
		for link := range t.links() {
			t.link(link)
		}
	})
}

// link writes the settings of a link.
func (t *translator) link(link int) {
	port := cmp.Or(t.o.Port, t.c.Cman.Port)
	if link > 0 {
		port = t.altPort(link)
	}
	// corosync accepts knet_ping_interval only together with a timeout, so a single link gets corosync's own default.
	timeout := t.c.Totem.Token / 2
	if t.links() > 1 {
		timeout = LinkTimeout(t.c)
	}
	t.section("interface", func() {
		t.key("linknumber", link)
		if port != 0 && port != defaultPort {
			t.key("mcastport", port)
		}
		t.key("knet_ping_interval", linkPingInterval(t.c, timeout).Milliseconds())
		t.key("knet_ping_timeout", timeout.Milliseconds())
		t.key("knet_pong_count", pongCount)
	})
}

// LinkTimeout returns the time after which knet gives a silent link up and uses another: a fifth of the token, but not
// less than corosync has for a token of one second. A link that has just come up gets more time from knet itself.
//
// corosync's default is half the token. A token that has to be sent again a few times is then lost together with the
// link: with corosync 3.1.7 and a token of 5 s, a cut link was given up after 2.5 to 3.5 s.
func LinkTimeout(c *config.Config) time.Duration {
	const least = 500 * time.Millisecond
	token := c.Totem.Token
	return max(token/5, min(token/2, least))
}

// number passes an unsigned number on.
func (t *translator) number(e *xmldoc.Element, attr string) {
	v := e.Get(attr)
	if n, err := strconv.ParseUint(v, 10, 32); err == nil {
		t.key(attr, n)
		return
	}
	t.note(e.AttrPos(attr), "%s %q is not a number and is ignored", attr, v)
}

// altnames returns the further names of a node.
func altnames(n config.Node) []*xmldoc.Element { return n.Elem.ChildrenNamed("altname") }

// links returns the number of links. It looks at the first node, and checkLinks makes sure that all have as many.
func (t *translator) links() int {
	if len(t.c.Nodes) == 0 {
		return 1
	}
	return min(1+len(altnames(t.c.Nodes[0])), MaxLinks)
}

func (t *translator) checkLinks() {
	if len(t.c.Nodes) == 0 {
		return
	}
	first := t.c.Nodes[0]
	links := 1 + len(altnames(first))
	for _, n := range t.c.Nodes[1:] {
		if k := 1 + len(altnames(n)); k != links {
			t.fatal(n.Elem.Pos(), "every node needs the same number of altname elements: %s has %d, %s has %d",
				first.Name, links-1, n.Name, k-1)
			break
		}
	}
	if links > MaxLinks {
		t.note(first.Elem.Pos(), "at most %d links are used", MaxLinks)
	}
}

// altPort returns the first port other than defaultPort that any node names for a link, or 0. link is at least 1.
func (t *translator) altPort(link int) int {
	for _, n := range t.c.Nodes {
		if all := altnames(n); len(all) >= link {
			if p, err := strconv.Atoi(all[link-1].Get("port")); err == nil && p != defaultPort {
				return p
			}
		}
	}
	return 0
}

// Ports returns the UDP port of each link: without one in the file, that of
// corosync.conf(5), "mcastport".
func Ports(c *config.Config) []int {
	t := &translator{c: c}
	out := []int{c.Cman.Port}
	for link := 1; link < t.links(); link++ {
		out = append(out, cmp.Or(t.altPort(link), defaultPort+link))
	}
	return out
}

func (t *translator) nodelist() {
	links := t.links()
	seen, standIn := map[int]bool{}, lastStandIn
	t.section("nodelist", func() {
		for _, n := range t.c.Nodes {
			id, votes := n.ID, n.Votes
			if n.Name == t.o.Local {
				votes = cmp.Or(t.o.Votes, votes)
			}
			switch {
			case id <= 0:
				t.fatal(n.Elem.Pos(), "node %s has no nodeid in cluster.conf", n.Name)
				continue
			case seen[id]:
				t.fatal(n.Elem.AttrPos("nodeid"), "nodeid %d is used twice", id)
			case t.c.Quorumd != nil && id > config.MaxDiskNode:
				t.fatal(n.Elem.AttrPos("nodeid"), "nodeid %d: with a quorum disk, IDs must be 1 to %d",
					id, config.MaxDiskNode)
			}
			seen[id] = true
			if slices.Contains(t.o.Detached, id) { // The node is listed under the highest ID that is still unused.
				for t.c.NodeByID(standIn) != nil {
					standIn--
				}
				id = standIn
				standIn--
			}
			t.section("node", func() {
				t.key("ring0_addr", t.address(n.Host()))
				for i, alt := range altnames(n) {
					if i+1 < links {
						t.key(fmt.Sprintf("ring%d_addr", i+1), t.address(alt.Get("name")))
					}
				}
				t.key("name", n.Name)
				t.key("nodeid", id)
				if votes != 1 {
					t.key("quorum_votes", votes)
				}
			})
		}
	})
}

func (t *translator) address(name string) string { return cmp.Or(t.o.Addresses[name], name) }

func (t *translator) quorum() {
	cman := t.c.Doc.Root.Child("cman")
	two := t.c.Cman.TwoNode || t.o.TwoNode
	expected := cmp.Or(t.o.Expected, t.c.Cman.ExpectedVotes)
	// Without expected_votes, corosync would expect only the votes of the nodes, and not those of the quorum device.
	if t.c.Qdevice != nil {
		expected = cmp.Or(expected, t.c.ExpectedVotes())
	}
	t.section("quorum", func() {
		t.key("provider", "corosync_votequorum")
		switch {
		case two && t.c.Quorumd != nil:
			t.fatal(cman.AttrPos("two_node"), "two_node and a quorum disk cannot be combined: remove two_node")
		case two && t.c.Qdevice != nil:
			t.fatal(cman.AttrPos("two_node"), "two_node and a quorum device cannot be combined: remove two_node")
		// With a quorum device each node has one vote, so an override of the local node's votes adds Votes-1 to the
		// total.
		case t.c.Qdevice != nil && config.TwoQuorums(expected, t.c.NodeVotes()+t.c.DeviceVotes()+max(t.o.Votes-1, 0)):
			t.fatal(t.c.Qdevice.Elem.Pos(), "with %d expected votes and a quorum device, "+
				"both sides of a split could have quorum", expected)
		case two && len(t.c.Nodes) != 2:
			t.fatal(cman.AttrPos("two_node"), "two_node is set but there are not 2 nodes in cluster.conf")
		case two && slices.ContainsFunc(t.c.Nodes, func(n config.Node) bool { return n.Votes != 1 }):
			t.fatal(cman.AttrPos("two_node"), "two_node set but votes not set to 1")
		case two:
			// With it comes wait_for_all: neither node is quorate before both have seen each other. So a node that
			// boots alone does not fence the other one, as it did under cman.
			t.key("two_node", 1)
		case expected > 0:
			t.key("expected_votes", expected)
		}
		if q := t.c.Quorumd; q != nil {
			t.quorumDisk(q, cman)
		}
		if q := t.c.Qdevice; q != nil { // The validator refuses it beside a disk.
			t.qdevice(q)
		}
	})
}

// quorumDisk writes the quorum device through which qdiskd casts the votes of the disk.
func (t *translator) quorumDisk(q *config.Quorumd, cman *xmldoc.Element) {
	votes := t.c.DeviceVotes()
	if votes <= 0 {
		t.note(q.Elem.Pos(), "the quorum disk has no votes")
	}
	cycle := q.Interval * time.Duration(q.TKO) // After TKO missed heartbeats, qdiskd declares a node dead.
	if t.c.Cman.QuorumDevPoll <= cycle {
		t.note(cman.Pos(), "quorum_dev_poll %v must be longer than interval x tko of quorumd, %v",
			phrase.Duration(t.c.Cman.QuorumDevPoll), phrase.Duration(cycle))
	}
	t.section("device", func() {
		t.key("model", "haobox-qdiskd")
		t.key("votes", votes)
		t.key("timeout", t.c.Cman.QuorumDevPoll.Milliseconds())
		t.key("sync_timeout", q.SyncTimeout().Milliseconds())
	})
}

// qdevice writes the quorum device on the network, which corosync-qnetd serves.
func (t *translator) qdevice(q *config.Qdevice) {
	t.section("device", func() {
		t.key("model", "net")
		t.key("votes", q.Votes)
		t.section("net", func() {
			t.key("host", q.Host)
			t.key("port", q.Port)
			t.key("algorithm", q.Algorithm)
			t.key("tls", q.TLS)
			t.key("tie_breaker", q.TieBreaker)
		})
	})
}

func (t *translator) logging() {
	l := t.c.Logging("corosync")
	yesNo := map[bool]string{true: "yes", false: "no"}
	onOff := map[bool]string{true: "on", false: "off"}
	t.section("logging", func() {
		t.key("to_stderr", "no")
		t.key("to_syslog", yesNo[l.ToSyslog])
		t.key("to_logfile", yesNo[l.ToLogfile])
		if l.ToLogfile {
			t.key("logfile", l.Logfile)
			t.key("logfile_priority", l.LogfilePriority)
		}
		t.key("syslog_facility", l.Facility)
		t.key("syslog_priority", l.SyslogPriority)
		t.key("debug", onOff[l.Debug])
		t.key("timestamp", "on")
		for _, e := range t.c.Doc.Root.Child("logging").ChildrenNamed("logging_daemon") {
			if e.Get("name") != "corosync" || e.Get("subsys") == "" {
				continue
			}
			t.section("logger_subsys", func() {
				for _, a := range []string{"subsys", "debug", "to_syslog", "to_logfile", "logfile", "syslog_facility",
					"syslog_priority", "logfile_priority"} {
					v := e.Get(a)
					if level, ok := platform.ParseLevel(v); ok && strings.HasSuffix(a, "_priority") {
						v = platform.LevelName(level) // corosync knows "err" and not "error"
					}
					if v != "" {
						t.key(a, v)
					}
				}
			})
		}
	})
}
