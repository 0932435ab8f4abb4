// This file reads the metadata of a resource agent into a Rule, which is rgmanager's word for the description of a
// resource type: its parameters, its actions and the order of its children. The messages have the wording of rgmanager
// in RHEL 6.

package resource

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// The causes for which metadata gives no rule.
var (
	// ErrNoRule is XML that is not the metadata of a resource agent.
	ErrNoRule = errors.New("no resource agent metadata")
	// ErrReserved is an agent whose type is the word "action" or "healthcheck".
	ErrReserved = errors.New("resource type is reserved")
	// ErrTwoPrimaries is a second parameter with primary="1".
	ErrTwoPrimaries = errors.New("more than one primary parameter")
	// ErrInherit is an inherited parameter that is primary, unique or required.
	ErrInherit = errors.New("inherited parameter is primary, unique or required")
)

// MaxLevel is the greatest start or stop level of a child type.
const MaxLevel = 100

// Param is a parameter that an agent declares.
type Param struct {
	Name string
	// Primary marks the identity of a resource; a rule has at most one.
	Primary bool
	// Unique is true if no two resources of the type share a value.
	Unique bool
	// Required is true if a resource without it is invalid.
	Required bool
	// Reconfig is true if a change of the value needs no restart.
	Reconfig bool
	// Inherit is where the value comes from if it is not set: "attr" or
	// "type%attr"; "" for a parameter that is not inherited.
	Inherit string
	// Default is the value if nothing else gives one; HasDefault tells an
	// empty one from none.
	Default    string
	HasDefault bool
	// ContentType is "string", "integer" or "boolean".
	ContentType string
	Short, Long string
}

// Action is an entry of an action table. Times are in seconds.
type Action struct {
	Name string
	// Depth is the check level of status and monitor.
	Depth int
	// Timeout is a hint unless __enforce_timeouts is set; 0 means none.
	Timeout int
	// Interval is the time between status checks; 0 means it is never run by itself.
	Interval int
}

// isRecurringCheck reports whether the entry is a status check that runs by itself.
func (a Action) isRecurringCheck() bool { return a.Name == "status" && a.Interval > 0 }

// Child is a child type that a rule declares.
type Child struct {
	Type string
	// Start and Stop are the levels, 1 to MaxLevel; 0 means none.
	Start, Stop int
	// Forbid is true if elements of this type below the resource are ignored.
	Forbid bool
}

// hasLevel reports whether the type has a place in the order of a start or of a stop.
func (c Child) hasLevel() bool { return c.Start > 0 || c.Stop > 0 }

// Rule describes a resource type, from its agent's metadata. Do not change a rule
// after resources have been loaded with it.
type Rule struct {
	Type string
	// Agent is the base name of the agent's program ("ip.sh").
	Agent string
	// Params are in the order of declaration, except that the primary one has changed places with the first.
	Params  []Param
	Actions []Action
	// Children are in the order of declaration.
	Children []Child
	// MaxInstances is how often a resource may be referenced; 0 for no limit.
	MaxInstances int
	// InitOnAdd and DestroyOnDelete say whether adding and deleting a top
	// level element stops the resource. They are honoured only for childless
	// ones with a migrate action.
	InitOnAdd, DestroyOnDelete bool
	// OpenParams is true if the agent also takes attributes that it does not declare, in the order of the document. It
	// is haobox's extension for agents that wrap others: <special tag="rgmanager"><attributes any="1"/>.
	OpenParams bool
	// Short, Long and Version are the agent's descriptions of itself.
	Short, Long, Version string
}

// Param returns the parameter with the name, or nil.
func (r *Rule) Param(name string) *Param {
	for i := range r.Params {
		if r.Params[i].Name == name {
			return &r.Params[i]
		}
	}
	return nil
}

// Child returns the declaration of the child type, or nil. Types compare without case. r may be nil.
func (r *Rule) Child(typ string) *Child {
	if r == nil {
		return nil
	}
	for i := range r.Children {
		if strings.EqualFold(r.Children[i].Type, typ) {
			return &r.Children[i]
		}
	}
	return nil
}

// HasAction reports whether the rule has an action of that name at depth 0, compared without case. The agent is run
// only for such actions.
func (r *Rule) HasAction(name string) bool { return findAction(r.Actions, name, 0) != nil }

func findAction(table []Action, name string, depth int) *Action {
	for i := range table {
		if table[i].Depth == depth && strings.EqualFold(table[i].Name, name) {
			return &table[i]
		}
	}
	return nil
}

// clone copies what loading and defaults may change.
func (r *Rule) clone() *Rule {
	c := *r
	c.Params = slices.Clone(r.Params)
	c.Actions = slices.Clone(r.Actions)
	return &c
}

// ParseRule reads the metadata that an agent printed. agent is the name of its program. The messages are for the user,
// and may also come with an error.
func ParseRule(agent string, text []byte) (*Rule, []Message, error) {
	doc, err := xmldoc.Parse(agent, text)
	if err != nil {
		return nil, nil, err
	}
	root := doc.Root
	typ := root.Get("name")
	if root.Name != "resource-agent" || typ == "" {
		return nil, nil, fmt.Errorf("%s: %w: <%s> without a name", agent, ErrNoRule, root.Name)
	}
	if IsSetting(typ) {
		return nil, []Message{{Kind: KindError, Text: "Resource type '" + typ + "' is reserved", NoNewline: true}},
			fmt.Errorf("%s: %w: %s", agent, ErrReserved, typ)
	}
	r := &Rule{
		Type: typ, Agent: agent, InitOnAdd: true, DestroyOnDelete: true,
		Version: strings.TrimSpace(childText(root, "version")),
		Short:   words(childText(root, "shortdesc")), Long: words(childText(root, "longdesc")),
	}
	if complaint, err := r.parseParams(root); err != nil {
		return nil, []Message{{Kind: KindError, Text: complaint}}, fmt.Errorf("%s: %w: type %s", agent, err, typ)
	}
	var msgs []Message
	for _, e := range elementsOf(root, "actions", "action") {
		if e.Get("name") != "" {
			msgs = append(msgs, r.declare(e)...)
		}
	}
	for _, s := range root.ChildrenNamed("special") {
		if s.Get("tag") == "rgmanager" {
			r.parseSpecial(s)
		}
	}
	return r, msgs, nil
}

// parseParams reads the parameters. With an error it returns rgmanager's text for it.
func (r *Rule) parseParams(root *xmldoc.Element) (string, error) {
	for _, e := range elementsOf(root, "parameters", "parameter") {
		p, ok := parseParam(e)
		if !ok {
			continue
		}
		needsOwnValue := p.Primary || p.Unique || p.Required
		if p.Inherit != "" && needsOwnValue {
			return "Can not inherit and be primary, unique, or required", ErrInherit
		}
		isOtherPrimary := func(q Param) bool { return q.Primary && q.Name != p.Name }
		if p.Primary && slices.ContainsFunc(r.Params, isOtherPrimary) {
			return "Multiple primary definitions for resource type " + r.Type, ErrTwoPrimaries
		}
		if old := r.Param(p.Name); old != nil { // A second declaration replaces the first, and keeps its place.
			*old = p
			continue
		}
		r.Params = append(r.Params, p)
		if p.Primary {
			// The primary one changes places with the first.
			last := len(r.Params) - 1
			r.Params[0], r.Params[last] = r.Params[last], r.Params[0]
		}
	}
	return "", nil
}

// elementsOf returns all root/outer/inner elements.
func elementsOf(root *xmldoc.Element, outer, inner string) []*xmldoc.Element {
	var out []*xmldoc.Element
	for _, o := range root.ChildrenNamed(outer) {
		out = append(out, o.ChildrenNamed(inner)...)
	}
	return out
}

func childText(e *xmldoc.Element, name string) string {
	if c := e.Child(name); c != nil {
		return c.Text()
	}
	return ""
}

// words joins the words of a description that is broken over lines.
func words(s string) string { return strings.Join(strings.Fields(s), " ") }

// parseParam reads a <parameter>. It returns false for one without a name.
func parseParam(e *xmldoc.Element) (Param, bool) {
	p := Param{
		Name: e.Get("name"), Primary: metaBool(e.Get("primary")), Unique: metaBool(e.Get("unique")),
		Required: metaBool(e.Get("required")), Reconfig: metaBool(e.Get("reconfig")), Inherit: e.Get("inherit"),
		Short: words(childText(e, "shortdesc")), Long: words(childText(e, "longdesc")),
	}
	if c := e.Child("content"); c != nil {
		p.ContentType = c.Get("type")
		p.Default, p.HasDefault = c.Attr("default")
	}
	if p.Inherit != "" {
		p.Default, p.HasDefault = "", false
	}
	return p, p.Name != ""
}

// metaBool reads a flag of metadata. It is true for a number other than 0, and for a word that begins with "y".
func metaBool(s string) bool { return Atoi(s) != 0 || strings.HasPrefix(s, "y") }

// declare adds an action of the metadata, or merges it into one of the same
// name and depth.
func (r *Rule) declare(e *xmldoc.Element) []Message {
	o := parseOverride(e)
	o.Depth = 0 // Unlike an <action> in cluster.conf, one in metadata never stands for all depths.
	if hasDepths(o.Name) {
		o.Depth = Atoi(e.Get("depth"))
	}
	msgs, found := o.apply(r.Actions)
	if !found {
		r.Actions = append(r.Actions, o.Action)
	}
	return msgs
}

// hasDepths reports whether an action of that name has depths.
func hasDepths(name string) bool {
	return strings.EqualFold(name, "status") || strings.EqualFold(name, "monitor")
}

// anyDepth is the depth of an override that concerns every entry of its name.
const anyDepth = -1

// override is an <action> element, which changes the timeout or the interval of the matching entries of an action
// table.
type override struct {
	Action
	hasTimeout, hasInterval bool
}

// parseOverride reads an <action>.
func parseOverride(e *xmldoc.Element) override {
	o := override{Action: Action{Name: e.Get("name"), Depth: anyDepth}}
	depth, ok := e.Attr("depth")
	namesDepth := ok && depth != "*"
	if namesDepth && hasDepths(o.Name) {
		o.Depth = Atoi(depth)
	}
	var s string
	s, o.hasTimeout = e.Attr("timeout")
	if o.hasTimeout {
		o.Timeout = ParseTime(s)
	}
	s, o.hasInterval = e.Attr("interval")
	if o.hasInterval {
		o.Interval = max(ParseTime(s), 1) // An interval of 0 means every second; it does not turn the check off.
	}
	return o
}

// apply changes the matching entries in place and reports whether there were any.
func (o override) apply(table []Action) (msgs []Message, found bool) {
	for i := range table {
		a := &table[i]
		depthFits := o.Depth == anyDepth || o.Depth == a.Depth
		if !strings.EqualFold(a.Name, o.Name) || !depthFits {
			continue
		}
		found = true
		text := fmt.Sprintf("Replacing action '%s' depth %d: ", a.Name, a.Depth)
		if o.hasTimeout {
			text += fmt.Sprintf("timeout: %d->%d ", a.Timeout, o.Timeout)
			a.Timeout = o.Timeout
		}
		if o.hasInterval {
			text += fmt.Sprintf("interval: %d->%d", a.Interval, o.Interval)
			a.Interval = o.Interval
		}
		msgs = append(msgs, Message{Kind: KindNote, Text: text})
	}
	return msgs, found
}

// parseSpecial reads <special tag="rgmanager">, which has the limits of the type and its child types.
func (r *Rule) parseSpecial(s *xmldoc.Element) {
	if a := s.Child("attributes"); a != nil {
		if v, ok := a.Attr("maxinstances"); ok {
			r.MaxInstances = max(Atoi(v), 0)
		}
		if v, ok := a.Attr("init_on_add"); ok {
			r.InitOnAdd = metaBool(v)
		}
		if v, ok := a.Attr("destroy_on_delete"); ok {
			r.DestroyOnDelete = metaBool(v)
		}
		r.OpenParams = metaBool(a.Get("any"))
	}
	for _, e := range s.ChildrenNamed("child") {
		if typ := e.Get("type"); typ != "" {
			r.Children = append(r.Children, Child{
				Type: typ, Start: level(e.Get("start")), Stop: level(e.Get("stop")),
				Forbid: Atoi(e.Get("forbid")) != 0,
			})
		}
	}
}

// level reads a start or stop level; what is outside 1 to MaxLevel is none.
func level(s string) int {
	if n := Atoi(s); n >= 1 && n <= MaxLevel {
		return n
	}
	return 0
}

// Rules is a set of rules, sorted by type without case.
type Rules []*Rule

// Find returns the rule of a type, compared without case, or nil.
func (rs Rules) Find(typ string) *Rule {
	if i, ok := rs.search(typ); ok {
		return rs[i]
	}
	return nil
}

func (rs Rules) search(typ string) (int, bool) {
	return slices.BinarySearchFunc(rs, typ, func(r *Rule, t string) int {
		return strings.Compare(strings.ToLower(r.Type), strings.ToLower(t))
	})
}

// Add stores a rule. If the type already exists, the old rule stays and the message
// says so.
func (rs *Rules) Add(r *Rule) (Message, bool) {
	i, dup := rs.search(r.Type)
	if dup {
		return Message{Kind: KindStderr, Text: "Error storing " + r.Type + ": Duplicate"}, false
	}
	*rs = slices.Insert(*rs, i, r)
	return Message{}, true
}

// Clone returns a copy whose defaults can be changed independently.
func (rs Rules) Clone() Rules {
	out := make(Rules, len(rs))
	for i, r := range rs {
		out[i] = r.clone()
	}
	return out
}
