// Package adopt takes a running cluster over from Pacemaker, and gives it back. No resource is started or stopped.
//
// An administrator runs the same command on each node. The nodes agree through Pacemaker's CIB:
//  1. Each node makes a plan, which is mainly the new cluster.conf. It puts the plan's ID into a transient attribute
//     of its own.
//  2. A node that sees the same ID on all nodes copies it into a property of the cluster.
//  3. Once that property is set, each node goes on by itself, and replaces Pacemaker with haobox.
//
// To undo this, each node starts Pacemaker again and sets its attribute to markBack. When all have done so,
// Pacemaker's maintenance mode is turned off and the property is deleted. See docs/design.md.
package adopt

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cib"
)

const (
	// mark is the name of the transient attribute, and of the property.
	mark = "haobox-adoption"
	// markBack is the attribute's value on a node that Pacemaker has again.
	markBack = "undone"
	// maintenance is the property with which Pacemaker leaves all resources alone.
	maintenance = "maintenance-mode"
	// maintenanceBy is what the daemons show as the reason.
	maintenanceBy = "haobox import --adopt"
)

// Plan is what haobox begins with.
type Plan struct {
	// Conf is the text of cluster.conf.
	Conf []byte `json:"conf"`
	// Frozen are the services that Pacemaker does not manage, as "service:name", and Standby the nodes on standby.
	Frozen  []string `json:"frozen,omitempty"`
	Standby []string `json:"standby,omitempty"`
}

// id identifies a plan in the CIB. A plan has the passwords of fence devices, so the ID has only 24 bits of its hash:
// too few to confirm a guessed password.
func (p Plan) id() string {
	text, _ := json.Marshal(p) // It cannot fail for strings.
	sum := sha256.Sum256(text)
	return fmt.Sprintf("plan-%x", sum[:3])
}

// settings returns the saved decisions that rgmanager must find at its first start: maintenance mode, the nodes on
// standby, and the frozen and disabled services. at is their time. The end of maintenance mode, api.AdoptionEnd, is a
// far-off date by which the daemons recognize an adoption.
func (p Plan) settings(conf *config.Config, at time.Time) state.SavedSettings {
	var all state.Settings
	add := func(what state.SettingKind, name string) {
		all.Merge(state.Setting{What: what, Name: name, On: true, MadeAt: at.Unix()})
	}
	all.Merge(state.Setting{
		What: state.SettingMaintenance, On: true, MadeAt: at.Unix(), Until: api.AdoptionEnd, By: maintenanceBy,
	})
	for _, node := range p.Standby {
		add(state.SettingStandby, node)
	}
	for _, service := range conf.Outline().Tree {
		name := service.ID()
		var what state.SettingKind
		switch {
		case slices.Contains(p.Frozen, name):
			what = state.SettingFrozen
		case service.Service().Autostart:
			continue
		default:
			// A service without autostart is disabled when maintenance mode ends. Disable it now, so that it
			// does not wait for that.
			what = state.SettingDisabled
		}
		if service.Instances() == 0 {
			add(what, name)
			continue
		}
		for _, n := range conf.Nodes { // A clone has the setting once for each instance.
			add(what, resource.InstanceName(name, n.Name))
		}
	}
	return state.SavedSettings{Cluster: conf.Name, Settings: all}
}

// refusal returns why a cluster cannot be adopted as it is, or nil.
func refusal(c *cib.CIB) error {
	if c.Properties.Bool(maintenance, false) {
		return errors.New("the cluster is in maintenance mode: finish that work, " +
			`and end it with "crm_attribute --name maintenance-mode --delete"`)
	}
	if c.WatchdogOnly() {
		return errors.New("the cluster uses sbd without a disk, which needs Pacemaker: " + cib.WatchdogOnlySteps)
	}
	for _, n := range c.Nodes {
		if cib.IsTrue(n.Attributes["maintenance"]) || cib.IsTrue(n.Transient["maintenance"]) {
			return fmt.Errorf("node %s is in maintenance mode: finish that work, and remove its attribute", n.Name)
		}
	}
	return c.Unsettled()
}

// unmarked returns the names of the nodes that are offline, or whose attribute mark does not have this value. It
// ignores remote nodes. The names are for a message: one that has another plan gets a remark.
func unmarked(c *cib.CIB, value string) (names []string) {
	for _, n := range c.Nodes {
		has := n.Transient[mark]
		otherPlan := has != "" && has != markBack && value != markBack
		switch {
		case n.Remote, n.Online && has == value:
			continue
		case n.Online && otherPlan:
			names = append(names, n.Name+" (its last run produced a different cluster.conf)")
		default:
			names = append(names, n.Name)
		}
	}
	return names
}

// lastingAttributes returns the permanent attributes that agents and people have saved in the CIB: first those of the
// whole cluster, and then those of each node. It leaves out the ones that cluster.conf has, and the property set
// cib-bootstrap-options, which holds Pacemaker's own options.
func lastingAttributes(c *cib.CIB, conf *config.Config) (all []api.Attribute) {
	for _, set := range c.Configuration.Child("crm_config").ChildrenNamed("cluster_property_set") {
		for _, pair := range set.ChildrenNamed("nvpair") {
			a := api.Attribute{Name: pair.Get("name"), Value: pair.Get("value"), Lifetime: api.Forever}
			if set.Get("id") != "cib-bootstrap-options" && isOfAgents(a.Name, a.Value) {
				all = append(all, a)
			}
		}
	}
	for _, e := range conf.Doc.Root.Child("clusternodes").ChildrenNamed("clusternode") {
		n := c.Node(e.Get("name"))
		if n == nil {
			continue
		}
		values := maps.Clone(n.Attributes)
		delete(values, "standby") // That is in the plan.
		for _, configured := range e.ChildrenNamed("attribute") {
			delete(values, configured.Get("name"))
		}
		all = append(all, attributes(e.Get("name"), values, api.Forever)...)
	}
	return all
}

// attributes returns the values that agents may need, sorted by name.
func attributes(node string, values map[string]string, lifetime api.Lifetime) (all []api.Attribute) {
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if isOfAgents(name, values[name]) {
			all = append(all, api.Attribute{Node: node, Name: name, Value: values[name], Lifetime: lifetime})
		}
	}
	return all
}

// isOfAgents reports whether resource agents may need an attribute, so that haobox has to take it over.
func isOfAgents(name, value string) bool {
	if slices.Contains([]string{mark, maintenance}, name) {
		return false // The adoption sets these itself.
	}
	return value != "" && !cib.IsBookkeeping(name)
}
