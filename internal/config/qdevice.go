package config

import (
	"slices"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// The algorithms of corosync-qdevice(8).
const (
	// QdeviceFFSplit gives one vote to one half of a cluster.
	QdeviceFFSplit = "ffsplit"
	// QdeviceLMS lets the last node that reaches corosync-qnetd keep quorum.
	QdeviceLMS = "lms"
)

// defaultQnetdPort is that of corosync-qnetd(8).
const defaultQnetdPort = 5403

// Qdevice is the element qdevice: votes from a corosync-qnetd on another machine. The names and the defaults are those
// of quorum.device.net in corosync-qdevice(8).
type Qdevice struct {
	Host                       string
	Port                       int
	Algorithm, TLS, TieBreaker string
	// Votes are as configured, or else QdeviceVotes.
	Votes int
	Elem  *xmldoc.Element
}

// QdeviceVotes returns the votes that an algorithm is made for, in a cluster of so many nodes.
func QdeviceVotes(algorithm string, nodes int) int {
	if algorithm == QdeviceLMS {
		return max(nodes-1, 1)
	}
	return 1
}

// TwoQuorums reports whether two parts of a cluster can both have quorum, if it has total votes and expects so many.
func TwoQuorums(expected, total int) bool { return 2*(expected/2+1) <= total }

func qdeviceDef() *elemDef {
	return &elemDef{attrs: slices.Concat([]attrDef{
		{name: "host", typ: nonEmpty, required: true}, {name: "port", typ: ranged, max: 65535},
		choice("algorithm", QdeviceFFSplit, QdeviceLMS), choice("tls", "on", "off", "required"),
		{name: "votes", typ: ranged, max: maxVotes},
	}, text("tie_breaker"))}
}

func decodeQdevice(c *Config, root *xmldoc.Element) {
	e := root.Child("qdevice")
	if e == nil {
		return
	}
	r := reader{e}
	q := &Qdevice{
		Host: r.Get("host"), Port: r.num("port", defaultQnetdPort), Algorithm: r.str("algorithm", QdeviceFFSplit),
		TLS: r.str("tls", "on"), TieBreaker: r.str("tie_breaker", "lowest"), Elem: e,
	}
	q.Votes = max(r.num("votes", QdeviceVotes(q.Algorithm, len(c.Nodes))), 0)
	c.Qdevice = q
}

// qdevice refuses the settings with which corosync-qdevice ends, or both sides of a split have quorum.
func (v *validator) qdevice(c *Config) {
	q := c.Qdevice
	if q == nil {
		return
	}
	cman, total := c.Doc.Root.Child("cman"), c.NodeVotes()+q.Votes
	switch {
	case c.Quorumd != nil:
		v.err(q.Elem, "", "corosync takes only one quorum device: remove <qdevice> or <quorumd>")
	case c.Cman.TwoNode:
		v.err(cman, "two_node", "with two_node, both nodes have quorum whatever the quorum device says: remove it")
	case TwoQuorums(c.ExpectedVotes(), total):
		v.err(cman, "expected_votes", "with %d expected votes, both sides of a split could have quorum: "+
			"set expected_votes to %d", c.ExpectedVotes(), total)
	}
	if q.Algorithm == QdeviceFFSplit && q.Votes != 1 {
		v.err(q.Elem, "votes", "the quorum device has %d votes, but ffsplit works only with 1", q.Votes)
	}
	for _, n := range c.Nodes {
		if n.Votes != 1 {
			v.err(n.Elem, "votes", "the quorum device counts nodes, so each needs 1 vote and not %d", n.Votes)
		}
	}
	named := c.NodeByID(reader{q.Elem}.num("tie_breaker", 0))
	if q.TieBreaker != "lowest" && q.TieBreaker != "highest" && named == nil {
		v.err(q.Elem, "tie_breaker", `tie_breaker must be "lowest", "highest" or the nodeid of a node`)
	}
}
