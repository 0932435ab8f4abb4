package fenced

import (
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// restriction leaves some nodes only one fence method during a drill, a rehearsal of the loss of a site. The drill
// must then succeed with the same method as a real loss would. A restriction can delay a fencing, but never makes one
// succeed. It ends after api.RestrictionLease unless it is renewed.
type restriction struct {
	api.FenceRestriction
	since time.Time
}

// Restrict replaces the restriction. Attempts that are under way go on as they have begun.
func (d *Daemon) Restrict(r api.FenceRestriction) {
	// Only nodes that are not restricted yet are logged, so that a renewal does not repeat the line.
	for _, node := range slices.Sorted(maps.Keys(r.Methods)) {
		if d.restriction.method(d.world.Now(), d.world.Conf().Node(node)) == 0 {
			d.log(slog.LevelWarn, "during a drill, %.64s is fenced only by its method %.64s", node, r.Methods[node])
		}
	}
	d.restriction = restriction{r, d.world.Now()}
}

// method returns the number of the only method that may fence a node, counted from 1 as in method.Options.Method. It
// returns 0, which allows all methods, if n is nil, is not restricted, or has no method of that name.
func (r restriction) method(now time.Time, n *config.Node) int {
	if n == nil || r.Methods[n.Name] == "" {
		return 0
	}
	if now.Sub(r.since).Abs() >= api.RestrictionLease {
		return 0
	}
	return 1 + slices.IndexFunc(n.Methods, func(m config.Method) bool { return m.Name == r.Methods[n.Name] })
}
