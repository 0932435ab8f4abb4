package config

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/finding"
)

// ocfGeneral are the parameters that the shell library of OCF agents reads for all of them.
var ocfGeneral = []string{"trace_ra", "trace_file", "trace_dir"}

// ocfParameters checks the attributes of <ocf> against the metadata of the agents.
func (v *validator) ocfParameters(set *resource.Set) {
	if v.opt.OCF == nil {
		return
	}
	for _, r := range resourcesOf(set, "ocf") {
		a, ok := resource.ParseOCFAgent(r.Value("agent"))
		if !ok {
			v.add(finding.Bad, r.Elem, "agent", "invalid OCF agent name", "PROVIDER:TYPE", r.Value("agent"))
			continue
		}
		if agent := v.ocfAgent(a); agent != nil {
			v.ocfResource(r, agent)
		}
	}
}

// ocfAgent returns the metadata of an agent, or nil if it is unknown. It asks each agent once.
func (v *validator) ocfAgent(a resource.OCFAgent) *resource.Rule {
	if _, known := v.asked[a]; !known && v.opt.OCF != nil {
		v.asked[a] = v.opt.OCF(a)
	}
	return v.asked[a]
}

// ocfResource checks one resource against the metadata of its agent.
//
// An <ocf> element mixes its own attributes, which r.Rule declares, with the agent's parameters. Any parameter may be
// written with resource.OCFPrefix ("param_"), and one whose name the element itself uses must be.
func (v *validator) ocfResource(r *resource.Resource, agent *resource.Rule) {
	// attribute returns the shortest way to write a parameter of the agent.
	attribute := func(name string) string {
		reserved := r.Rule.Param(name) != nil || name == "ref" || strings.HasPrefix(name, resource.OCFPrefix)
		if reserved {
			return resource.OCFPrefix + name
		}
		return name
	}
	var allowed []string
	for _, p := range agent.Params {
		allowed = append(allowed, attribute(p.Name))
		needed := p.Required && p.Default == ""
		given := r.Attr(attribute(p.Name)) != nil || r.Attr(resource.OCFPrefix+p.Name) != nil
		if needed && !given {
			v.err(r.Elem, "", "%s needs the attribute %s", r.Value("agent"), attribute(p.Name))
		}
	}
	for _, a := range r.Attrs {
		name, prefixed := strings.CutPrefix(a.Name, resource.OCFPrefix)
		// The names that begin with "CRM_meta_" are Pacemaker's meta attributes.
		general := slices.Contains(ocfGeneral, name) || strings.HasPrefix(name, "CRM_meta_")
		declared := r.Rule.Param(a.Name) != nil || agent.Param(name) != nil
		if general || declared {
			continue
		}
		level := finding.Bad
		if prefixed {
			level = finding.Warning // The prefix shows intent, and some agents read more than they declare.
		}
		v.add(level, r.Elem, a.Name, fmt.Sprintf("%s has no parameter %s", r.Value("agent"), name),
			strings.Join(allowed, ", "))
	}
}
