package edit

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// RemoveNode removes a node with its places in failover domains and the fence devices that only it uses, and makes
// the votes fit. It refuses if a service would be left without a node that may run it.
func RemoveNode(doc *xmldoc.Document, name string) error {
	node := config.Decode(doc).Node(name)
	if node == nil {
		return nil // Somebody else was faster.
	}
	rm := doc.Root.Child("rm")
	for _, domain := range childrenOf(rm.Child("failoverdomains")) {
		members := domain.ChildrenNamed("failoverdomainnode")
		other := func(e *xmldoc.Element) bool { return e.Get("name") != name }
		if len(members) == 0 || slices.ContainsFunc(members, other) {
			continue
		}
		for _, service := range childrenOf(rm) {
			if service.Get("domain") == domain.Get("name") && isRestricted(doc, domain) {
				return fmt.Errorf("only %s may run %s: add another node to the failover domain %s, "+
					"or remove the service first", name, service.Get("name"), domain.Get("name"))
			}
		}
	}
	_, err := Find("rmnode").Edit(doc, []string{name})
	if err != nil {
		return err
	}
	used := devicesOf(doc.Root.Child("clusternodes"))
	for _, device := range childrenOf(doc.Root.Child("fencedevices")) {
		if slices.Contains(devicesOf(node.Elem), device.Get("name")) && !slices.Contains(used, device.Get("name")) {
			doc.Root.Child("fencedevices").Remove(device)
		}
	}
	FitVotes(doc)
	return nil
}

func isRestricted(doc *xmldoc.Document, domain *xmldoc.Element) bool {
	return slices.ContainsFunc(config.Decode(doc).Set(resource.Builtin()).Domains, func(d resource.Domain) bool {
		return d.Name == domain.Get("name") && d.Restricted
	})
}

// devicesOf returns the names of the fence devices that are used below an element.
func devicesOf(e *xmldoc.Element) (names []string) {
	e.Walk(func(x *xmldoc.Element) {
		if x.Name == "device" {
			names = append(names, x.Get("name"))
		}
	})
	return names
}
