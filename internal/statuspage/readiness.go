package statuspage

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
)

// KindNotReady is the problem of a node that could not start a service that it may have to take.
const KindNotReady finding.Kind = "node-not-ready"

// notReady returns the level, the text and the remedy for the shortfalls of a node, which must have some.
func notReady(n api.Node) (level finding.Level, text, remedy string) {
	var texts []string
	for _, x := range n.Lacks {
		texts = append(texts, x.On(n.Name))
	}
	level = finding.Bad
	if n.Standby { // Somebody may be working on it.
		level = finding.Warning
	}
	return level, phrase.Clauses(texts), "fix that on " + n.Name + ", which checks again every few seconds"
}

// namesAlready reports whether a problem of the kind KindNotReady already contains a text. That avoids a duplicate,
// because both the readiness check and the search for units that start outside the cluster report a missing unit.
func (p *Page) namesAlready(text string) bool {
	return slices.ContainsFunc(p.Problems, func(x finding.Finding) bool {
		return x.Kind == KindNotReady && strings.Contains(x.Text, text)
	})
}
