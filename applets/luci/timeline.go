// This file has the page Timeline, which shows the cluster's events as a diagram and as a list. The diagram has a
// row (lane) for each node, and a column for each moment. Related events are folded into one entry, shown as a mark.
//
// Three types sound alike. A status.Mark is a single event, and a status.Entry is one or more of them folded together.
// A mark is either of these, made ready for the template.

package luci

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
)

// marks returns the cluster's events without its secrets, oldest first. They come from the histories of the nodes.
func (r *clusterScope) marks() ([]status.Mark, error) {
	marks, err := askContact(r, nodeview.Timeline, none{})
	marks = status.Newest(marks)
	for i, e := range marks {
		marks[i].Text, marks[i].Why = r.redact(e.Text), r.redact(e.Why)
	}
	return marks, err
}

// mark is an entry of the timeline: an event, or several that are folded.
type mark struct {
	ID, Time, Day, Lane, Kind, Subject, Text, Why, Href string
	Level                                               level
	// Times is how often it happened.
	Times int
	// Folded holds the events, newest first, if there are several. Summary opens their list.
	Folded  []mark
	Summary string
}

// moment is a column of the timeline: events of one kind that happened together.
type moment struct {
	// Time and After are the heading. After is the time since the previous moment, or else the day.
	Time, After string
	Marks       map[string][]mark // by lane
	kind        status.MarkKind
	began       time.Time
}

const (
	// clusterLane is for events that belong to no node, or to several.
	clusterLane = "Cluster"
	// maxLanes and drawnMarks bound the diagram; the list below it has everything. Ours: what fits on a screen.
	maxLanes   = 6
	drawnMarks = 40
)

func (r overviewPages) timelinePage() error {
	p := &page{
		Title: "Timeline", Lead: "What happened to the nodes, the services and the configuration, and why.",
		Tab: "timeline", Live: true, Search: "Find a node, service or user",
	}
	events, err := r.scope.marks()
	if err != nil {
		p.Notices = []notice{{unknown, sentence(err)}}
		return r.show(p)
	}
	if status.IsFull(events) {
		p.Lead += " Older events are left out."
	}
	entries := status.Fold(slices.DeleteFunc(events, func(e status.Mark) bool {
		return !matches(r.FormValue("q"), e.Node, e.Service, e.Text)
	}))
	from, to := r.pageRange(p, len(entries))
	// entries has the oldest first, but the first page shows the newest. So count from the end.
	entries = entries[len(entries)-to : len(entries)-from]
	marks, ids := make([]mark, len(entries)), map[string]bool{}
	for i, e := range entries {
		marks[i] = entryMark(e)
		for ids[marks[i].ID] { // The ID of an HTML element must be unique.
			marks[i].ID += "x"
		}
		ids[marks[i].ID] = true
		if e.Version > 0 { // The event is a new version of cluster.conf.
			marks[i].Href = r.scope.link("versions", strconv.Itoa(e.Version)).Href
		}
	}
	first := max(0, len(marks)-drawnMarks)
	lanes, moments := r.diagram(entries[first:], marks[first:])
	slices.Reverse(marks)
	p.template, p.Data = "timeline", map[string]any{"Lanes": lanes, "Moments": moments, "Marks": marks}
	return r.show(p)
}

// plainMark returns the mark for one event, without an ID.
func plainMark(e status.Mark) mark {
	at := e.Time.Local()
	if e.Version > 0 {
		e.Service = fmt.Sprint("version ", e.Version)
	}
	return mark{
		Time: at.Format("15:04:05.0"), Day: at.Format("2 Jan"), Lane: cmp.Or(e.Node, clusterLane),
		Level: levelOf(e.Level), Kind: strings.ReplaceAll(string(e.Kind), "-", " "), Subject: e.Service,
		Text: e.Text, Why: e.Why,
	}
}

// entryMark returns the mark for an entry, which has at least one event. The ID comes from the oldest event, so that
// it stays the same while later ones are folded in.
func entryMark(e status.Entry) mark {
	m, first := plainMark(e.Mark), e.Marks[0]
	m.ID = elementID(fmt.Sprint(first.Time.UnixMilli(), first.Node, first.Text))
	m.Times, m.Subject = e.Times, cmp.Or(e.Subjects, m.Subject)
	if len(e.Marks) == 1 {
		return m
	}
	for _, one := range slices.Backward(e.Marks) {
		if one.Why == e.Why { // The entry shows this reason already.
			one.Why = ""
		}
		m.Folded = append(m.Folded, plainMark(one))
	}
	m.Summary = fmt.Sprintf("All %d events", len(e.Marks))
	if e.Times > 1 {
		m.Summary = fmt.Sprintf("%d times since %s", e.Times, first.Time.Local().Format("2 Jan 15:04:05"))
	}
	return m
}

// nodeLanes returns the nodes that get a lane, in the order of cluster.conf. In a large cluster, these are the nodes
// with the latest events. Events of a node itself are considered first, and then those of its services.
func (r overviewPages) nodeLanes(entries []status.Entry, marks []mark) (lanes []string) {
	nodes := nodeNames(r.scope.state.conf.Doc)
	if len(nodes) <= maxLanes {
		lanes = slices.Clone(nodes)
	}
	for _, ofNode := range []bool{true, false} {
		for i, m := range slices.Backward(marks) {
			isOfNode := entries[i].Service == ""
			if isOfNode != ofNode {
				continue
			}
			lacksLane := slices.Contains(nodes, m.Lane) && !slices.Contains(lanes, m.Lane)
			if lacksLane && len(lanes) < maxLanes {
				lanes = append(lanes, m.Lane)
			}
		}
	}
	return slices.DeleteFunc(nodes, func(n string) bool { return !slices.Contains(lanes, n) })
}

// diagram arranges marks by node and time. marks[i] shows entries[i], and the oldest comes first. The marks of a node
// without a lane go into clusterLane.
func (r overviewPages) diagram(entries []status.Entry, marks []mark) (lanes []string, moments []*moment) {
	lanes = r.nodeLanes(entries, marks)
	last := &moment{} // Its time is zero, so the gap before the first mark is far more than an hour.
	for i, m := range marks {
		e := entries[i]
		gap := e.Time.Sub(last.began)
		sameMoment := i > 0 && e.Kind == last.kind && gap <= time.Second
		if !sameMoment {
			last = &moment{
				Time: e.Time.Local().Format(time.TimeOnly), After: m.Day, Marks: map[string][]mark{}, kind: e.Kind,
				began: e.Time,
			}
			moments = append(moments, last)
			// The heading has the time since the previous moment. The first one, or one after an hour, keeps the day.
			if gap < time.Minute {
				last.After = fmt.Sprintf("+%.1f s", max(gap, 0).Seconds())
			} else if gap < time.Hour {
				last.After = fmt.Sprintf("+%.0f min", gap.Minutes())
			}
		}
		if m.Lane != clusterLane && !slices.Contains(lanes, m.Lane) {
			m.Subject, m.Lane = cmp.Or(m.Subject, m.Lane), clusterLane
		}
		if !slices.Contains(lanes, m.Lane) { // This adds clusterLane when it gets its first mark.
			lanes = append(lanes, m.Lane)
		}
		last.Marks[m.Lane] = append(last.Marks[m.Lane], m)
	}
	return lanes, moments
}
