package service

import (
	"slices"

	"github.com/haobox/haobox/internal/services/agents/initsys"
	"github.com/haobox/haobox/platform"
)

// resolveAliases gives the units their own names. The takeover disables them, which deletes their aliases.
func (s *Spec) resolveAliases(files platform.FS) {
	for _, e := range slices.Concat(s.lists, s.resources) {
		if unit := e.Get("unit"); e.Name == "systemd" && unit != "" {
			e.SetAttr("unit", initsys.ResolveAlias(files, unit))
		}
	}
}
