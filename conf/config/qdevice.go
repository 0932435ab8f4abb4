package config

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// The algorithms of corosync-qdevice(8).
const (
	// QdeviceFFSplit gives one vote to one half of a cluster.
	QdeviceFFSplit = "ffsplit"
	// QdeviceLMS lets the last node that reaches corosync-qnetd keep quorum.
	QdeviceLMS = "lms"
)

// The values of the attribute tls. With "on", the nodes use TLS if corosync-qnetd offers it.
const (
	QdeviceTLSOff      = "off"
	QdeviceTLSRequired = "required"
)

// defaultQnetdPort is that of corosync-qnetd(8).
const defaultQnetdPort = 5403

// Qdevice is the element qdevice: votes from a corosync-qnetd on another machine. The names and the defaults are those
// of quorum.device.net in corosync-qdevice(8).
type Qdevice struct {
	Host                       string
	Port                       int
	Algorithm, TLS, TieBreaker string
	// Certificate names the secrets with the cluster's certificate; see CertificateSecrets. If it is "", the
	// administrator maintains the NSS database of each node.
	Certificate string
	// Site says where corosync-qnetd runs: in the Site of that name, or else at a third place. It is "" if unknown.
	Site string
	// Votes are as configured, or else QdeviceVotes.
	Votes int
	Elem  *xmldoc.Element
}

// CertificateSecrets returns the names of the secrets that make up a Qdevice.Certificate: the certificate of
// corosync-qnetd's CA, that of the cluster, and its private key. One secret would be too short for all three.
func CertificateSecrets(name string) []string {
	return []string{name + "-ca", name + "-cert", name + "-key"}
}

// SameQdevice reports whether corosync-qdevice can go on running when a becomes b. Both may be nil. The votes do not
// count, because corosync takes them at a reload. Nor does Site, which is not a setting of corosync-qdevice.
func SameQdevice(a, b *Qdevice) bool {
	if a == nil || b == nil {
		return a == b
	}
	x := *a
	x.Elem, x.Votes, x.Site = b.Elem, b.Votes, b.Site
	return x == *b
}

// QdeviceVotes returns the votes that an algorithm is made for, in a cluster of so many nodes.
func QdeviceVotes(algorithm string, nodes int) int {
	if algorithm == QdeviceLMS {
		return max(nodes-1, 1)
	}
	return 1
}

// TwoQuorums reports whether two parts of a cluster can both have quorum. Quorum is a majority of the expected votes,
// and total is the number of votes that really exist.
func TwoQuorums(expected, total int) bool { return 2*(expected/2+1) <= total }

func qdeviceDef() *elemDef {
	return &elemDef{attrs: slices.Concat([]attrDef{
		{name: "host", typ: nonEmpty, required: true}, {name: "port", typ: ranged, max: 65535},
		choice("algorithm", QdeviceFFSplit, QdeviceLMS), choice("tls", "on", QdeviceTLSOff, QdeviceTLSRequired),
		{name: "votes", typ: ranged, max: maxVotes},
	}, text("tie_breaker", "certificate", "site"))}
}

func decodeQdevice(c *Config, root *xmldoc.Element) {
	e := root.Child("qdevice")
	if e == nil {
		return
	}
	r := reader{e}
	q := &Qdevice{
		Host: r.Get("host"), Port: r.num("port", defaultQnetdPort), Algorithm: r.str("algorithm", QdeviceFFSplit),
		TLS: r.str("tls", "on"), TieBreaker: r.str("tie_breaker", "lowest"),
		Certificate: r.Get("certificate"), Site: r.Get("site"), Elem: e,
	}
	q.Votes = max(r.num("votes", QdeviceVotes(q.Algorithm, len(c.Nodes))), 0)
	c.Qdevice = q
}

// qdevice refuses the settings with which corosync-qdevice would exit, or both sides of a split would have quorum.
func (v *validator) qdevice(c *Config) {
	q := c.Qdevice
	if q == nil {
		return
	}
	cman, total := c.Doc.Root.Child("cman"), c.NodeVotes()+q.Votes
	switch {
	case c.Quorumd != nil:
		v.err(q.Elem, "", "corosync supports only one quorum device: remove <qdevice> or <quorumd>")
	case c.Cman.TwoNode:
		v.err(cman, "two_node", "with two_node, both nodes have quorum regardless of the quorum device: remove it")
	case len(c.Nodes) < 2:
		v.err(q.Elem, "", "a quorum device needs at least two nodes: remove it, or add a node first")
	case TwoQuorums(c.ExpectedVotes(), total):
		v.err(cman, "expected_votes", "with %d expected votes, both sides of a split could have quorum: "+
			"set expected_votes to %d", c.ExpectedVotes(), total)
	case c.ExpectedVotes()-q.Votes < 2: // corosync would not start.
		v.err(q.Elem, "votes", "corosync needs at least 2 expected votes in addition to the %d of the quorum device",
			q.Votes)
	case q.Algorithm == QdeviceFFSplit && len(c.Nodes)%2 == 1:
		v.warn(q.Elem, "", "with %d nodes, ffsplit tolerates no additional failure, "+
			"and one fewer while corosync-qnetd is down: remove the quorum device, or add a node", len(c.Nodes))
	}
	v.qnetdHost(c)
	// The name that ends in "-cert" is the longest of the three. If it is valid, so are the others.
	if q.Certificate != "" && secrets.CheckName(CertificateSecrets(q.Certificate)[1]) != nil {
		v.err(q.Elem, "certificate", `this is not the name of a certificate: "haobox quorum device add" creates one`)
	}
	if q.Algorithm == QdeviceFFSplit && q.Votes != 1 {
		v.err(q.Elem, "votes", "the quorum device has %d votes, but ffsplit works only with 1", q.Votes)
	}
	for _, n := range c.Nodes {
		if n.Votes != 1 {
			v.err(n.Elem, "votes", "the quorum device counts nodes, so each needs 1 vote, not %d", n.Votes)
		}
	}
	tieBreakerNode := c.NodeByID(reader{q.Elem}.num("tie_breaker", 0))
	isKeyword := q.TieBreaker == "lowest" || q.TieBreaker == "highest"
	if !isKeyword && tieBreakerNode == nil {
		v.err(q.Elem, "tie_breaker", `tie_breaker must be "lowest", "highest" or the nodeid of a node`)
	}
}

// qnetdHost refuses a corosync-qnetd inside the cluster. Each side of a split could have its own, or it would fail
// together with a node.
func (v *validator) qnetdHost(c *Config) {
	const remedy = "run corosync-qnetd on a machine outside the cluster"
	q := c.Qdevice
	same := func(name string) bool { return strings.EqualFold(name, q.Host) }
	address, _ := netip.ParseAddr(q.Host) // A name has the zero address.
	isLocal := same("localhost") || address.IsLoopback() || address.IsUnspecified()
	if isLocal {
		v.err(q.Elem, "host", "each node would ask itself, so both sides of a split would have quorum: "+remedy)
	}
	for _, n := range c.Nodes {
		if same(n.Name) || slices.ContainsFunc(n.Names(), same) {
			v.err(q.Elem, "host", "the third vote would fail together with node %s: %s", n.Name, remedy)
		}
	}
	for _, rm := range c.Doc.Root.ChildrenNamed("rm") {
		rm.Walk(func(e *xmldoc.Element) {
			ip, _, _ := strings.Cut(e.Get("address"), "/")
			if e.Name == "ip" && same(ip) {
				v.err(q.Elem, "host", "this is the address of a service, so both sides of a split could have quorum: "+
					remedy)
			}
		})
	}
}
