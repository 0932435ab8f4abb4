// This file recognises that a service has got another name. cluster.conf has no record of that: a service that goes
// while one with the very same resources comes is the same service. So a command, an editor and an undo all rename
// alike.

package resource

import (
	"hash/fnv"
	"io"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// NameIsFixed says why the service n cannot get another name while it runs, or returns "".
func (n *Node) NameIsFixed() (why string) {
	if n.Resource.Rule.Type != "service" {
		return "the hypervisor knows it by that name"
	}
	if n.Elem.Has("ref") {
		return "it is defined under <resources>"
	}
	n.All(func(x *Node) {
		if x.Synchronous() {
			why = "the data of its instances and the record of its last primary carry that name"
		}
	})
	return why
}

// Fingerprint returns a hash of the resources of the service n as cluster.conf spells them, or 0 if NameIsFixed. It
// reads only the XML, so nodes with other agents or releases get the same. Members compare it, so it must not change.
func (n *Node) Fingerprint() uint64 {
	if n.NameIsFixed() != "" {
		return 0
	}
	h := fnv.New64a()
	if n.Instances() != 0 { // A clone never continues as a single service.
		h.Write([]byte("clone"))
	}
	for _, e := range n.Elem.Elements() {
		if e.Name != HealthCheckElement {
			writeElement(h, e)
		}
	}
	return max(h.Sum64(), 1)
}

// writeElement writes an element to a hash, which never fails. XML cannot contain the separator.
func writeElement(h io.Writer, e *xmldoc.Element) {
	words := []string{"<" + e.Name}
	for _, a := range e.Attrs {
		words = append(words, a.Name+"="+a.Value)
	}
	slices.Sort(words)
	_, _ = io.WriteString(h, strings.Join(words, "\x00")+"\x00")
	for _, child := range e.Elements() {
		writeElement(h, child)
	}
	_, _ = io.WriteString(h, ">")
}

// Fingerprints has the Fingerprint of each service of a configuration, by its full name.
type Fingerprints map[string]uint64

// Fingerprints returns those of all services.
func (s *Set) Fingerprints() Fingerprints {
	all := make(Fingerprints, len(s.Tree))
	for _, top := range s.Tree {
		all[top.ID()] = top.Fingerprint()
	}
	return all
}

// Renames has the new full name of each service that has got one, by its old full name.
type Renames map[string]string

// FindRenames pairs the services that only old has with those that only now has. A fingerprint that several of them
// share pairs none.
func FindRenames(old, now Fingerprints) Renames {
	renames, come := Renames{}, now.without(old)
	for fingerprint, gone := range old.without(now) {
		if fingerprint != 0 && len(gone) == 1 && len(come[fingerprint]) == 1 {
			renames[gone[0]] = come[fingerprint][0]
		}
	}
	return renames
}

// without returns the names that other lacks, by their fingerprints.
func (f Fingerprints) without(other Fingerprints) map[uint64][]string {
	names := map[uint64][]string{}
	for name, fingerprint := range f {
		if _, both := other[name]; !both {
			names[fingerprint] = append(names[fingerprint], name)
		}
	}
	return names
}

// Follow returns the name that a service has afterwards.
func (r Renames) Follow(name string) string {
	if to, renamed := r[name]; renamed {
		return to
	}
	return name
}

// namedAfterService reports whether the name of a resource is that of a service.
func (r *Resource) namedAfterService() bool {
	return r.Rule.Type == "service" || r.Rule.Type == "promote"
}

// renamedCounterpart is counterpart, but also finds a renamed service, and the <promote> of a renamed clone.
func (s *Set) renamedCounterpart(l *Resource, renames Renames) *Resource {
	if r := s.counterpart(l); r != nil || !l.namedAfterService() {
		return r
	}
	id := l.ID()
	if l.Rule.Type == "promote" {
		id = serviceID(l.Name())
	}
	to, renamed := renames[id]
	if !renamed {
		return nil
	}
	if r := s.index.find(l.Rule, strings.TrimPrefix(to, "service:")); r != nil {
		return r
	}
	return s.index.find(l.Rule, to)
}
