package doctor

import "github.com/haobox/haobox/internal/util/finding"

// checkQeth warns if a qeth card (the network adapter of IBM Z) could not take over the address of a service after a
// failover. That concerns only cards in layer 3 mode, and f.Cards has no others.
//
// It returns the text of the "ok" line, which is shown only if there was no warning, or "" if there is no such card.
func checkQeth(f *Facts, r *finding.List) string {
	// f.Cards lists a card once for each of its addresses, but one warning for each fix is enough.
	reported := map[string]bool{}
	for _, card := range f.Cards {
		if why, fix := card.Obstacle(); why != "" && !reported[fix] {
			reported[fix] = true
			r.Add(finding.Warning, why, fix)
		}
	}
	if len(f.Cards) == 0 {
		return ""
	}
	return "the cards in layer 3 mode can take over the addresses of the services"
}
