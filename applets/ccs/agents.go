package ccs

import (
	"maps"
	"slices"

	"github.com/haobox/haobox/internal/config/edit"
)

// fenceAgents asks the installed fence agents for their metadata, or only the one
// that words name. An agent without metadata is left out.
func (t *tool) fenceAgents(words []string) (out []edit.Agent) {
	files := edit.InstalledFenceAgents(t.env)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if len(words) > 0 && words[0] != name {
			continue
		}
		if a, err := edit.AskFenceAgent(t.ctx, t.env, files[name]); err == nil {
			out = append(out, a)
		}
	}
	return out
}
