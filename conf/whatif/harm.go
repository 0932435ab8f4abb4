package whatif

import (
	"slices"
	"strings"
)

// Harms returns what the event does to services beyond moving them off its nodes: each service elsewhere that stops,
// restarts or has to move, and the gaps about other services. A gap is something that the cluster lacks to survive
// the event. A person must accept the harms before a node is drained.
func (a Answer) Harms() (all []Gap) {
	stops := map[string]bool{} // A service that stops is listed only by that effect, and not by its gaps too.
	for _, e := range a.Effects {
		if e.interruptsBystander() {
			all = append(all, Gap{Topic: OfService, Service: e.Service, Text: e.String()})
			stops[e.Service] = e.To == "" // No node runs it afterwards.
		}
	}
	for _, gap := range a.Gaps {
		if gap.Topic == OfService && !stops[gap.Service] {
			all = append(all, gap)
		}
	}
	return all
}

// interruptsBystander reports whether the effect hits a service that is running now (it has a From), on a node that
// the event does not take away (it is Indirect).
func (e Effect) interruptsBystander() bool { return e.Indirect && e.From != "" }

// Warning returns the Harms as a sentence without its full stop, or "" if there are none.
func (a Answer) Warning() string {
	var texts []string
	for _, harm := range a.Harms() {
		texts = append(texts, harm.Text)
	}
	if slices.ContainsFunc(a.Effects, Effect.interruptsBystander) {
		return "this also interrupts other services: " + strings.Join(texts, ", ")
	}
	return strings.Join(texts, "; ")
}
