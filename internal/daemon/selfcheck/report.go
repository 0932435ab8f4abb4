package selfcheck

import (
	"cmp"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// Grace is how long a new fault has at most finding.Warning, which means that it may pass by itself. Most faults also
// appear briefly during an orderly start or change. Our choice: the steps of a change are a few seconds apart.
const Grace = 10 * time.Second

// Ages remembers since when a node has seen what is in its report. The zero value is ready.
type Ages struct{ since map[string]time.Time }

// Date notes in a report since when the node has had its configuration, each problem, and the state of each link. It
// lowers the level of problems that are younger than Grace. What the report no longer has is forgotten.
func (a *Ages) Date(now time.Time, r *api.NodeReport) {
	next := map[string]time.Time{}
	age := func(what ...any) api.Age {
		key := fmt.Sprintln(what...)
		next[key] = cmp.Or(a.since[key], now)
		return api.Age{Since: next[key].UTC().Truncate(time.Second), Lasting: now.Sub(next[key]) >= Grace}
	}
	r.Config = age("config", r.Sum)
	for i, x := range r.Problems {
		seen := age("problem", x.Kind, x.Object)
		r.Problems[i].Since, r.Problems[i].Level = seen.Since, min(x.Level, seen.Level())
	}
	for i, l := range r.Links {
		r.Links[i].Age = age("link", l.Link, l.Peer, l.Down())
	}
	a.since = next
}
