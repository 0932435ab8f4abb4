// This file converts the properties of the cluster, its nodes and corosync.conf.
//
// To account for an element of the CIB means to put it on a list of the import's report: m.same and m.kept for what
// works as before, m.differs for what changes, and m.refuse for what cannot be converted.
// m.effective returns those of some values that Pacemaker would use, and accounts for the overridden ones itself.

package convert

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// fixedOption is an option of Pacemaker that cluster.conf lacks, because haobox always behaves in the same way.
type fixedOption struct {
	// same are the values that ask for what haobox does, separated by blanks. "*" stands for all.
	same string
	// differs says what happens with any other value.
	differs string
}

// reportFixed notes in the result whether a value asks for what haobox does anyway.
func (m *importer) reportFixed(option fixedOption, v cib.Value) {
	value := strings.ToLower(v.Value)
	isBoolean := cib.Bool(value, true) == cib.Bool(value, false) // Only then does the default not matter.
	if isBoolean {
		value = strconv.FormatBool(cib.IsTrue(value))
	}
	if option.same == "*" || slices.Contains(strings.Fields(option.same), value) {
		m.kept(v.Elem)
	} else {
		m.differs(v.Elem, "%s", option.differs)
	}
}

// properties has the fixed options among Pacemaker's cluster properties, by their names before Pacemaker 3.0.2.
var properties = func() map[string]fixedOption {
	all := map[string]fixedOption{
		"no-quorum-policy":       {"stop", "a node without quorum stops its services; one of two nodes keeps quorum"},
		"maintenance-mode":       {"false", `cluster.conf cannot express it: use "haobox cluster maintenance on"`},
		"stop-all-resources":     {"false", `cluster.conf cannot express it: use "haobox service stop"`},
		"start-failure-is-fatal": {"true", "after a failed start, the next node is tried"},
		"startup-fencing":        {"true", "a node that is missing at startup is fenced"},
		"enable-startup-probes":  {"true", "a node always probes for resources before it joins"},
		"stop-orphan-resources":  {"true", "a service that is removed from the file is stopped"},
		"stop-orphan-actions":    {"true", "a check that is removed from the file ends"},
		"enable-acl":             {"false", `manage access with "haobox security trust"`},
		"shutdown-lock":          {"false", "the services of a node that shuts down always move"},
		"node-health-strategy":   {"none", "health attributes count only where require names them"},
		"placement-strategy": {
			"default utilization", "among the nodes with enough capacity, the one with the fewest services is chosen",
		},
	}
	// These are Pacemaker's own notes, or are read elsewhere in this package.
	for _, name := range strings.Fields(`dc-version cluster-infrastructure last-lrm-refresh expected-quorum-votes
		cluster-name symmetric-cluster stonith-enabled stonith-action stonith-timeout`) {
		all[name] = fixedOption{same: "*"}
	}
	for _, name := range strings.Fields(`batch-limit migration-limit node-action-limit load-threshold cluster-delay
		dc-deadtime election-timeout shutdown-escalation shutdown-lock-limit cluster-recheck-interval transition-delay
		crmd-transition-delay crmd-integration-timeout crmd-finalization-timeout join-integration-timeout
		join-finalization-timeout pe-input-series-max pe-warn-series-max pe-error-series-max cluster-ipc-limit
		concurrent-fencing stonith-max-attempts fence-reaction node-pending-timeout`) {
		all[name] = fixedOption{differs: "left out: it tunes Pacemaker's own daemons"}
	}
	return all
}()

// cluster returns the root element, with the nodes.
func (m *importer) cluster() *xmldoc.Element {
	id := corosyncconf.IdentityOf(m.opt.Corosync)
	root := xmldoc.NewElement("cluster")
	root.Set("name", cmp.Or(id.Cluster, m.Properties.Get("cluster-name"), "cluster"), "config_version", "1")
	if name := []rune(root.Get("name")); len(name) > config.MaxClusterName {
		root.Set("name", string(name[:config.MaxClusterName]))
		m.addRow(Row{Verdict: Refused, What: "the name of the cluster", Text: fmt.Sprintf("it has more than %d "+
			"characters: shorten it, which needs a restart of corosync on all nodes", config.MaxClusterName)})
	}
	for _, n := range m.Nodes {
		if n.Remote {
			m.refuse(n.Elem, "haobox has no remote nodes: make it a member of corosync")
		} else {
			m.nodes = append(m.nodes, n)
		}
	}
	m.corosync(root)
	for _, v := range m.effective(m.Properties) {
		option, fixed := properties[cib.OldName(v.Name)]
		// Pacemaker 3.0.2 has renamed some properties. If the CIB has both names, the new one wins.
		winner := m.Property(v.Name).Name
		switch {
		case winner != v.Name && winner != "":
			m.differs(v.Elem, "left out: %s overrides it since Pacemaker 3.0.2", winner)
		case v.Name == "priority-fencing-delay" && cib.Score(v.Value) > 0:
			root.Add("fence_daemon", "fence_race", "services", "fence_race_delay", seconds(v.Value))
			m.differs(v.Elem, "the side with more services fences first, whatever their priority")
		case v.Name == "have-watchdog":
			m.reportHaveWatchdog(v)
		case cib.OldName(v.Name) == "stonith-watchdog-timeout":
			m.reportWatchdogTimeout(v)
		case fixed:
			m.reportFixed(option, v)
		case !slices.Contains(m.ResourceDefaults, v): // A default of resources is accounted for with them.
			m.differs(v.Elem, `left out: if an agent reads it, set it with "haobox node attribute set"`)
		}
	}
	list := root.Add("clusternodes")
	// Very old clusters have words as the IDs of their nodes. Then links takes the numbers from corosync.conf, or
	// without that file all nodes get new ones.
	numbered := !slices.ContainsFunc(m.nodes, func(n *cib.Node) bool {
		number, err := strconv.ParseInt(n.ID, 10, 32)
		return err != nil || number < 1
	})
	for i, n := range m.nodes {
		elem := list.Add("clusternode", "name", n.Name, "nodeid", n.ID)
		m.same(n.Elem, "<clusternode>")
		if !numbered && m.opt.Corosync == nil {
			elem.Set("nodeid", strconv.Itoa(i+1))
			m.differs(n.Elem, "its nodeid is now %d", i+1)
		}
		m.links(elem, n, id)
		m.nodeValues(elem, n)
	}
	for _, x := range id.Nodes {
		if !slices.ContainsFunc(m.nodes, func(n *cib.Node) bool { return isEntryOf(x, n) }) {
			m.addRow(Row{Verdict: Refused, What: "corosync.conf " + x.String(), Text: "the CIB lacks this node: " +
				"start it once, or remove it"})
		}
	}
	return root
}

// isEntryOf reports whether an entry of corosync's nodelist means a node.
func isEntryOf(x corosyncconf.Node, n *cib.Node) bool {
	if x.Name != "" {
		return strings.EqualFold(x.Name, n.Name)
	}
	return strconv.Itoa(x.ID) == n.ID || slices.Contains(x.Links, n.Name)
}

// links gives a node the number and the addresses that corosync.conf has for it.
func (m *importer) links(elem *xmldoc.Element, n *cib.Node, id corosyncconf.Identity) {
	i := slices.IndexFunc(id.Nodes, func(x corosyncconf.Node) bool { return isEntryOf(x, n) })
	if i < 0 {
		if m.opt.Corosync != nil {
			m.refuse(n.Elem, "the nodelist of corosync.conf lacks it: name the file of this cluster")
		}
		return
	}
	if id.Nodes[i].ID > 0 {
		elem.Set("nodeid", strconv.Itoa(id.Nodes[i].ID))
	}
	for k, link := range id.Nodes[i].Links {
		switch _, err := netip.ParseAddr(link); {
		case k > 0 && link != "": // A further link, by name or by address.
			elem.Add("altname", "name", link)
		case err == nil: // The first link is an IP address.
			elem.Set("address", link)
		case link != n.Name:
			m.differs(n.Elem, "corosync reaches it as %s: put the address of that name into its address", link)
		}
	}
}

// nodeValues writes the attributes and the capacity of a node.
func (m *importer) nodeValues(elem *xmldoc.Element, n *cib.Node) {
	if n.Standby {
		m.result.Standby = append(m.result.Standby, n.Name)
	}
	primitives := m.Primitives()
	for _, v := range m.effective(n.Permanent) {
		// Agents keep promotion scores (master-...) and attributes that begin with their resource's ID. These stay out
		// of cluster.conf, where an agent could not delete them.
		ofAgent := strings.HasPrefix(v.Name, "master-") ||
			slices.ContainsFunc(primitives, func(r *cib.Resource) bool { return strings.HasPrefix(v.Name, r.ID+"-") })
		option, fixed := nodeStates[v.Name]
		validName := resource.IsAttributeName(v.Name) && !strings.Contains(v.Name, ":")
		switch {
		case fixed:
			m.reportFixed(option, v)
		case ofAgent:
			m.differs(v.Elem,
				`an agent keeps it, so it is not in the file: --adopt or "haobox node attribute set" sets it`)
		case !validName || v.Value == "":
			m.differs(v.Elem, `left out: an attribute needs a value, and a name of letters, digits and "-_.#"`)
		default:
			elem.Add("attribute", "name", v.Name, "value", v.Value)
			m.kept(v.Elem)
		}
	}
	elem.Set("capacity", formatAmounts(m.amounts(n.Utilization)))
}

// nodeStates has the fixed options among the attributes of a node.
var nodeStates = map[string]fixedOption{
	"standby": {"false", `cluster.conf cannot express it: --adopt or "haobox node standby" sets it`},
	"maintenance": {"false",
		`a node has no maintenance mode: use "haobox service freeze" or "haobox cluster maintenance on"`},
}

// amountBits is the size of an amount in cluster.conf. It is so small that no sum overflows.
const amountBits = 40

// amounts returns a utilization. Pacemaker ignores it unless placement-strategy asks for it.
func (m *importer) amounts(values cib.Values) (all []resource.Amount) {
	inUse := cmp.Or(m.Properties.Get("placement-strategy"), "default") != "default"
	for _, v := range m.effective(values) {
		m.kept(v.Elem)
		// A text that is not a number gives 0, and is left out. One that is too large gives the largest amount.
		if n, _ := strconv.ParseInt(v.Value, 10, amountBits); inUse && n > 0 {
			all = append(all, resource.Amount{Name: v.Name, Count: n})
		}
	}
	return all
}

// formatAmounts adds up the amounts of each name.
func formatAmounts(all []resource.Amount) string {
	var words []string
	sums := map[string]int64{}
	for _, a := range all {
		words = addOnce(words, a.Name)
		sums[a.Name] += a.Count
	}
	for i, name := range words {
		words[i] += "=" + strconv.FormatInt(sums[name], 10)
	}
	return strings.Join(words, " ")
}

// The defaults of corosync.conf(5) in version 3, in milliseconds.
const (
	corosyncToken       = 3000
	corosyncCoefficient = 650
)

// corosync writes the quorum and the times of corosync.conf, and accounts for its keys.
func (m *importer) corosync(root *xmldoc.Element) {
	values := map[string]string{}
	carried := strings.Fields(`totem.version totem.cluster_name totem.token totem.token_coefficient totem.consensus
		quorum.provider quorum.two_node quorum.expected_votes nodelist.node.name nodelist.node.nodeid
		nodelist.node.ring0_addr nodelist.node.ring1_addr`)
	carried = append(carried, qdeviceKeys...)
	corosyncconf.Walk(m.opt.Corosync, func(string) {}, func(section, key, value string) {
		name := section + "." + key
		if _, seen := values[name]; seen || key == "" {
			return
		}
		values[name] = value
		row := Row{Verdict: Same, What: "corosync.conf " + name}
		if !isName(name) { // it may be a line of another file, with a secret
			row = Row{Verdict: Differs, What: "corosync.conf", Text: "left out: lines that are not settings"}
			m.others = addOnce(m.others, row)
			return
		}
		isOurTransport := name == "totem.transport" && value == "knet"
		if !slices.Contains(carried, name) && !isOurTransport {
			row.Verdict = Differs
			row.Text = "not in cluster.conf: it applies as long as this file is kept, as after --adopt"
		}
		m.addRow(row)
	})
	twoNode := values["quorum.two_node"] == "1"
	if m.opt.Corosync == nil {
		twoNode = len(m.nodes) == 2
		m.addRow(Row{Verdict: Differs, What: "corosync.conf",
			Text: "not given, so addresses, quorum and timeouts are haobox's defaults: name it with --corosync"})
	}
	if twoNode {
		root.Add("cman", "two_node", "1", "expected_votes", "1")
	} else if votes := values["quorum.expected_votes"]; votes != "" {
		root.Add("cman", "expected_votes", votes)
	}
	m.qdevice(root, values)
	if m.opt.Corosync != nil {
		number := func(key string, otherwise int) int {
			return cib.Score(cmp.Or(values[key], strconv.Itoa(otherwise)))
		}
		// corosync adds the coefficient for each node beyond two.
		token := number("totem.token", corosyncToken) +
			max(len(m.nodes)-2, 0)*number("totem.token_coefficient", corosyncCoefficient)
		defaultConsensus := (token*6 + 4) / 5 // corosync's default is 1.2 times the token. This rounds up.
		root.Add("totem", "token", strconv.Itoa(token),
			"consensus", strconv.Itoa(number("totem.consensus", defaultConsensus)))
	}
}
