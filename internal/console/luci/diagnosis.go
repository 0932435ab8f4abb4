package luci

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/admin/doctor"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/console/ricci/client"
)

// mark is an event on the timeline.
type mark struct {
	ID, Time, Day, Lane, Kind, Service, Text, Why string
	Level                                         level
}

// moment is a column of the timeline: events of one kind that happened together.
type moment struct {
	Time, After string
	Marks       map[string][]mark // by lane
	kind        status.MarkKind
	began       time.Time
}

// clusterLane is for events that belong to no node.
const clusterLane = "Cluster"

func (r *request) timelinePage() error {
	p := &page{
		Title: "Timeline", Lead: "What happened on each node, and why. Time runs from left to right.", Tab: "timeline",
		Live: true, Search: "Find a node or service",
	}
	events, err := ask(r, r.state.contact, (*client.Client).Timeline)
	if err != nil {
		p.Notices = []notice{{unknown, sentence(err)}}
		return r.show(p)
	}
	for i, e := range events {
		events[i].Text, events[i].Why = r.redact(e.Text), r.redact(e.Why)
	}
	events = slices.DeleteFunc(events, func(e status.Mark) bool {
		return !matches(r.FormValue("q"), e.Node, e.Service, e.Text)
	})
	from, to := r.window(p, len(events))
	var marks []mark
	var moments []*moment
	lanes, last := nodeNames(r.state.conf.Doc), &moment{}
	for i, e := range events[len(events)-to : len(events)-from] {
		at := e.Time.Local()
		m := mark{ID: fmt.Sprint("e", i), Time: at.Format("15:04:05.0"), Day: at.Format("2 Jan"),
			Lane: cmp.Or(e.Node, clusterLane), Level: levelOf(e.Level),
			Kind: strings.ReplaceAll(string(e.Kind), "-", " "), Service: e.Service, Text: e.Text, Why: e.Why}
		if gap := at.Sub(last.began); i == 0 || e.Kind != last.kind || gap > time.Second {
			last = &moment{
				Time: at.Format(time.TimeOnly), After: m.Day, Marks: map[string][]mark{}, kind: e.Kind, began: at,
			}
			moments = append(moments, last)
			if gap < time.Minute {
				last.After = fmt.Sprintf("+%.1f s", gap.Seconds())
			} else if gap < time.Hour {
				last.After = fmt.Sprintf("+%.0f min", gap.Minutes())
			}
		}
		if !slices.Contains(lanes, m.Lane) {
			lanes = append(lanes, m.Lane)
		}
		last.Marks[m.Lane], marks = append(last.Marks[m.Lane], m), append(marks, m)
	}
	slices.Reverse(marks)
	p.template, p.Data = "timeline", map[string]any{"Lanes": lanes, "Moments": moments, "Marks": marks}
	return r.show(p)
}

// logRow is what each node has logged in one second.
type logRow struct {
	Time  time.Time
	Nodes [][]client.LogLine
	// lines and their columns become Nodes only for the rows that are shown: each has a cell for each node.
	lines   []client.LogLine
	columns []int
}

func (r *request) logsPage() error {
	ages := []option{{"10m", "10 Minutes"}, {"1h", "1 Hour"}, {"5h", "5 Hours"}, {"24h", "1 Day"}}
	age, words := r.FormValue("age"), r.FormValue("q")
	if labelOf(ages, age) == "" {
		age = "1h"
	}
	p := &page{
		Title: "Logs", Lead: "All nodes side by side, newest first.", Tab: "logs", Sub: tabs("?age=", age, ages),
		Search: "Search the logs", template: "logs",
	}
	peers := r.state.peers
	logs := make([]client.Log, len(peers))
	errs := inParallel(len(peers), func(i int) (err error) {
		logs[i], err = ask(r, peers[i], func(c *client.Client, ctx context.Context) (client.Log, error) {
			return c.Log(ctx, must(time.ParseDuration(age)), words)
		})
		return err
	})
	var rows []*logRow
	bySecond, hide := map[int64]*logRow{}, r.redact
	for i, log := range logs {
		if errs[i] != nil {
			p.Notices = append(p.Notices, notice{unknown, sentence(errs[i])})
		}
		for _, text := range log.LeftOut {
			p.Notices = append(p.Notices, notice{busy, "Node " + peers[i].Name + ": " + hide(text) + "."})
		}
		for _, l := range slices.Backward(log.Lines) {
			l.Text = hide(l.Text)
			if !matches(words, l.Program, l.Text) {
				continue
			}
			row := bySecond[l.Time.Unix()]
			if row == nil {
				row = &logRow{Time: l.Time.Local()}
				bySecond[l.Time.Unix()], rows = row, append(rows, row)
			}
			row.lines, row.columns = append(row.lines, l), append(row.columns, i)
		}
	}
	slices.SortFunc(rows, func(a, b *logRow) int { return b.Time.Compare(a.Time) })
	rows = paginate(r, p, rows)
	for _, row := range rows {
		row.Nodes = make([][]client.LogLine, len(peers))
		for i, column := range row.columns {
			row.Nodes[column] = append(row.Nodes[column], row.lines[i])
		}
	}
	p.Data = map[string]any{"Nodes": peers, "Rows": rows}
	return r.show(p)
}

// doctorLimit bounds the checks on a node. They include the fence devices.
const doctorLimit = time.Minute

func (r *request) doctorPage() error {
	ctx, cancel := context.WithTimeout(r.Context(), doctorLimit)
	defer cancel()
	peers := r.state.peers
	found := make([][]doctor.Finding, len(peers))
	errs := inParallel(len(peers), func(i int) (err error) {
		err = peers[i].reachable()
		if err == nil {
			found[i], err = peers[i].client.Doctor(ctx)
		}
		return err
	})
	table := &card{Head: []string{"Result", "Check", "Finding", "Nodes"}}
	p := &page{
		Title: "Doctor", Lead: `What "haobox doctor" finds on each node, the worst first.`, Tab: "doctor",
		Cards: []*card{table}, Buttons: []button{{Label: "Check Again", Href: r.url("doctor")}},
	}
	var distinct []doctor.Finding
	nodes := map[doctor.Finding][]string{}
	for i, all := range found {
		if errs[i] != nil {
			p.Notices = append(p.Notices, notice{unknown, sentence(errs[i])})
		}
		for _, f := range all {
			nodes[f] = append(nodes[f], peers[i].Name)
			if len(nodes[f]) == 1 {
				distinct = append(distinct, f)
			}
		}
	}
	verdicts := map[doctor.Verdict]cell{
		doctor.Problem: {Level: bad, Text: "Problem"}, doctor.Warning: {Level: busy, Text: "Warning"},
		doctor.OK: {Level: good, Text: "OK"},
	}
	for _, f := range distinct {
		verdict, known := verdicts[f.Verdict]
		if !known {
			verdict = cell{Level: unknown, Text: "Unknown"}
		}
		table.add(verdict, cell{Text: f.Check}, cell{Text: r.redact(f.Text), Note: r.redact(f.Fix)},
			cell{Text: list(nodes[f])})
	}
	slices.SortStableFunc(table.Rows, func(a, b []cell) int {
		return cmp.Compare(b[0].Level.urgency(), a[0].Level.urgency())
	})
	return r.show(p)
}
