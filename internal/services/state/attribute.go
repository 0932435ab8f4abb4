package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
)

// Node attributes are settings. Those that last forever are in State.Settings, so every node saves them, and the
// latest write wins. Those that end with a boot are in a table of the same kind, which nobody saves.

// maxAttributes is how many attributes of each lifetime the cluster has room for. Ours: 128 on each of 32 nodes.
const maxAttributes = 4096

// SetAttribute changes a node attribute. The result is api.ResultNoNode for an unknown node, api.ResultInvalid for a
// bad name or value, and api.ResultFail if there is no room.
type SetAttribute api.SetAttribute

func (SetAttribute) String() string { return "attribute" }

// SettingName returns Setting.Name of the attribute.
func (q SetAttribute) SettingName() string { return attributeKey(q.Node, q.Name) }

// attributeKey returns Setting.Name for an attribute. node is "" for the whole cluster.
func attributeKey(node, name string) string { return node + "/" + name }

// Attribute returns the value of an attribute that counts for a node.
func (s *State) Attribute(id cluster.NodeID, name string) (value string, set bool) {
	key := attributeKey(s.NodeName(id), name)
	for _, table := range []Settings{s.transient, s.Settings} {
		if c := table.Get(SettingAttribute, key); c.On {
			return c.Value, true
		}
	}
	for _, a := range s.Policy.node(id).Attributes {
		if a.Name == name {
			return a.Value, true
		}
	}
	c := s.Settings.Get(SettingAttribute, attributeKey("", name))
	return c.Value, c.On
}

// Attributes returns all attributes, in the order of api.Client.Attributes.
func (s *State) Attributes() []api.Attribute {
	all := []api.Attribute{}
	add := func(table Settings, lifetime api.Lifetime) {
		for _, c := range table {
			if node, name, _ := strings.Cut(c.Name, "/"); c.What == SettingAttribute && c.On {
				all = append(all, api.Attribute{Node: node, Name: name, Value: c.Value, Lifetime: lifetime})
			}
		}
	}
	add(s.transient, api.UntilReboot)
	add(s.Settings, api.Forever)
	for _, n := range s.Policy.Nodes {
		for _, a := range n.Attributes {
			all = append(all, api.Attribute{Node: n.Name, Name: a.Name, Value: a.Value, Lifetime: api.Configured})
		}
	}
	slices.SortStableFunc(all, func(a, b api.Attribute) int {
		return cmp.Or(cmp.Compare(a.Node, b.Node), cmp.Compare(a.Name, b.Name))
	})
	return all
}

// setAttribute serves a SetAttribute.
func (s *State) setAttribute(q SetAttribute) api.Result {
	table := &s.Settings
	if q.Lifetime == api.UntilReboot && q.Node != "" {
		table = &s.transient
	} else if q.Lifetime != api.Forever {
		return api.ResultInvalid
	}
	key := attributeKey(q.Node, q.Name)
	old := table.Get(SettingAttribute, key)
	switch {
	case q.Node != "" && s.NodeNamed(q.Node) == nil:
		return api.ResultNoNode
	case !resource.IsAttributeName(q.Name) || len(q.Value) > resource.MaxAttributeValue:
		return api.ResultInvalid
	case old.On != q.Delete && (q.Delete || old.Value == q.Value):
		return api.ResultOK
	case old.MadeAt == 0 && table.count(SettingAttribute) >= maxAttributes:
		return api.ResultFail
	}
	c := Setting{Name: key, What: SettingAttribute, On: !q.Delete, MadeAt: max(s.now, old.MadeAt+1)}
	if c.On {
		c.Value = q.Value
	}
	s.cause = "attribute " + q.Name + " of " + cmp.Or(q.Node, "the cluster") + " changed"
	dependents := s.dependents(attributeSubject + q.Name)
	var id cluster.NodeID
	if q.Node != "" {
		id = s.NodeNamed(q.Node).ID
	}
	before := make([]struct{ owner, node int64 }, len(dependents))
	for i, r := range dependents {
		before[i].owner, before[i].node = s.scoreOf(r, r.Owner), s.scoreOf(r, id)
	}
	table.Merge(c)
	s.transient = slices.DeleteFunc(s.transient, func(c Setting) bool { return !c.On })
	s.out.SettingsChanged = s.out.SettingsChanged || table == &s.Settings
	for i, r := range dependents {
		s.noteRise(r, id, before[i].node)
		s.followScore(r, before[i].owner)
	}
	s.tell(changed, dependents...)
	return api.ResultOK
}

// endAttributes removes the attributes of a node that last until a boot.
func (s *State) endAttributes(n *Node) {
	s.transient = slices.DeleteFunc(s.transient, func(c Setting) bool {
		return strings.HasPrefix(c.Name, attributeKey(n.Name, ""))
	})
}

func (t Settings) count(what SettingKind) (n int) {
	for _, c := range t {
		if c.What == what {
			n++
		}
	}
	return n
}
