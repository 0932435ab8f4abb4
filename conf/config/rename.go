package config

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// These attributes of a service or virtual machine name other services. A list may leave out "service:". A condition
// may not, because a bare word is an attribute of a node there.
var (
	serviceLists      = []string{"depend", "after"}
	serviceConditions = []string{"require", "prefer", "prefer_at_start"}
)

// RenameService gives a service another name, and makes all references follow. The names are without "service:".
func RenameService(doc *xmldoc.Document, from, to string) {
	rm := doc.Root.Child("rm")
	if rm == nil {
		return
	}
	conditions := map[string]string{"service:" + from: "service:" + to, "!service:" + from: "!service:" + to}
	names := map[string]string{"service:" + from: "service:" + to}
	if !strings.Contains(from, ":") { // Only such a name can do without its type.
		names[from] = to
		if strings.Contains(to, ":") {
			names[from] = "service:" + to
		}
	}
	rm.Walk(func(e *xmldoc.Element) {
		switch e.Name {
		case "service", "vm":
			replaceWords(e, serviceLists, names)
			replaceWords(e, serviceConditions, conditions)
		case "promote", "event":
			replaceWords(e, []string{"service", "ref"}, names)
		}
	})
	for _, e := range rm.ChildrenNamed("service") {
		if e.Get("name") == from {
			e.SetAttr("name", to)
			renameOwnDomain(e, OwnDomainPrefix+from, OwnDomainPrefix+to)
		}
	}
}

// OwnDomainPrefix begins the name of a failover domain that was made for one service. The name of that follows.
const OwnDomainPrefix = "prefer-"

// renameOwnDomain renames the failover domain of a service, unless another one uses it or the new name is taken.
func renameOwnDomain(service *xmldoc.Element, from, to string) {
	var domain *xmldoc.Element
	free := service.Get("domain") == from
	service.Parent.Walk(func(e *xmldoc.Element) {
		isDomain := e.Name == "failoverdomain"
		if isDomain && e.Get("name") == from {
			domain = e
		} else if isDomain && strings.EqualFold(e.Get("name"), to) {
			free = false
		}
		if e != service && strings.EqualFold(e.Get("domain"), from) {
			free = false
		}
	})
	if free && domain != nil {
		domain.SetAttr("name", to)
		service.SetAttr("domain", to)
	}
}

// replaceWords replaces words in some attributes. A name may contain blanks if it is the whole value.
func replaceWords(e *xmldoc.Element, attrs []string, replacements map[string]string) {
	for _, attr := range attrs {
		words := strings.Fields(e.Get(attr))
		if replacements[e.Get(attr)] != "" {
			words = []string{e.Get(attr)}
		}
		replaced := slices.Clone(words)
		for i, word := range words {
			if to := replacements[word]; to != "" {
				replaced[i] = to
			}
		}
		if !slices.Equal(words, replaced) {
			e.SetAttr(attr, strings.Join(replaced, " "))
		}
	}
}
