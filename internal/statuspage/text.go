// This file prints the page as text, for "haobox status". An incident is one cause with all the problems that follow
// from it. To "lose" a node means that it fails, and the cluster "can lose" it if it would survive that.

package statuspage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

// View holds the options for printing a page.
type View struct {
	Now time.Time
	// Colour adds the colours of ECMA-48, which repeat what the words say.
	Colour bool
}

// paint colours a text by its level.
func (v View) paint(l finding.Level, text string) string {
	if !v.Colour || l == finding.Good {
		return text
	}
	const yellow, boldRed, reset = "\x1b[33m", "\x1b[1;31m", "\x1b[0m"
	colours := [...]string{finding.Warning: yellow, finding.Bad: boldRed}
	return colours[l] + text + reset
}

// table writes rows below a heading. Each column is as wide as its longest cell, and no line has trailing blanks.
func (v View) table(b *strings.Builder, heading []string, rows [][]string, level func(row int) finding.Level) {
	width := make([]int, len(heading))
	for _, row := range append([][]string{heading}, rows...) {
		for i, cell := range row {
			width[i] = max(width[i], utf8.RuneCountInString(cell))
		}
	}
	line := func(row []string) string {
		var l strings.Builder
		for i, cell := range row {
			l.WriteString(cell + strings.Repeat(" ", width[i]-utf8.RuneCountInString(cell)+2))
		}
		return strings.TrimRight(l.String(), " ")
	}
	b.WriteString("\n" + line(heading) + "\n")
	for i, row := range rows {
		b.WriteString(v.paint(level(i), line(row)) + "\n")
	}
}

// ago is how long ago t was, in its largest unit.
func (v View) ago(t time.Time) string {
	d := v.Now.Sub(t)
	switch {
	case t.IsZero() || t.Unix() <= 0:
		return "-"
	case d < time.Minute:
		return fmt.Sprintf("%d s", max(int(d.Seconds()), 0))
	case d < time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}

// ProblemsText prints the problems, grouped into incidents. It leaves out the applications' own errors.
func (p *Page) ProblemsText(v View) string {
	public := *p
	public.Withhold(api.Stranger) // A stranger may see no output of any application.
	return v.incidents(public.Incidents())
}

// incidents prints a marked line for each incident, and its other problems indented. Each remedy appears once in it.
func (v View) incidents(all []Incident) string {
	var b strings.Builder
	marks := [...]string{finding.Good: "  ", finding.Warning: "- ", finding.Bad: "! "}
	for _, x := range all {
		head := x.Cause
		head.Text = x.Headline
		b.WriteString(v.paint(x.Level, marks[x.Level]+v.problem(head)) + "\n")
		if x.LastError.Text != "" {
			b.WriteString("    " + x.LastError.String() + "\n")
		}
		advised := map[string]bool{head.Remedy: true}
		for _, p := range x.Problems {
			if p.Line() == x.Cause.Line() {
				continue
			}
			if advised[p.Remedy] {
				p.Remedy = ""
			}
			advised[p.Remedy] = true
			b.WriteString("    " + v.problem(p) + "\n")
		}
	}
	return b.String()
}

func (v View) problem(x finding.Finding) string {
	if ago := v.ago(x.Since); ago != "-" {
		return x.Line() + " (for " + ago + ")"
	}
	return x.Line()
}

// Losses says in sentences which members the cluster can lose, and why not the others.
func (p *Page) Losses() (lines []string) {
	name := p.notServing()
	if name != "" && len(p.CanLose) > 0 {
		lines = append(lines,
			"Quorum and fencing allow the loss of "+p.anyOf(p.CanLose)+", but "+name+" is not serving.")
	} else if len(p.CanLose) > 0 {
		lines = append(lines, "Can lose "+p.anyOf(p.CanLose)+p.lossCondition()+".")
		for _, caution := range []string{p.DiskCaution, p.StopCaution} {
			if caution != "" {
				lines = append(lines, caution)
			}
		}
	}
	// Group the nodes by the reason why they cannot be lost, and keep the reasons in the order of the nodes.
	var reasons []string
	nodes := map[string][]string{}
	for _, n := range p.Nodes {
		nodes[n.CannotLose] = append(nodes[n.CannotLose], n.Name)
		if n.CannotLose != "" && len(nodes[n.CannotLose]) == 1 {
			reasons = append(reasons, n.CannotLose)
		}
	}
	for _, why := range reasons {
		lines = append(lines, "Cannot lose "+p.anyOf(nodes[why])+": "+joinPhrases(why, p.lossRemedy(why))+".")
	}
	return lines
}

// RaceLines says what would decide a split of a pair.
func (p *Page) RaceLines() []string {
	switch p.RaceWay {
	case api.RaceByFlags:
		return []string{"In a split, z/VM's flag guests decide which node stays."}
	case api.RaceLacksFlags:
		return []string{`In a split, the nodes take turns; the flag guests of "haobox fence zvm-setup" are faster.`}
	case api.RaceByTurns:
		return []string{"In a split, the nodes take turns."}
	}
	return nil
}

// AnyCannotBeLost reports whether Losses or SystemLosses name something that the cluster cannot lose.
func (p *Page) AnyCannotBeLost() bool {
	return slices.ContainsFunc(p.Nodes, func(n Node) bool { return n.CannotLose != "" }) ||
		slices.ContainsFunc(p.Promises, func(a whatif.Answer) bool { return !a.Survives })
}

// anyOf names some members as "a or b". For more than a few, it names the others if those are fewer.
func (p *Page) anyOf(names []string) string {
	const few = 5
	var others []string
	for _, n := range p.Nodes {
		if n.State == "online" && !slices.Contains(names, n.Name) {
			others = append(others, n.Name)
		}
	}
	switch {
	case len(names) <= few || len(others) >= len(names):
		return strings.Join(names, " or ")
	case len(others) == 0:
		return "any one node"
	}
	return "any one node but " + strings.Join(others, " or ")
}

// heading is the first line of the page. It begins with the services that are down. explained is the first incident
// for which an application has logged an error, or nil. The heading then shows that error too.
func (p *Page) heading(incidents []Incident, explained *Incident) string {
	switch {
	case p.NoCluster:
		return "This machine is not in a cluster."
	case p.Cluster == "":
		return "The state of the cluster is unknown."
	}
	online, quorum := 0, "no quorum"
	for _, n := range p.Nodes {
		if n.State == "online" {
			online++
		}
	}
	if p.Quorate {
		quorum = "quorate"
	}
	var down []string
	for _, x := range incidents {
		down = append(down, x.Down...)
	}
	text := fmt.Sprintf("%d of %d nodes online, %s", online, len(p.Nodes), quorum)
	switch {
	case explained != nil && len(explained.Down) == len(down): // That incident accounts for all that is down.
		text = explained.Title() + "; " + text
	case explained != nil:
		text = p.downText(down) + "; " + explained.LastError.String() + "; " + text
	case len(down) > 0:
		text = p.downText(down) + "; " + text
	}
	return p.Cluster + ": " + text
}

// Text prints the page.
func (p *Page) Text(v View) string {
	var b strings.Builder
	incidents := p.Incidents()
	var explained *Incident
	if i := slices.IndexFunc(incidents, func(x Incident) bool { return x.LastError.Text != "" }); i >= 0 {
		explained = new(incidents[i])
		incidents[i].LastError = api.LastError{} // The heading shows it, so the list does not repeat it.
	}
	b.WriteString(p.heading(incidents, explained) + "\n" + v.incidents(incidents))
	if len(p.Nodes) > 0 {
		rows := make([][]string, len(p.Nodes))
		for i, n := range p.Nodes {
			name := n.Name
			if n.Local {
				name += " (here)"
			}
			services := "unknown"
			if n.Services != nil {
				services = fmt.Sprint(*n.Services)
			}
			rows[i] = []string{name, n.State, n.Fencing, services}
		}
		v.table(&b, []string{"NODE", "STATE", "FENCE DOMAIN", "SERVICES"}, rows, func(i int) finding.Level {
			return p.Nodes[i].Level
		})
		lines := slices.Concat(p.Losses(), p.SystemLosses(), p.RaceLines(), p.NeverRanLines(), p.DrillLines(v),
			[]string{""})
		b.WriteString("\n" + strings.Join(lines, "\n"))
	}
	if len(p.Services) > 0 {
		rows := make([][]string, len(p.Services))
		for i, g := range p.Services {
			rows[i] = []string{g.Name, strings.Join(append([]string{g.State}, g.Flags...), ", "),
				cmp.Or(strings.Join(g.Nodes(), ","), "-"), v.ago(g.Since), g.remarks()}
		}
		v.table(&b, []string{"SERVICE", "STATE", "NODE", "SINCE", "WHY"}, rows, func(i int) finding.Level {
			return p.Services[i].Level
		})
	}
	return b.String() + p.remarksText()
}

// states are those that a service can be waited for in.
var states = []api.ServiceState{api.ServiceStopped, api.ServiceStarting, api.ServiceStarted, api.ServiceStopping,
	api.ServiceFailed, api.ServiceRecovering, api.ServiceDisabled, api.ServiceMigrating}

// Reached reports whether the page shows what somebody waits for: "good", "quorate",
// NODE=online, or SERVICE=started with any state of a node or a service. known is
// false if there is no such node, service or state.
func (p *Page) Reached(want string) (reached, known bool) {
	switch want {
	case "good":
		return p.Level == finding.Good, true
	case "quorate":
		return p.Quorate, true
	}
	name, state, _ := strings.Cut(want, "=")
	for _, n := range p.Nodes {
		if strings.EqualFold(n.Name, name) {
			return n.State == state, state == "online" || state == "offline"
		}
	}
	for _, g := range p.Services {
		i := slices.IndexFunc(g.Instances, func(c Instance) bool { return c.Name == shortName(name) })
		if i >= 0 { // The name is that of one instance of a clone, which is then judged like a service.
			c := g.Instances[i]
			g = ServiceRow{Name: c.Name, State: c.State, Waits: c.Why}
		}
		if g.Name == strings.TrimPrefix(name, "service:") {
			// While its rgmanager is away, nobody sees whether a started service still runs.
			unconfirmed := g.Waits != "" || g.Health.InDoubt()
			doubtful := g.State == api.ServiceStarted.String() && unconfirmed
			known = slices.ContainsFunc(states, func(s api.ServiceState) bool { return s.String() == state })
			return g.State == state && !doubtful, known
		}
	}
	return false, false
}
