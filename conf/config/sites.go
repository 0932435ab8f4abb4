package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
)

// SiteAttribute is the node attribute that names a node's site.
const SiteAttribute = "site"

// Site is a set of nodes that can be lost at once, such as those of one data centre.
type Site struct {
	// Name is the value of SiteAttribute, or else the names of the hosts that may run its nodes, separated by commas.
	Name string
	// Named reports whether Name comes from the attribute.
	Named bool
	// Nodes are in the order of cluster.conf.
	Nodes []Node
}

// NamedSite returns the value of the node's SiteAttribute, or "".
func (n Node) NamedSite() string {
	if i := slices.IndexFunc(n.Attributes, func(a Arg) bool { return a.Name == SiteAttribute }); i >= 0 {
		return n.Attributes[i].Value
	}
	return ""
}

// Sites returns the sites in the order of their first nodes. A host is a z/VM system or another hypervisor that the
// fence devices of a node name. The site of a node is the first of these that exists:
//
//  1. The one in its SiteAttribute.
//  2. That of the other guests of its host, if it has only one host and their attributes agree.
//  3. An unnamed one, which it shares with the nodes that have the same hosts.
//
// A node that has neither the attribute nor a host is in no site.
func (c *Config) Sites() (all []Site) {
	hosts := make([]string, len(c.Nodes)) // for each node, separated by commas
	sitesOfHost := map[string][]string{}
	for i, n := range c.Nodes {
		_, names := c.Hosts(n) // The kind of hypervisor does not matter.
		hosts[i] = strings.Join(names, ",")
		site := n.NamedSite()
		locatesHost := site != "" && len(names) == 1
		if locatesHost && !slices.Contains(sitesOfHost[hosts[i]], site) {
			sitesOfHost[hosts[i]] = append(sitesOfHost[hosts[i]], site)
		}
	}
	for i, n := range c.Nodes {
		var site Site
		switch hostSites := sitesOfHost[hosts[i]]; {
		case n.NamedSite() != "":
			site = Site{Name: n.NamedSite(), Named: true}
		case len(hostSites) == 1:
			site = Site{Name: hostSites[0], Named: true}
		case hosts[i] != "":
			site = Site{Name: hosts[i]}
		default:
			continue
		}
		k := slices.IndexFunc(all, func(s Site) bool { return s.Name == site.Name })
		if k < 0 {
			k = len(all)
			all = append(all, site)
		}
		all[k].Nodes = append(all[k].Nodes, n)
	}
	return all
}

// SiteOf returns the name of a node's site, or "" if it is in none.
func (c *Config) SiteOf(node string) string {
	for _, s := range c.Sites() {
		if slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Name == node }) {
			return s.Name
		}
	}
	return ""
}

// CheckSiteName returns an error if a name that a person has typed could not be used in "site=NAME", or if it differs
// from that of a site only by case. Such a slip would make one data centre count as two.
func (c *Config) CheckSiteName(name string) error {
	if !resource.IsAttributeName(name) {
		return fmt.Errorf(`%q cannot be the name of a site: use up to %d letters, digits and "-_."`,
			clip(name), resource.MaxAttributeName)
	}
	for _, s := range c.Sites() {
		if s.Name != name && strings.EqualFold(s.Name, name) {
			return fmt.Errorf("site %s differs from site %s only by case: give --site %[2]s, or another name",
				name, s.Name)
		}
	}
	return nil
}

// RemoteDisk reports whether some node reaches the quorum disk over a link between sites. If cluster.conf gives the
// disk's site, that is any node outside it. Otherwise it is enough that there are several sites, and one has a name.
func (c *Config) RemoteDisk() bool {
	if c.Quorumd == nil {
		return false
	}
	if site := c.Quorumd.Site; site != "" {
		return slices.ContainsFunc(c.Nodes, func(n Node) bool { return c.SiteOf(n.Name) != site })
	}
	sites := c.Sites()
	return len(sites) > 1 && slices.ContainsFunc(sites, func(s Site) bool { return s.Named })
}
