// This file has the cards of a service's page that all nodes contribute to: its availability and its log.

package luci

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/rgmanager/availability"
	"github.com/haobox/haobox/internal/util/phrase"
)

// uptime is the percentage and the bar of a card.
type uptime struct {
	Share, Totals string
	// Parts are the equal parts of 30 days, oldest first. One without a level is from before the service was added.
	Parts []notice
}

// These sizes are our choice.
const (
	// barParts gives each part of the bar 12 hours.
	barParts = 2 * availability.Days
	// shownPeriods is how many periods the page lists until the user asks for all.
	shownPeriods = 8
)

var stateLevels = map[availability.State]level{
	availability.Down: bad, availability.Unknown: unknown, availability.Stopped: idle, availability.Up: good,
}

// observedCards returns the cards Availability and Application Log. It makes them in parallel, because each may wait
// for a node that hangs.
func (r servicePages) observedCards(name string) (uptimeCard, logCard *card) {
	in := service.Name{Service: exactName(r.scope.state.conf.Doc, name)}
	var wg sync.WaitGroup
	wg.Go(func() { logCard = r.logCard(in) })
	uptimeCard = r.availabilityCard(in)
	wg.Wait()
	return uptimeCard, logCard
}

func (r servicePages) availabilityCard(in service.Name) *card {
	c := &card{Title: "Availability"}
	info, err := askContact(r.scope, service.Show, in)
	report := info.Availability
	if err != nil || report == nil {
		err = cmp.Or[error](err, refusal("this version of haobox does not record availability; update the nodes"))
		c.Notices = []notice{{unknown, r.scope.redact(sentence(err))}}
		return c
	}
	c.Help = capital(report.Scope()) + ". Moves and restarts count as outages."
	c.Uptime = &uptime{Share: capital(report.Share()), Totals: capital(report.Totals()) + "."}
	const partLength = availability.Days * 24 * time.Hour / barParts
	for partsAgo := barParts; partsAgo > 0; partsAgo-- {
		from := report.To.Add(-time.Duration(partsAgo) * partLength)
		c.Uptime.Parts = append(c.Uptime.Parts, barPart(report, from, from.Add(partLength)))
	}
	if caveat := report.Caveat(); caveat != "" {
		c.Notices = []notice{{unknown, capital(caveat) + "."}}
	}
	periods := report.Periods
	if len(periods) > shownPeriods && r.FormValue("periods") == "" {
		c.Buttons = []button{{Label: fmt.Sprintf("Show All %d Periods", len(periods)), Href: "?periods=all"}}
		periods = periods[len(periods)-shownPeriods:]
	}
	for _, p := range slices.Backward(periods[max(0, len(periods)-maxTableRows):]) {
		c.Head = []string{"Status", "Cause"} // Without a period, the card has no table at all.
		c.add(cell{Level: stateLevels[p.State], Text: capital(string(p.State)), Note: p.Length()},
			cell{Text: r.chargePage(r.scope.redact(p.Cause)), Note: timestamp(p.From)})
	}
	return c
}

// barPart is red for any outage, however short. Otherwise it shows the state that has lasted longest.
func barPart(report *availability.Report, from, to time.Time) notice {
	part, times := notice{Text: "From " + from.Local().Format("Jan 2 15:04")}, report.Between(from, to)
	var longest time.Duration
	// Down comes last, so that it wins even over a state that has lasted longer.
	for _, state := range []availability.State{
		availability.Up, availability.Stopped, availability.Unknown, availability.Down,
	} {
		d := times[state]
		if d <= 0 {
			continue
		}
		part.Text += fmt.Sprintf(", %s %s", state, phrase.Duration(d))
		if d >= longest || state == availability.Down {
			part.Level, longest = stateLevels[state], d
		}
	}
	return part
}

func (r servicePages) logCard(in service.Name) *card {
	c := &card{Title: "Application Log"}
	out, err := askContact(r.scope, service.GetOutput, in)
	var nodes []string
	for _, n := range out.Nodes {
		prefix := ""
		if len(out.Nodes) > 1 {
			prefix = n.Node + ": "
		}
		for _, text := range n.Lines {
			c.Lines = append(c.Lines, line{Text: r.chargePage(r.scope.redact(prefix + text))})
		}
		if n.Error == "" {
			nodes = append(nodes, n.Node)
		} else {
			text := fmt.Sprintf("Could not read the log on %s: %s.", n.Node, n.Error)
			c.Notices = append(c.Notices, notice{unknown, r.scope.redact(text)})
		}
	}
	switch {
	case err != nil:
		c.Notices = []notice{{unknown, r.scope.redact(sentence(err))}}
	case out.Withheld:
		c.Help = "Only users who may run or configure this service can see its log."
	case c.Lines != nil:
		c.Help = "The last lines on " + list(nodes) + ". Reload the page for newer ones."
	case c.Notices == nil:
		c.Help = "No lines were found. Log files that the application writes itself are not shown here."
	}
	return c
}
