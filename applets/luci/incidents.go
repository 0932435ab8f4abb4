// This file groups a cluster's problems into incidents. One cause, such as a failed node, often leads to many
// problems. An incident shows the cause, lists the others as its effects, and recommends one button that cannot
// destroy data.

package luci

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// incident is a box in the list of what needs a person. Its problem is the cause, with the level of the worst effect.
type incident struct {
	problem
	Effects []string
	// Messages are its problems in the cluster's own words. They are set if they say more than the rest.
	Messages []string
	// History is what has happened to its service, newest first.
	History []mark
	// Safe has the one button that cannot destroy data and usually helps. Others has the rest.
	Safe, Others []button

	// group is the incident as the cluster reports it. It is zero for a problem that only luci has found.
	group statuspage.Incident
}

// Key identifies the incident across live updates.
func (x incident) Key() string { return string(x.kind) + " " + x.object }

// These limits keep an incident small enough for a phone. They are our choice.
const (
	maxEffects = 6
	// maxMessages is how many of its problems an incident quotes, and takes buttons from.
	maxMessages = 12
	// maxHistory is how many events of its service an incident lists.
	maxHistory = 4
)

// groupProblems fills s.Incidents. The cluster has grouped its problems already. own are those that luci has found
// itself, such as a node that it cannot reach. Each of them becomes an effect of the incident that explains it, or
// else an incident of its own.
func (s *snapshot) groupProblems(own []problem) {
	for i, group := range s.status.Incidents() {
		switch {
		case s.explainedBySetup(group.Cause):
			continue
		case i < maxProblems:
			s.Incidents = append(s.Incidents, s.describeIncident(group))
		default: // To bound the memory, the rest get no text. They remain as entries so that pages can count them.
			s.Incidents = append(s.Incidents, incident{problem: problem{Level: idle, Text: "…", What: "…"}})
		}
	}
	for _, p := range own {
		i := slices.IndexFunc(s.Incidents, func(x incident) bool { return x.explains(p) })
		if i < 0 {
			s.Incidents = append(s.Incidents, incident{problem: p})
		} else if x := &s.Incidents[i]; len(x.Effects) < maxEffects {
			x.Effects = append(x.Effects, p.What)
		}
	}
	slices.SortStableFunc(s.Incidents, func(a, b incident) int { return b.Level.urgency() - a.Level.urgency() })
}

// explains reports whether a problem that luci has found follows from the incident. kindSilent is a node that does not
// answer luci, and kindDrifted one with another version of the configuration.
func (x incident) explains(p problem) bool {
	switch p.kind {
	case kindSilent:
		noNodeAnswers := x.kind == kindSilent && x.object == ""
		return noNodeAnswers || x.group.Has(statuspage.KindNodeOffline, p.object)
	case kindDrifted:
		nodeIsBehind := x.group.Has(statuspage.KindConfigNotInForce, p.object) ||
			x.group.Has(statuspage.KindConfigActivating, p.object)
		nodesDiffer := x.kind == kindDrifted || x.group.Has(statuspage.KindConfigsDiffer, "")
		return nodeIsBehind || nodesDiffer
	}
	return false
}

// describeIncident puts an incident of the cluster into words that every user may see.
func (s *snapshot) describeIncident(group statuspage.Incident) incident {
	cause, public := group.Cause, group
	// All users share a snapshot, and not all may see an application's error. forUser adds it for those who may.
	public.LastError = api.LastError{}
	cause.Level, cause.Text = group.Level, public.Title()
	if group.Fault != nil && cause.Text == group.Cause.Text {
		// This text is about a fence device. Any other may begin with a name, which must keep its case.
		cause.Text = capital(cause.Text)
	}
	x := incident{problem: s.describe(cause), group: group}
	redact := s.conf.Redactor().Text
	for i, e := range group.Effects {
		if i == maxEffects {
			x.Effects = append(x.Effects, fmt.Sprintf("and %d more", len(group.Effects)-i))
			break
		}
		x.Effects = append(x.Effects, redact(e.Text))
	}
	if len(group.Effects) > 0 {
		for _, p := range group.Problems[:min(len(group.Problems), maxMessages)] {
			x.Messages = append(x.Messages, redact(p.Line()))
		}
	}
	return x
}

// describe puts a problem that the cluster reports into words.
func (s *snapshot) describe(x finding.Finding) problem {
	text := s.conf.Redactor().Text(x.Text)
	p := problem{Level: levelOf(x.Level), Text: text, What: text, kind: x.Kind, object: x.Object}
	if p.Level == good {
		p.Level = idle // advice must not look like something that works
	}
	if x.Remedy != "" {
		advice := s.conf.Redactor().Text(x.Remedy)
		p.Text, p.Advice = p.Text+"; "+advice, sentence(errors.New(advice))
	}
	if !x.Since.IsZero() {
		p.Since = x.Since.Local().Format("15:04 MST on 2 January")
		p.Text += " (since " + p.Since + ")"
	}
	return p
}

// incidents returns the n worst incidents with the buttons that the user may press, and a line for the rest.
func (r buttonMaker) incidents(n int) (out []incident) {
	if r.FormValue("needs") == "all" {
		n = maxProblems
	}
	// Leave out the failed setups of nodes. Every page already shows them in its list of tasks.
	unfinished := func(x incident) bool { return x.kind == kindUnfinished }
	all := slices.DeleteFunc(slices.Clone(r.scope.state.Incidents), unfinished)
	for i, x := range all {
		if i == n && len(all) > n+1 { // A single further incident is shown, in place of "and 1 more".
			rest := incident{problem: problem{Level: idle, What: fmt.Sprintf("and %d more", len(all)-n)}}
			if n < maxProblems {
				rest.Safe = []button{{Label: "Show All", Href: r.scope.url("", "needs", "all")}}
			}
			return append(out, rest)
		}
		out = append(out, r.forUser(x))
	}
	return out
}

// serviceIncidents returns the incidents that a service or one of its instances has a part in.
func (r buttonMaker) serviceIncidents(name string) (out []incident) {
	ofService := func(p finding.Finding) bool { return groupOf(r.scope.state.conf, p.Object) == name }
	for _, x := range r.scope.state.Incidents {
		if slices.Contains(x.group.Down, name) || slices.ContainsFunc(x.group.Problems, ofService) {
			out = append(out, r.forUser(x))
		}
	}
	return out
}

// forUser adds to an incident what depends on the user's rights: its buttons, and the application's own error.
func (r buttonMaker) forUser(x incident) incident {
	x.Safe, x.Others = r.incidentButtons(x)
	x.Advice = withButtons(x.Advice, slices.Concat(x.Safe, x.Others))
	visible := api.LastErrors{x.group.LastError}
	r.scope.withhold(&visible) // This empties the list if the user may not see the output of that service.
	if len(visible) > 0 && visible[0].Text != "" {
		x.What = r.scope.redact(x.group.Title())
		x.Effects = slices.Concat([]string{r.scope.redact(x.group.Cause.Text)}, x.Effects)
	}
	return x
}

// addHistory gives the incidents of failed services their latest events. It asks a node only if there are any.
func (r *clusterScope) addHistory(all []incident) []incident {
	marks := sync.OnceValues(r.marks)
	for i, x := range all {
		isAboutService := r.state.row(x.object).Name != ""
		if x.Level != bad || !isAboutService {
			continue
		}
		events, _ := marks() // The incident is useful without them.
		for _, e := range slices.Backward(events) {
			if e.Service == x.object && len(all[i].History) < maxHistory {
				all[i].History = append(all[i].History, plainMark(e))
			}
		}
	}
	return all
}

// withButtons replaces the commands in some advice by the labels of the buttons that do the same.
func withButtons(advice string, buttons []button) string {
	for _, b := range buttons {
		if b.command != "" {
			command, label := `"haobox `+b.command+`"`, `"`+b.Label+`"`
			advice = strings.NewReplacer(
				"run "+command, "click "+label, "Run "+command, "Click "+label, command, label).Replace(advice)
		}
	}
	return advice
}

// incidentButtons returns the first remedy of the cause that cannot destroy data, and all other remedies.
func (r buttonMaker) incidentButtons(x incident) (safe, others []button) {
	all := r.remedies(x.kind, x.object)
	if i := slices.IndexFunc(all, func(b button) bool { return b.Style != danger }); i >= 0 {
		safe = []button{all[i]}
		safe[0].Style = "primary"
	}
	for _, p := range x.group.Problems[:min(len(x.group.Problems), maxMessages)] {
		all = append(all, r.remedies(p.Kind, p.Object)...)
	}
	for _, b := range all {
		same := func(o button) bool { return o.Href == b.Href && o.Post == b.Post }
		if slices.ContainsFunc(safe, same) || slices.ContainsFunc(others, same) {
			continue
		}
		others = append(others, b)
	}
	return safe, distinguish(others)
}

// distinguish adds to buttons with the same label what they act on.
func distinguish(all []button) []button {
	uses := map[string]int{}
	for _, b := range all {
		uses[b.Label]++
	}
	for i, b := range all {
		if uses[b.Label] > 1 && b.Of != "" {
			all[i].Label, all[i].Of = b.Label+": "+b.Of, ""
		}
	}
	return all
}
