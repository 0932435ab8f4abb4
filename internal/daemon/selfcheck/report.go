package selfcheck

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Grace is how long a new fault counts as busy, because an orderly start or change passes through
// most of them. Our choice: the steps of a change are a few seconds apart.
const Grace = 10 * time.Second

// Ages remembers since when a node has seen what is in its report. The zero value is ready.
type Ages struct{ since map[string]time.Time }

// Date fills in the times of a report, and lowers the level of its new problems.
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

// Sum identifies the meaning of a configuration: comments, layout and the order of attributes do
// not count. It has only 16 bits of the secrets, which is too little to guess one (docs/adr/0059).
// Two releases can disagree on a sum if they disagree on what is secret.
func Sum(conf *config.Config) string {
	open, secret := sha256.New(), sha256.New()
	var add func(e *xmldoc.Element)
	add = func(e *xmldoc.Element) {
		fmt.Fprintf(open, "<%s", e.Name)
		for _, a := range slices.SortedFunc(slices.Values(e.Attrs), func(a, b xmldoc.Attr) int {
			return strings.Compare(a.Name, b.Name)
		}) {
			shown := config.WithoutPasswords(a.Value)
			if config.Secret(e.Name, a.Name) {
				shown = ""
			}
			fmt.Fprintf(open, " %s=%q", a.Name, shown)
			if shown != a.Value {
				fmt.Fprintf(secret, "%q", a.Value)
			}
		}
		for _, child := range e.Elements() {
			add(child)
		}
		fmt.Fprint(open, ">")
	}
	add(conf.Doc.Root)
	return fmt.Sprintf("%x%x", open.Sum(nil)[:8], secret.Sum(nil)[:2])
}
