// This file reads the attributes that tie a service to nodes and to other services. It also finds the resources that
// take part in replication: a clone is a service with an instance on each of several nodes, and another service with
// <promote> makes one of those instances the primary.

package resource

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

const (
	// AllInstances is Relations.Instances for copies="all".
	AllInstances = -1
	// MaxConditions is how many conditions one attribute may have. The scheduler ranks a node by a uint32 with
	// one bit for each condition.
	MaxConditions = 32
)

// Condition is one word of require, prefer or prefer_at_start. It is true or false for each node.
type Condition struct {
	// Not negates the condition.
	Not bool `cbor:"1,keyasint,omitempty"`
	// Service is "type:name" in a condition about a service, and otherwise "".
	Service string `cbor:"2,keyasint,omitempty"`
	// Combination joins several conditions on attributes, or is "".
	Combination Combination `cbor:"3,keyasint,omitempty"`
	// Attribute is the name of a node attribute if Service and Combination are "".
	Attribute string `cbor:"4,keyasint,omitempty"`
	// Value is what that attribute must be. With "" it must be set, and not be 0.
	Value string `cbor:"5,keyasint,omitempty"`
	// Soft says that it must hold only for a start. rgmanager derives such conditions from depend_mode="soft".
	Soft bool `cbor:"6,keyasint,omitempty"`
}

// String returns the condition as cluster.conf has it.
func (c Condition) String() string {
	text := c.Service + string(c.Combination) + c.Attribute
	if c.Value != "" {
		text += "=" + c.Value
	}
	if c.Not {
		return "!" + text
	}
	return text
}

// ParseConditions reads a list with blanks between its words. With an error it still returns the good words.
func ParseConditions(list string) (all []Condition, err error) {
	for _, word := range strings.Fields(list) {
		if len(all) == MaxConditions {
			return all, fmt.Errorf("there are more than %d conditions", MaxConditions)
		}
		if c, ok := parseCondition(word); ok {
			all = append(all, c)
		} else {
			err = fmt.Errorf("%q is not a condition", word)
		}
	}
	return all, err
}

// parseCondition reads a service ("service:db"), an attribute ("site" or "site=east"), or a combination ("any(a,b)").
// Each may begin with "!".
func parseCondition(word string) (c Condition, ok bool) {
	rest, not := strings.CutPrefix(word, "!")
	name, value, hasValue := strings.Cut(rest, "=")
	switch typ, service, isService := strings.Cut(name, ":"); {
	case isService:
		knownType := typ == "service" || typ == "vm"
		valid := knownType && service != "" && !hasValue
		return Condition{Not: not, Service: name}, valid
	case IsAttributeName(name):
		emptyValue := hasValue && value == ""
		return Condition{Not: not, Attribute: name, Value: value}, !emptyValue
	}
	return Condition{Not: not, Combination: Combination(rest)}, Combination(rest).Parts() != nil
}

// Limits of node attributes, in bytes. Our choice: the longest values of OCF agents are lists of MariaDB's positions.
const (
	MaxAttributeName  = 128
	MaxAttributeValue = 1024
)

// IsAttributeName reports whether a name has only letters, digits and the characters "-_.:#", and not too many.
func IsAttributeName(name string) bool {
	if name == "" || len(name) > MaxAttributeName {
		return false
	}
	return strings.Trim(strings.ToLower(name), "abcdefghijklmnopqrstuvwxyz0123456789-_.:#") == ""
}

// Amount is one word of capacity or uses, such as memory=8. The unit is the administrator's.
type Amount struct {
	Name  string `cbor:"1,keyasint,omitempty"`
	Count int64  `cbor:"2,keyasint,omitempty"`
}

// ParseAmounts reads a list with blanks between its words. With an error it still returns the good words.
func ParseAmounts(list string) (all []Amount, err error) {
	seen := map[string]bool{}
	for _, word := range strings.Fields(list) {
		name, number, _ := strings.Cut(word, "=")
		count, bad := strconv.ParseUint(number, 10, 40) // so that no sum overflows
		switch {
		case bad != nil || !IsAttributeName(name):
			err = fmt.Errorf("%q is not a name with a whole number", word)
		case seen[name]:
			err = fmt.Errorf("%s is listed twice", name)
		default:
			all = append(all, Amount{name, int64(count)})
			seen[name] = true
		}
	}
	return all, err
}

// Relations are what a service says about nodes and other services. Names of services are "type:name".
type Relations struct {
	// Instances is how many instances run, or AllInstances. It is 0 for a service that is not a clone.
	Instances int
	// Promotes are the services that its <promote> resources name, in the order of the file.
	Promotes []string
	// Depend are the services that the attribute depend names.
	Depend []string
	Constraints
}

// Relations returns the relations of the service n. It leaves out what is malformed; the validator reports that.
// n may be nil.
func (s *Set) Relations(n *Node) Relations {
	r := Relations{Instances: n.Instances(), Depend: s.serviceList(n.Get("depend"))}
	r.Constraints = s.Constraints(n, func(ConstraintAttr, error) {})
	if n == nil {
		return r
	}
	n.All(func(x *Node) {
		if name := x.Promotes(); name != "" {
			r.Promotes = append(r.Promotes, name)
		}
	})
	return r
}

// Naming returns the name of the first attribute that mentions the given service, or "". It does not look at Promotes.
func (r Relations) Naming(service string) string {
	names := func(c Condition) bool { return c.Service == service }
	switch {
	case slices.Contains(r.Depend, service):
		return "depend"
	case slices.Contains(r.After, service):
		return "after"
	case slices.ContainsFunc(r.Require, names):
		return "require"
	case slices.ContainsFunc(r.Prefer, names):
		return "prefer"
	case slices.ContainsFunc(r.PreferAtStart, names):
		return "prefer_at_start"
	}
	return ""
}

// serviceList splits a list of services at its blanks. The name of a service may itself contain blanks, so it first
// checks whether the whole text names one.
func (s *Set) serviceList(list string) []string {
	names := strings.Fields(list)
	if len(names) > 1 {
		for _, n := range s.Tree {
			if n.ID() == serviceID(list) {
				return []string{n.ID()}
			}
		}
	}
	for i := range names {
		names[i] = serviceID(names[i])
	}
	return names
}

func serviceID(name string) string {
	if strings.Contains(name, ":") {
		return name
	}
	return "service:" + name
}

// Instances returns Relations.Instances of a service.
func (n *Node) Instances() int {
	v := n.Get("copies")
	if v == "all" {
		return AllInstances
	}
	return max(Atoi(v), 0)
}

// Promotes returns the service that a <promote> names, as "service:name". It is "" for other resources.
func (n *Node) Promotes() string {
	if n.Resource.Rule.Type != "promote" {
		return ""
	}
	return serviceID(n.Resource.Name())
}

// Promotables returns the resources of a service that a <promote> acts on, in the order of a start.
func (n *Node) Promotables() (all []*Node) {
	n.inStartOrder(func(x *Node) {
		if x.hasAction(ActionPromote) && !IsNo(x.Get("promotable")) {
			all = append(all, x)
		}
	})
	return all
}

// Notified returns the resources of a service that hear of the changes of other instances, in the order of a start.
func (n *Node) Notified() (all []*Node) {
	n.inStartOrder(func(x *Node) {
		if x.hasAction(ActionNotify) {
			all = append(all, x)
		}
	})
	return all
}

// inStartOrder calls visit for n and the resources below it, in the order of a start. It uses the operation Validate
// with a Shell that runs no agent, so it skips a resource whose agent lacks the action validate-all.
func (n *Node) inStartOrder(visit func(*Node)) {
	OperateNode(Validate, n, Shell{Run: func(c Call) int { visit(c.Node); return 0 }})
}

// Synchronous reports whether rgmanager itself chooses the synchronous standby of a resource, and so knows which
// instances have all data. The agents of other promotable resources say that with promotion scores.
func (n *Node) Synchronous() bool { return n.hasAction(ActionSync) }

// Remote returns the nodes on which the instance of a synchronous resource is never the synchronous standby, and is
// promoted only by a person.
func (n *Node) Remote() []string {
	if !n.Synchronous() {
		return nil
	}
	nodes, _ := n.Value("remote")
	return strings.Fields(nodes)
}

// NeedsStandby reports whether the commits of a synchronous resource wait while it has no standby. min_copies is the
// number of instances that a commit must reach: 1 for the primary alone, or 2.
func (n *Node) NeedsStandby() bool {
	copies, _ := n.Value("min_copies")
	return n.Synchronous() && copies == "2"
}

// ScoreAttribute returns the node attribute that has the promotion score of a resource. The name is Pacemaker's.
func (n *Node) ScoreAttribute() string { return "master-" + n.Resource.Name() }

// InstanceName returns the name of a clone's instance on a node, such as "service:pg@n1".
func InstanceName(service, node string) string { return service + "@" + node }
