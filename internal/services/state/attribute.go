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
	if name == resource.NodeNameAttribute {
		return s.NodeName(id), true
	}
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
	c := api.AttributeChange{Node: q.Node, Delete: q.Delete}
	if !q.Delete {
		c.Value = q.Value
	}
	isNew := !q.Delete && table.Get(SettingAttribute, q.SettingName()).MadeAt == 0
	switch {
	case q.Node != "" && s.NodeNamed(q.Node) == nil:
		return api.ResultNoNode
	case !resource.IsAttributeName(q.Name) || len(q.Value) > resource.MaxAttributeValue:
		return api.ResultInvalid
	case isNew && table.count(SettingAttribute) >= maxAttributes:
		return api.ResultFail
	case !s.hold(q, c) && differs(*table, q.Name, c):
		s.changeAttribute(table, q.Name, c)
	}
	return api.ResultOK
}

// differs reports whether a change would change a table.
func differs(table Settings, name string, c api.AttributeChange) bool {
	old := table.Get(SettingAttribute, attributeKey(c.Node, name))
	return old.On == c.Delete || old.Value != c.Value
}

// changeAttribute changes an attribute on some nodes at once: no service sees only a part of that.
func (s *State) changeAttribute(table *Settings, name string, changes ...api.AttributeChange) {
	var owners []string
	ids := make([]cluster.NodeID, len(changes))
	for i, c := range changes {
		owners = append(owners, cmp.Or(c.Node, "the cluster"))
		if n := s.NodeNamed(c.Node); n != nil {
			ids[i] = n.ID
		}
	}
	s.cause = "attribute " + name + " of " + strings.Join(owners, ", ") + " changed"
	dependents := s.dependents(attributeSubject + name)
	before := make([]map[cluster.NodeID]int64, len(dependents))
	for i, r := range dependents {
		before[i] = map[cluster.NodeID]int64{r.Owner: s.scoreOf(r, r.Owner)}
		for _, id := range ids {
			before[i][id] = s.scoreOf(r, id)
		}
	}
	for _, c := range changes {
		key := attributeKey(c.Node, name)
		table.Merge(Setting{
			Name: key, What: SettingAttribute, On: !c.Delete, Value: c.Value,
			MadeAt: max(s.now, table.Get(SettingAttribute, key).MadeAt+1),
		})
	}
	s.transient = slices.DeleteFunc(s.transient, func(c Setting) bool { return !c.On })
	s.out.SettingsChanged = s.out.SettingsChanged || table == &s.Settings
	for i, r := range dependents {
		for _, id := range ids {
			s.noteRise(r, id, before[i][id])
		}
		s.followScore(r, before[i][r.Owner])
	}
	s.tell(changed, dependents...)
}

// endAttributes removes the attributes of a node that last until a boot.
func (s *State) endAttributes(n *Node) {
	s.transient = slices.DeleteFunc(s.transient, func(c Setting) bool {
		return strings.HasPrefix(c.Name, attributeKey(n.Name, ""))
	})
	for _, d := range s.dampenings {
		d.forget(n.Name)
	}
}

func (t Settings) count(what SettingKind) (n int) {
	for _, c := range t {
		if c.What == what {
			n++
		}
	}
	return n
}
