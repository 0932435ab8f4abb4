package sim

import (
	"bufio"
	"fmt"
	"html"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/internal/cluster"
)

// Report sums up many runs of the simulation. Each run follows from a seed, and the same seed repeats it.
type Report struct {
	// Seeds is the number of runs.
	Seeds      int           `json:"seeds"`
	Hours      float64       `json:"hours"` // of all runs together
	Faults     int           `json:"faults"`
	Services   []SummaryLine `json:"services"`
	Violations []Violation   `json:"violations"`
	// Failures are runs that ended too early (Result.Failure); nothing else
	// counts them.
	Failures []Violation `json:"failures,omitempty"`
	// Disk sums up the quorum disk; nil if none was played.
	Disk *disksim.Stats `json:"disk,omitempty"`
	// Losses says what comes of the loss of each z/VM system (LoseSystems).
	Losses []Loss `json:"zvm_losses,omitempty"`
	// Sites says what comes of the loss of each site and link (LoseSites).
	Sites []SiteLoss `json:"site_losses,omitempty"`
	// Assumed is what was not simulated, one line each (Assumptions).
	Assumed []string `json:"assumed,omitempty"`
}

// SummaryLine is a service over all runs.
type SummaryLine struct {
	Name string `json:"name"`
	// Availability is 0 to 1.
	Availability float64 `json:"availability"`
	Outages      int     `json:"outages"`
	// Longest outage in seconds, and the seed that had it.
	Longest     float64 `json:"longest_seconds"`
	LongestSeed uint64  `json:"longest_seed"`
	Moves       int     `json:"moves"`

	up, total time.Duration
}

// Violation is something that must never happen and did.
type Violation struct {
	Seed uint64 `json:"seed"`
	Text string `json:"text"`
}

// Add adds a run, which must not have been stopped early (Result.Stopped). The caller adds runs in the order of their
// seeds, so that the same runs always give the same report.
func (r *Report) Add(x *Result) {
	if x.Failure != "" {
		r.Failures = append(r.Failures, Violation{x.Seed, x.Failure})
		return
	}
	r.Seeds++
	r.Hours += x.Length.Hours()
	r.Faults += x.Faults
	if x.Disk != nil {
		if r.Disk == nil {
			r.Disk = &disksim.Stats{}
		}
		r.Disk.Add(*x.Disk)
	}
	for _, v := range x.Violations {
		r.Violations = append(r.Violations, Violation{x.Seed, v})
	}
	for _, s := range x.Services {
		i := slices.IndexFunc(r.Services, func(l SummaryLine) bool { return l.Name == s.Name })
		if i < 0 {
			i = len(r.Services)
			r.Services = append(r.Services, SummaryLine{Name: s.Name})
		}
		l := &r.Services[i]
		l.up, l.total = l.up+s.Up, l.total+s.Total
		if l.total > 0 {
			l.Availability = float64(l.up) / float64(l.total)
		}
		if s.Longest.Seconds() > l.Longest {
			l.Longest, l.LongestSeed = s.Longest.Seconds(), x.Seed
		}
		l.Outages += s.Outages
		l.Moves += s.Moves
	}
}

// addLosses plays the loss of each z/VM system, site and link. These runs do not count toward the availability.
func (r *Report) addLosses(cfg Config) {
	var results []*Result
	r.Losses, results = LoseSystems(cfg)
	r.addBrokenRules(results, "when a z/VM system was lost")
	r.Sites, results = LoseSites(cfg)
	r.addBrokenRules(results, "when a site or its link was lost")
}

func (r *Report) addBrokenRules(results []*Result, when string) {
	for _, x := range results {
		if x.Failure != "" {
			r.Failures = append(r.Failures, Violation{x.Seed, when + ", " + x.Failure})
		}
		for _, v := range x.Violations {
			r.Violations = append(r.Violations, Violation{x.Seed, v + ", " + when})
		}
	}
}

// Text writes the report for people.
func (r *Report) Text(w io.Writer) error {
	b := bufio.NewWriter(w)
	fmt.Fprintf(b, "%d runs, %s of the cluster's life, %d faults\n\n", r.Seeds, span(r.Hours), r.Faults)
	if len(r.Assumed) > 0 {
		fmt.Fprintf(b, "In it:\n  %s\n\n", strings.Join(r.Assumed, "\n  "))
	}
	fmt.Fprintf(b, "%-24s %13s %8s %15s %7s\n", "Service", "Availability", "Outages", "Longest (seed)", "Moves")
	for _, s := range r.Services {
		longest := fmt.Sprintf("%v (%d)", time.Duration(s.Longest*float64(time.Second)).Round(100*time.Millisecond),
			s.LongestSeed)
		fmt.Fprintf(b, "%-24s %11.4f %% %8d %15s %7d\n", s.Name, 100*s.Availability, s.Outages, longest, s.Moves)
	}
	if d := r.Disk; d != nil {
		fmt.Fprintf(b,
			"\nQuorum disk: %d of the faults, masters elected %d times, notices of eviction written %d times\n",
			d.Faults, d.Masters, d.Evictions)
	}
	if len(r.Losses) > 0 {
		fmt.Fprintln(b, "\nWhen a z/VM system fails for good:")
	}
	for _, l := range r.Losses {
		fmt.Fprintf(b, "  %s\n", l)
	}
	if len(r.Sites) > 0 {
		fmt.Fprintln(b, "\nWhen a site or its link fails for good:")
	}
	for _, l := range r.Sites {
		fmt.Fprintf(b, "  %s\n    Status had said: %s\n", l, l.Promise)
	}
	for _, f := range r.Failures {
		fmt.Fprintf(b, "\nThe simulation itself failed with seed %d, %s\n", f.Seed, f.Text)
	}
	if r.Seeds == 0 {
		return b.Flush()
	}
	if len(r.Violations) == 0 {
		fmt.Fprintln(b, "\nNothing happened that must not happen.")
	} else {
		fmt.Fprintln(b, "\nThis must never happen, and did:")
		for _, v := range r.Violations {
			fmt.Fprintf(b, "  seed %d at %s\n", v.Seed, v.Text)
		}
	}
	return b.Flush()
}

// span returns a number of hours in the largest unit of which it has at least two.
func span(hours float64) string {
	switch {
	case hours >= 2*24*365:
		return fmt.Sprintf("%.1f years", hours/24/365)
	case hours >= 2*24:
		return fmt.Sprintf("%.1f days", hours/24)
	}
	return fmt.Sprintf("%.1f hours", hours)
}

// String is the line as a timeline shows it.
func (l Line) String() string {
	who := "      "
	if l.Node != 0 {
		who = fmt.Sprintf("node%-2d", l.Node)
	}
	mark := " "
	if l.Fault {
		mark = "*"
	}
	return fmt.Sprintf("%10.3f %s %s %s", l.At.Seconds(), who, mark, l.Text)
}

// Timeline writes what happened in a run that was traced.
func (r *Result) Timeline(w io.Writer) error {
	b := bufio.NewWriter(w)
	fmt.Fprintf(b, "seed %d: seconds, node, and what happened; * is the simulation's doing\n", r.Seed)
	for _, l := range r.Lines {
		fmt.Fprintln(b, l)
	}
	return b.Flush()
}

// These are the measures of a chart, in pixels.
const (
	chartLeft       = 140 // The names of the nodes are to the left of the lanes.
	chartWidth      = 1200
	chartRowHeight  = 16
	chartLaneGap    = 6
	legendRowHeight = 14
	legendItemWidth = 150
)

// legendColumns is how many services one row of the legend names.
const legendColumns = 8

// svgChart draws one run. Time goes from left to right.
type svgChart struct {
	out   *bufio.Writer
	run   *Result
	names map[cluster.NodeID]string
	// nodes are in the order of their lanes, and services in that of their rows within a lane.
	nodes    []cluster.NodeID
	services []string
	// top is where the first lane begins, below the title and the legend.
	top, laneHeight, height int
}

// SVG draws a traced run: a lane for each node, in it a row for each service
// that ran there, and behind them when the node was off or frozen. names are
// those of the nodes.
func (r *Result) SVG(w io.Writer, names map[cluster.NodeID]string) error {
	const headerHeight, lanePadding, axisHeight = 60, 14, 40
	c := svgChart{out: bufio.NewWriter(w), run: r, names: names, nodes: slices.Sorted(maps.Keys(names))}
	for _, s := range r.Services {
		c.services = append(c.services, s.Name)
	}
	extraLegendRows := (len(c.services) - 1) / legendColumns
	c.top = headerHeight + extraLegendRows*legendRowHeight
	c.laneHeight = chartRowHeight*len(c.services) + lanePadding
	c.height = c.top + c.laneHeight*len(c.nodes) + axisHeight

	c.drawHeader()
	c.drawLanes()
	const nodeStates, serviceBars = true, false
	c.drawSpans(nodeStates) // These come first, so that the services are drawn over them.
	c.drawSpans(serviceBars)
	c.drawFaults()
	c.drawAxis()
	fmt.Fprintln(c.out, "</svg>")
	return c.out.Flush()
}

// x returns the horizontal position of a moment of the run.
func (c svgChart) x(d time.Duration) float64 {
	return chartLeft + chartWidth*d.Seconds()/max(c.run.Length, time.Second).Seconds()
}

func (c svgChart) laneTop(lane int) int { return c.top + lane*c.laneHeight }

// drawHeader opens the document, and draws the title and the legend.
func (c svgChart) drawHeader() {
	fmt.Fprintf(c.out, "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"%d\" height=\"%d\" "+
		"font-family=\"sans-serif\" font-size=\"11\">\n", chartLeft+chartWidth+20, c.height)
	fmt.Fprintf(c.out, "<rect width=\"100%%\" height=\"100%%\" fill=\"#ffffff\"/>\n"+
		"<text x=\"10\" y=\"20\" font-size=\"15\">seed %d, %v, %d faults</text>\n",
		c.run.Seed, c.run.Length, c.run.Faults)
	for i, s := range c.services {
		column, row := i%legendColumns, i/legendColumns
		x, y := chartLeft+column*legendItemWidth, 28+row*legendRowHeight
		fmt.Fprintf(c.out, "<rect x=\"%d\" y=\"%d\" width=\"10\" height=\"10\" fill=\"%s\"/>"+
			"<text x=\"%d\" y=\"%d\">%s</text>\n", x, y, color(i), x+14, y+9, html.EscapeString(s))
	}
}

func (c svgChart) drawLanes() {
	for lane, id := range c.nodes {
		y := c.laneTop(lane)
		fmt.Fprintf(c.out, "<rect x=\"%d\" y=\"%d\" width=\"%d\" height=\"%d\" fill=\"#f2f4f7\"/>\n"+
			"<text x=\"10\" y=\"%d\" font-size=\"13\">%s</text>\n",
			chartLeft, y, chartWidth, c.laneHeight-chartLaneGap, y+c.laneHeight/2, html.EscapeString(c.names[id]))
	}
}

// drawSpans draws either the times in which nodes were off or frozen, or those in which services ran.
func (c svgChart) drawSpans(nodeStates bool) {
	const minWidth = 0.5 // The shortest span must still be visible.
	for _, s := range c.run.Spans {
		lane := slices.Index(c.nodes, s.Node)
		row := slices.Index(c.services, s.What)
		isNodeState := row < 0 // "off" or "frozen"
		if lane < 0 || isNodeState != nodeStates {
			continue
		}
		y, height, fill := c.laneTop(lane), c.laneHeight-chartLaneGap, "#444b57"
		switch {
		case !isNodeState:
			y, height, fill = y+4+row*chartRowHeight, chartRowHeight-3, color(row)
		case s.What == "frozen":
			fill = "#9fc5f8"
		}
		fmt.Fprintf(c.out, "<rect x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\" fill=\"%s\">"+
			"<title>%s on %s, %v to %v</title></rect>\n",
			c.x(s.From), y, max(c.x(s.To)-c.x(s.From), minWidth), height, fill,
			html.EscapeString(s.What), html.EscapeString(c.names[s.Node]),
			s.From.Round(time.Millisecond), s.To.Round(time.Millisecond))
	}
}

// drawFaults draws a dot for each fault and violation, on the lane of its node or else above all lanes.
func (c svgChart) drawFaults() {
	for _, l := range c.run.Lines {
		if !l.Fault {
			continue
		}
		y := c.top - 8
		lane := slices.Index(c.nodes, l.Node)
		if lane >= 0 {
			y = c.laneTop(lane) - 1
		}
		fill := "#c0392b"
		if strings.HasPrefix(l.Text, "VIOLATION") {
			fill = "#ff00ff"
		}
		fmt.Fprintf(c.out, "<circle cx=\"%.1f\" cy=\"%d\" r=\"3\" fill=\"%s\"><title>%v %s</title></circle>\n",
			c.x(l.At), y, fill, l.At.Round(time.Millisecond), html.EscapeString(l.Text))
	}
}

func (c svgChart) drawAxis() {
	const intervals = 10
	for i := range intervals + 1 {
		d := c.run.Length * time.Duration(i) / intervals
		fmt.Fprintf(c.out, "<text x=\"%.1f\" y=\"%d\" text-anchor=\"middle\" fill=\"#555\">%v</text>\n",
			c.x(d), c.height-16, d.Round(time.Second))
	}
}

func color(i int) string {
	colors := [...]string{"#2e7d32", "#1565c0", "#ef6c00", "#6a1b9a", "#00838f", "#ad1457", "#827717", "#4e342e"}
	return colors[i%len(colors)]
}
