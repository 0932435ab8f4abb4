package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
)

// KindNotReady is the problem of a node that could not start a service that it may have to take (docs/adr/0118).
const KindNotReady api.ProblemKind = "node-not-ready"

// namedShortfalls is how many shortfalls the problem of a node names. Our choice: it must stay readable.
const namedShortfalls = 4

// notReady returns the level, the text and the remedy for the shortfalls of a node, which must have some.
func notReady(n api.Node) (level api.Level, text, remedy string) {
	var texts []string
	for _, x := range n.Lacks[:min(len(n.Lacks), namedShortfalls)] {
		texts = append(texts, x.On(n.Name))
	}
	if more := len(n.Lacks) - len(texts); more > 0 {
		texts = append(texts, fmt.Sprintf("and %d more", more))
	}
	level = api.LevelBad
	if n.Standby { // Somebody may be working on it.
		level = api.LevelBusy
	}
	return level, strings.Join(texts, "; "), "fix that on " + n.Name + ", which checks again every few seconds"
}

// namesAlready reports whether the problem of a node that is not ready contains a text. The look for rivals also
// finds a unit that is missing.
func (p *Page) namesAlready(text string) bool {
	return slices.ContainsFunc(p.Problems, func(x api.Problem) bool {
		return x.Kind == KindNotReady && strings.Contains(x.Text, text)
	})
}
