package fenced

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
)

// restriction leaves some nodes only one fence method, so that the drill of a site needs the proof that its real loss
// would. It can delay a fencing, and never makes one succeed. It ends by itself.
type restriction struct {
	api.FenceRestriction
	since time.Time
}

// Restrict replaces the restriction. Attempts that are under way go on as they have begun.
func (d *Daemon) Restrict(r api.FenceRestriction) {
	for _, node := range slices.Sorted(maps.Keys(r.Methods)) {
		if d.restriction.method(d.world.Now(), d.world.Conf().Node(node)) == 0 {
			d.log(slog.LevelWarn, "during a drill, %.64s is fenced only by its method %.64s", node, r.Methods[node])
		}
	}
	d.restriction = restriction{r, d.world.Now()}
}

// method returns the value of method.Options.Method for a node, which may be nil.
func (r restriction) method(now time.Time, n *config.Node) int {
	if n == nil || r.Methods[n.Name] == "" {
		return 0
	}
	if now.Sub(r.since).Abs() >= api.RestrictionLease {
		return 0
	}
	return 1 + slices.IndexFunc(n.Methods, func(m config.Method) bool { return m.Name == r.Methods[n.Name] })
}
