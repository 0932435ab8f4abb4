package ccs

import (
	"maps"
	"slices"

	"github.com/haobox/haobox/conf/edit"
)

// fenceAgents returns the metadata of the installed fence agents, for "ccs --lsfenceopts [AGENT]". If there are
// operands, only the agent that the first one names is asked. An agent that returns no metadata is left out.
func (t *tool) fenceAgents(operands []string) (out []edit.Agent) {
	files := edit.InstalledFenceAgents(t.env)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if len(operands) > 0 && operands[0] != name {
			continue
		}
		if a, err := edit.AskFenceAgent(t.ctx, t.env, files[name]); err == nil {
			out = append(out, a)
		}
	}
	return out
}
