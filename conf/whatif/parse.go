// This file parses the events that "haobox plan" can play through: the loss of nodes, of a hypervisor host or of a
// site, a split of the network, a leave, and a standby.

package whatif

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// SitePrefix marks a name as that of a site, in a place where a command otherwise expects a node or a service.
const SitePrefix = "site="

// verbs has the kind of event that each verb of "haobox plan" means for nodes, and for a site.
var verbs = map[string]struct{ nodes, site Kind }{
	"kill": {NodeLoss, SiteLoss}, "cut": {Split, LinkLoss}, "leave": {Leave, Leave}, "standby": {Standby, Standby},
}

// IsEvent reports whether an event of "haobox plan" begins with a verb that Parse knows. The others are handled
// elsewhere.
func IsEvent(text string) bool {
	verb, _, _ := strings.Cut(strings.TrimSpace(text), " ")
	_, known := verbs[verb]
	return known
}

// Parse reads "kill n1 n2", "standby site=A", "kill host=zvm1" and the like. "cut" and "cut link" mean the link
// between the sites of a cluster that has exactly two. Parse does not check the verb, so the text must satisfy
// IsEvent.
func (c Cluster) Parse(text string) (Event, error) {
	verb, what, _ := strings.Cut(strings.TrimSpace(text), " ")
	what = strings.TrimSpace(what)
	if site, is := strings.CutPrefix(what, SitePrefix); is {
		return c.SiteEvent(verbs[verb].site, site)
	}
	if host, is := strings.CutPrefix(what, "host="); is && verb == "kill" {
		guests := group(c.Nodes).where(func(n Node) bool { return c.hostOf(n) == host && host != "" })
		if len(guests) == 0 {
			return Event{}, fmt.Errorf(`no node runs on host %q; "haobox status" lists the hosts`, host)
		}
		return Event{Kind: HostLoss, Nodes: guests.names(), Name: host}, nil
	}
	meansLink := what == "link" && !group(c.Nodes).has(what) // A node may be called "link".
	namesNoNode := what == "" || meansLink
	if verb == "cut" && namesNoNode {
		if !c.oneLink() {
			return Event{}, errors.New("the members are not in exactly two sites: name some nodes, or site=NAME")
		}
		return c.SiteEvent(LinkLoss, c.members()[0].Site) // Either site would do, because both lose the same link.
	}
	nodes, err := c.parseNodes(what)
	return Event{Kind: verbs[verb].nodes, Nodes: nodes}, err
}

// parseNodes reads names or IDs with blanks or commas between them.
func (c Cluster) parseNodes(text string) (names []string, err error) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(text, ",", " ")) {
		i := slices.IndexFunc(c.Nodes, func(n Node) bool { return n.Name == word || strconv.Itoa(n.ID) == word })
		if i < 0 {
			return nil, fmt.Errorf("there is no node %q; the cluster has %s", word, list(group(c.Nodes).names()))
		}
		if !slices.Contains(names, c.Nodes[i].Name) {
			names = append(names, c.Nodes[i].Name)
		}
	}
	if names == nil {
		return nil, errors.New("name some nodes, or site=NAME")
	}
	return names, nil
}

// AskDisasters says what would happen to the cluster in each of the events that Disasters lists.
func (c Cluster) AskDisasters() (all []Answer) {
	for _, e := range c.Disasters() {
		all = append(all, Ask(c, e))
	}
	return all
}
