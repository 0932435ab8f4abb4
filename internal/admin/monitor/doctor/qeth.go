package doctor

import (
	"github.com/haobox/haobox/internal/util/severity"
)

// checkQeth checks the addresses of services on qeth cards in layer 3 mode. It returns the text that is shown only
// if it has added nothing to r, or "" if the machine has no such card.
func checkQeth(f *Facts, r *report) string {
	reported := map[string]bool{}
	for _, card := range f.Cards {
		if why, fix := card.Obstacle(); why != "" && !reported[fix] {
			reported[fix] = true
			r.add(severity.Warning, why, fix)
		}
	}
	if len(f.Cards) == 0 {
		return ""
	}
	return "the cards in layer 3 mode can take over the addresses of the services"
}
