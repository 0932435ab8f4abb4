package service

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/agents/initsys"
	"github.com/haobox/haobox/platform"
)

// resolveAliases replaces each alias of a systemd unit in the spec with the unit's real name. An alias exists only on
// the nodes where the unit is enabled.
func (s *Spec) resolveAliases(files platform.FS) {
	// lists has the resources from options such as --unit, and resources those from --resource.
	for _, e := range slices.Concat(s.lists, s.resources) {
		if unit := e.Get("unit"); e.Name == "systemd" && unit != "" {
			e.SetAttr("unit", initsys.ResolveAlias(files, unit))
		}
	}
}
