// Package edit implements the options of ccs(8): the changes that they make to a cluster.conf, and the lists that they
// print. The command is in applets/ccs.
//
// Sources: the manual page, help text and published output of the original, and
// what pcs 0.9 and others read of its output.
package edit

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Command is an option that does something. The other options say where, and how.
type Command struct {
	Name string
	// Args is what follows it; name=value stands for any number of attributes.
	Args, Help string

	action action
	// path leads from <cluster> to the element, with one step per word. A number refers to the plain words that follow
	// the command on the command line, counted from 1:
	//
	//	clusternodes            the child of this name, made if something is added
	//	!quorumd                the child of this name; it must be there
	//	clusternode:name:1      the child whose attribute name is word 1
	//	altname=name:2          a child; its attribute name becomes word 2
	//	multicast=addr:1?       word 1 may be missing
	//	$1                      the child that is named word 1
	path string
	// flags are words that become attributes with the value 1, or 0 if they are missing.
	flags string
	// message is printed after a success; $1 is word 1.
	message string
	// finish does the part of the change that path cannot express. It runs last, and may be nil.
	finish func(*editor) error
	// NoUnfence keeps addfenceinst from adding the unfencing that some agents need.
	NoUnfence bool
	// Ignore lets rmfencedev remove a device that is used.
	Ignore bool
}

// action is what is done to the element that a path leads to.
type action uint8

const (
	// show changes nothing.
	show action = iota
	// add creates the element. It refuses if one with the same key exists.
	add
	// set replaces all attributes of the element. If none are given, it removes an element that has no children.
	set
	// replace is like set, but if no attributes are given, it removes the element together with its content.
	replace
	// remove removes all that match.
	remove
	// pick removes the one that has the given attributes.
	pick
	// custom leaves everything to finish.
	custom
)

// Find returns the command with the name, or nil.
func Find(name string) *Command {
	for _, c := range Commands() {
		if c.Name == name {
			return &c
		}
	}
	return nil
}

// Edits reports whether the command changes the configuration.
func (c *Command) Edits() bool { return c.action != show }

func refuse(format string, args ...any) error {
	return config.EditError(fmt.Sprintf(format, args...))
}

// Words splits what follows a command into plain words and attributes.
func (c *Command) Words(all []string) (words []string, attrs []config.Arg, err error) {
	n := 0
	for n < len(all) && !isAttribute(all[n]) {
		n++
	}
	if attrs, err = config.ParseArgs(all[n:]); err != nil {
		return nil, nil, err
	}
	least, most := c.arity()
	wrongCount := n < least || n > most
	strayAttrs := len(attrs) > 0 && !strings.Contains(c.Args, "=")
	if wrongCount || strayAttrs {
		return nil, nil, refuse("usage: ccs [-f FILE | -h HOST] --%s", strings.TrimSpace(c.Name+" "+c.Args))
	}
	return all[:n], attrs, nil
}

// isAttribute tells name=value from a place such as a[@b="c"].
func isAttribute(word string) bool {
	name, _, ok := strings.Cut(word, "=")
	return ok && !strings.ContainsAny(name, "/[")
}

// arity returns how many plain words follow a command. It counts them in the synopsis Args, where a word in brackets
// is optional. Attributes (name=value ...) and options ([--nodeid ID]) are not plain words.
func (c *Command) arity() (least, most int) {
	option := false // It is true from "[--" to the closing bracket.
	for f := range strings.FieldsSeq(c.Args) {
		option = option || strings.HasPrefix(f, "[--")
		isAttrs := strings.Contains(f, "=") || f == "...]"
		if !option && !isAttrs {
			most++
			if f[0] != '[' {
				least++
			}
		}
		option = option && !strings.HasSuffix(f, "]")
	}
	return least, most
}

// editor is one change.
type editor struct {
	c     *Command
	doc   *xmldoc.Document
	words []string
	attrs []config.Arg
	// e is the element that was added or set, nil if there is none.
	e *xmldoc.Element
}

// Edit does what the command says to a document, and increments its version. What it
// prints is returned. The error is a config.EditError.
func (c *Command) Edit(doc *xmldoc.Document, args []string) (message string, err error) {
	words, attrs, err := c.Words(args)
	if err != nil {
		return "", err
	}
	x := &editor{c: c, doc: doc, words: words, attrs: attrs}
	if c.action != custom {
		if err := x.walk(); err != nil {
			return "", err
		}
	}
	if c.finish != nil {
		if err := c.finish(x); err != nil {
			return "", err
		}
	}
	if c.Name != "setversion" {
		config.Bump(doc)
	}
	message = c.message
	for i, w := range words {
		message = strings.ReplaceAll(message, "$"+strconv.Itoa(i+1), w)
	}
	return message, nil
}

// word returns the word of the command line that a number of a path means, such as "2" or "3?".
func (x *editor) word(number string) string {
	n, _ := strconv.Atoi(strings.TrimSuffix(number, "?")) // The paths are constants of the table.
	if n > len(x.words) {
		return ""
	}
	return x.words[n-1]
}

// step is a word of a path with the words of the command line in it.
type step struct {
	elem       string
	required   bool
	key, value string       // the attribute that finds it, if any
	attrs      []config.Arg // attributes that it gets
}

// step parses one step of Command.path. Its form is [!]ELEMENT[:KEY:N][=ATTR:N]..., where N is the number of a word.
func (x *editor) step(text string) (s step) {
	text, s.required = strings.CutPrefix(text, "!")
	parts := strings.Split(text, "=")
	for _, more := range parts[1:] {
		attr, n, _ := strings.Cut(more, ":")
		if value := x.word(n); value != "" {
			s.attrs = append(s.attrs, config.Arg{Name: attr, Value: value})
		}
	}
	key := strings.Split(parts[0], ":")
	s.elem = key[0]
	if s.elem[0] == '$' {
		s.elem = x.word(s.elem[1:])
	}
	if len(key) == 3 {
		s.key, s.value = key[1], x.word(key[2])
	}
	return s
}

// found returns the children of e that a step means.
func (s step) found(e *xmldoc.Element) (out []*xmldoc.Element) {
	for _, c := range e.ChildrenNamed(s.elem) {
		if s.key == "" || c.Get(s.key) == s.value {
			out = append(out, c)
		}
	}
	return out
}

// String describes the step for a message.
func (s step) String() string {
	what := map[string]string{"clusternode": "node", "failoverdomainnode": "node", "fencedevice": "fence device",
		"failoverdomain": "failover domain",
		"quorumd":        "quorum disk", "altname": "alternate name", "logging_daemon": "logging of a daemon"}[s.elem]
	if what == "" {
		what = s.elem
	}
	return strings.TrimSpace(what + " " + s.value)
}

// walk follows the command's path from <cluster>, creates missing parents where that is allowed, and applies the
// command's action to the last element.
func (x *editor) walk() error {
	var steps []step
	for text := range strings.FieldsSeq(x.c.path) {
		steps = append(steps, x.step(text))
	}
	last := steps[len(steps)-1]
	attrs := x.attrsFor(last)
	// in says for messages where parent is, such as "in node n1 in cluster.conf".
	parent, in := x.doc.Root, "in "+x.doc.Name
	removes := x.c.action == remove || x.c.action == pick
	for _, s := range steps[:len(steps)-1] {
		found := s.found(parent)
		switch {
		case len(found) > 0:
			parent = found[0]
		case s.key != "" || s.required:
			return refuse("%s does not exist %s", s, in)
		case removes:
			return refuse("%s does not exist %s", last, in)
		case len(attrs) == 0:
			return nil // nothing to set, and nothing there
		default:
			parent = addElement(parent, s.elem)
		}
		if s.key != "" {
			in = fmt.Sprintf("in %s %s", s, in)
		}
	}
	switch found := last.found(parent); {
	case removes:
		return x.remove(parent, last, found, in)
	case x.c.action == add:
		return x.add(parent, last, found, attrs, in)
	default:
		return x.set(parent, last, found, attrs)
	}
}

// attrsFor returns the attributes for the last element of the path: its key, those of the path, those of the command
// line, and the flags.
func (x *editor) attrsFor(last step) (attrs []config.Arg) {
	if last.key != "" {
		attrs = []config.Arg{{Name: last.key, Value: last.value}}
	}
	attrs = slices.Concat(attrs, last.attrs, x.attrs)
	for f := range strings.FieldsSeq(x.c.flags) {
		value := "0"
		if slices.Contains(x.words[1:], f) { // The first word is the required name of the element, and never a flag.
			value = "1"
		}
		attrs = append(attrs, config.Arg{Name: f, Value: value})
	}
	return attrs
}

// set does the actions set and replace to the first of found, or else to a new child of parent.
func (x *editor) set(parent *xmldoc.Element, last step, found []*xmldoc.Element, attrs []config.Arg) error {
	switch {
	case len(found) == 0 && len(attrs) == 0:
		return nil
	case len(found) == 0:
		x.e = addElement(parent, last.elem)
	default:
		x.e = found[0]
		goesWithAttrs := x.c.action == replace || len(x.e.Elements()) == 0
		if len(attrs) == 0 && goesWithAttrs {
			parent.Remove(x.e)
			return nil
		}
		for _, a := range slices.Clone(x.e.Attrs) {
			if !slices.ContainsFunc(attrs, func(b config.Arg) bool { return b.Name == a.Name }) {
				x.e.RemoveAttr(a.Name)
			}
		}
	}
	return setAttrs(x.e, attrs)
}

// add adds a child to parent. found are the children that the step matches. It refuses if one of them has the same
// key, or, for a step without a key, the same attributes.
func (x *editor) add(parent *xmldoc.Element, s step, found []*xmldoc.Element, attrs []config.Arg, in string) error {
	for _, e := range found {
		if s.key != "" {
			return refuse("%s already exists %s", s, in)
		}
		if hasAttrs(e, attrs) && len(e.Attrs) == len(attrs) {
			return refuse("%s with these options already exists %s", s, in)
		}
	}
	x.e = addElement(parent, s.elem)
	return setAttrs(x.e, attrs)
}

// remove does the actions remove and pick to those of found that have the attributes of the command line.
func (x *editor) remove(parent *xmldoc.Element, s step, found []*xmldoc.Element, in string) error {
	found = slices.DeleteFunc(found, func(e *xmldoc.Element) bool { return !hasAttrs(e, x.attrs) })
	switch {
	case x.c.action == pick && len(x.attrs) == 0:
		return refuse("specify which %s: --%s needs options such as name=value", s, x.c.Name)
	case len(found) == 0 && x.c.action == pick:
		return refuse("%s with these options does not exist %s", s, in)
	case len(found) == 0:
		return refuse("%s does not exist %s", s, in)
	case len(found) > 1 && x.c.action == pick:
		return refuse("there are %d matches for %s with these options %s: give more options", len(found), s, in)
	}
	for _, e := range found {
		parent.Remove(e)
	}
	return nil
}

// addElement adds a child at the end. Only in <cluster> does it go to the beginning, so that the nodes, the fence
// devices and the services stay last there.
func addElement(parent *xmldoc.Element, name string) *xmldoc.Element {
	if parent.Parent != nil || slices.Contains([]string{"clusternodes", "fencedevices", "rm"}, name) {
		return parent.Append(xmldoc.NewElement(name))
	}
	return parent.Prepend(xmldoc.NewElement(name))
}

// setAttrs sets attributes, each once.
func setAttrs(e *xmldoc.Element, attrs []config.Arg) error {
	for i, a := range attrs {
		if slices.ContainsFunc(attrs[:i], func(b config.Arg) bool { return b.Name == a.Name }) {
			return refuse("%s is given twice", a.Name)
		}
		e.SetAttr(a.Name, a.Value)
	}
	return nil
}

// hasAttrs reports whether e has all these attributes.
func hasAttrs(e *xmldoc.Element, attrs []config.Arg) bool {
	return !slices.ContainsFunc(attrs, func(a config.Arg) bool {
		v, ok := e.Attr(a.Name)
		return !ok || v != a.Value
	})
}
