// Package catalog lists all resource agents that are built into haobox.
package catalog

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/internal/services/postgres"
)

// Kinds returns the agents, sorted by the names of their programs.
func Kinds() []agents.Kind {
	all := append(slices.Clone(agents.Kinds),
		agents.Kind{Type: "postgres", Summary: "a replicated PostgreSQL server", New: postgres.Agent})
	slices.SortFunc(all, func(a, b agents.Kind) int { return strings.Compare(a.Type+".sh", b.Type+".sh") })
	return all
}
