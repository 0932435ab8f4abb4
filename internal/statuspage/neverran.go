package statuspage

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
)

// maxNeverRanLines bounds NeverRanLines. Our choice: nine nodes have hundreds of combinations.
const maxNeverRanLines = 5

// NeverRanLines says in sentences where the services have never run, so that only readiness checks vouch for a
// failover there. Services with the same nodes share a sentence.
func (p *Page) NeverRanLines() (lines []string) {
	byNodes := map[string][]ServiceRow{}
	for _, g := range p.Services {
		if len(g.NeverRanOn) > 0 {
			nodes := strings.Join(g.NeverRanOn, " or ")
			byNodes[nodes] = append(byNodes[nodes], g)
		}
	}
	for _, nodes := range slices.Sorted(maps.Keys(byNodes)) {
		if len(lines) == maxNeverRanLines {
			return append(lines, `"haobox status --json" lists further services that have not run on all their nodes.`)
		}
		first := byNodes[nodes][0]
		lines = append(lines, fmt.Sprintf(`%s never run on %s; try that with "haobox service move %s %s".`,
			servicesHave(byNodes[nodes]), nodes, shell.Word(first.Name), first.NeverRanOn[0]))
	}
	return lines
}

// servicesHave returns "Service a has" or "Services a, b have".
func servicesHave(rows []ServiceRow) string {
	if len(rows) == 1 {
		return "Service " + rows[0].Name + " has"
	}
	var names []string
	for _, g := range rows {
		names = append(names, g.Name)
	}
	return "Services " + phrase.Names(names) + " have"
}
