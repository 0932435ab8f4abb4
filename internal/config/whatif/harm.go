package whatif

import (
	"slices"
	"strings"
)

// Harms returns what the event does to services beyond moving them off its nodes: each service elsewhere that stops,
// restarts or has to move, and the gaps about other services. A person must accept these before a drain.
func (a Answer) Harms() (all []Gap) {
	stops := map[string]bool{}
	for _, e := range a.Effects {
		if e.Indirect && e.From != "" {
			all = append(all, Gap{Topic: OfService, Service: e.Service, Text: e.String()})
			stops[e.Service] = e.To == ""
		}
	}
	for _, gap := range a.Gaps {
		if gap.Topic == OfService && !stops[gap.Service] {
			all = append(all, gap)
		}
	}
	return all
}

// Warning returns the Harms as a sentence without its full stop, or "" if there are none.
func (a Answer) Warning() string {
	var texts []string
	for _, harm := range a.Harms() {
		texts = append(texts, harm.Text)
	}
	if slices.ContainsFunc(a.Effects, func(e Effect) bool { return e.Indirect && e.From != "" }) {
		return "this also interrupts other services: " + strings.Join(texts, ", ")
	}
	return strings.Join(texts, "; ")
}
