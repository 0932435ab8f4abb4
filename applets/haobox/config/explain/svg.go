package explain

import (
	"bufio"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Sizes are in SVG user units, which a browser shows as pixels.
const (
	margin     = 24
	padding    = 10
	lineRoom   = 18 // height of a line of text
	titleRoom  = 60
	labelWidth = 300
	cellWidth  = 170
	rowHeight  = 2*lineRoom + padding
	leastWidth = 720 // for the title and the legend
	maxFence   = 3   // methods in the head of a column

	// SVG places a text by its baseline. These are its distances from the top of the title and the middle of a cell.
	titleBaseline = 14
	cellBaseline  = 4
)

// style has the CSS classes. c1 to c3 shade a cell by the rank of its node in the failover domain, and c0 is for a
// node without a rank. "on" is the white text on the dark c1; "off" needs no rule.
const style = `text { font: 13px sans-serif; fill: #1c2430 }
.head { font-weight: bold } .title { font-size: 18px; font-weight: bold }
.note { fill: #535d6b } .bad { fill: #b3261e; font-weight: bold } .on { fill: #fff }
.page { fill: #fff } .node { fill: #eef1f5 } line { stroke: #dde2e8 }
.c0 { fill: #fff; stroke: #aab3bf; stroke-dasharray: 3 3 } ` +
	`.c1 { fill: #1f5fae } .c2 { fill: #a9c9f0 } .c3 { fill: #e0ecfa }`

// SVG draws the Matrix: a column for each node, with its votes and fence devices,
// and a row for each service. The same page gives the same bytes.
func (p *Page) SVG(w io.Writer) error {
	m := p.Matrix
	methods := 1
	for _, c := range m.Columns {
		methods = max(methods, min(len(c.Fence), maxFence))
	}
	headHeight := (2+methods)*lineRoom + padding
	top := margin + titleRoom + headHeight + padding/2
	right, bottom := margin+labelWidth+len(m.Columns)*cellWidth, top+len(m.Rows)*rowHeight
	width, height := max(right+margin, leastWidth), bottom+2*margin
	title := xmldoc.Escape(fmt.Sprintf("Cluster %s, version %d", cut(p.Cluster, 32), p.Version))

	d := drawing{bufio.NewWriter(w)}
	fmt.Fprintf(d,
		`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]d" viewBox="0 0 %[1]d %[2]d" role="img">`+
			"\n", width, height)
	fmt.Fprintf(d, "<title>%s</title>\n<style>\n%s\n</style>\n", title, style)
	d.rect("page", 0, 0, width, height)
	fmt.Fprintf(d, `<text class="title" x="%d" y="%d">%s</text>`+"\n", margin, margin+titleBaseline, title)
	d.text("note", margin, margin+2*lineRoom, width-2*margin, p.votes())
	for i, c := range m.Columns {
		d.column(c, margin+labelWidth+i*cellWidth, margin+titleRoom, headHeight)
	}
	for i, r := range m.Rows {
		d.row(r, top+i*rowHeight, right)
	}
	legend := "Choices come from the failover domain. A service never runs where its cell is empty."
	if len(m.Rows) == 0 {
		legend = "There are no services."
	}
	d.text("note", margin, bottom+margin, width-2*margin, legend)
	_, _ = d.WriteString("</svg>\n")
	return d.Flush()
}

// votes is the line below the title.
func (p *Page) votes() string {
	text := fmt.Sprintf("Quorum is %d of %s.", p.Quorum.Quorum, phrase.Count(p.Quorum.Expected, "expected vote"))
	if p.Quorum.TwoNode {
		text = "Two-node mode: one vote is quorum."
	}
	if p.Disk != nil {
		text += fmt.Sprintf(" The quorum disk (%s) has %s.", p.Disk.Where, phrase.Count(p.Disk.Votes, "vote"))
	}
	return text
}

// drawing writes SVG elements. Its methods ignore errors, because the Writer keeps the first one for Flush.
type drawing struct{ *bufio.Writer }

// column draws the head of a node's column. The last line has all fence methods that get no line of their own.
func (d drawing) column(c Column, x, y, height int) {
	const room = cellWidth - 2*padding
	d.rect("node", x, y, cellWidth-padding/2, height)
	x += padding
	d.text("head", x, y+lineRoom, room, c.Name)
	d.text("note", x, y+2*lineRoom, room, fmt.Sprintf("node %d, %s", c.ID, phrase.Count(c.Votes, "vote")))
	if len(c.Fence) == 0 {
		d.text("bad", x, y+3*lineRoom, room, "cannot be fenced")
	}
	word := "fence: "
	for i, devices := range c.Fence[:min(len(c.Fence), maxFence)] {
		if i == maxFence-1 {
			devices = strings.Join(c.Fence[i:], ", ")
		}
		d.text("note", x, y+(3+i)*lineRoom, room, word+devices)
		word = "then: "
	}
}

// row draws a service: its name, and a cell for each node that may run it.
func (d drawing) row(r Row, y, right int) {
	notes := append(slices.Clone(r.Addresses), "recovery: "+r.Recovery)
	if !r.Autostart {
		notes = append(notes, "no autostart")
	}
	d.text("head", margin, y+lineRoom, labelWidth-padding, r.Name)
	d.text("note", margin, y+2*lineRoom, labelWidth-padding, strings.Join(notes, ", "))
	for i, c := range r.Cells {
		if !c.Allowed {
			continue
		}
		x, class := margin+labelWidth+i*cellWidth, "off"
		if c.Choice == 1 {
			class = "on"
		}
		d.rect(fmt.Sprint("c", min(c.Choice, 3)), x, y+padding/2, cellWidth-padding/2, rowHeight-padding)
		d.text(class, x+padding, y+rowHeight/2+cellBaseline, cellWidth-2*padding, c.String())
	}
	fmt.Fprintf(d, `<line x1="%d" y1="%d" x2="%d" y2="%[2]d"/>`+"\n", margin, y+rowHeight, right-padding/2)
}

func (d drawing) rect(class string, x, y, width, height int) {
	fmt.Fprintf(d, `<rect class="%s" x="%d" y="%d" width="%d" height="%d" rx="6"/>`+"\n", class, x, y, width, height)
}

// text writes a line. One that is wider than room is cut, and gets a tooltip.
func (d drawing) text(class string, x, y, room int, s string) {
	tooltip := ""
	if short := fit(s, room, class == "head"); short != s {
		tooltip, s = "<title>"+xmldoc.Escape(cut(s, hoverMax))+"</title>", short
	}
	fmt.Fprintf(d, `<text class="%s" x="%d" y="%d">%s%s</text>`+"\n", class, x, y, tooltip, xmldoc.Escape(s))
}

// hoverMax is how many characters of a name that does not fit are kept.
const hoverMax = 300

// cut shortens a text to a number of characters, including the ellipsis that it then ends with.
func cut(s string, most int) string {
	if r := []rune(s); len(r) > most {
		return string(r[:most-1]) + "…"
	}
	return s
}

// fit cuts a text to a width in pixels.
func fit(s string, pixels int, bold bool) string {
	room, dots := pixels*10, runeWidth('…', bold) // These are tenths of a pixel.
	used, end := 0, 0                             // end: where the last rune ends that leaves room for the dots
	for i, r := range s {
		if used+dots <= room {
			end = i
		}
		used += runeWidth(r, bold)
		if used > room {
			return s[:end] + "…"
		}
	}
	return s
}

// runeWidth is about how wide a character is, in tenths of a pixel: that of DejaVu
// Sans and Verdana at 13 pixels, the widest of the common fonts.
func runeWidth(r rune, bold bool) int {
	w := 79
	switch {
	case strings.ContainsRune("iljI.,:;'|! \u00a0", r):
		w = 42
	case strings.ContainsRune("tfr_()[]/\\-", r):
		w = 54
	case strings.ContainsRune("mwMW@%…", r):
		w = 130
	case strings.ContainsRune("BCEFJKLPRSTVXYZ", r):
		w = 85
	case r >= 'A' && r <= 'Z':
		w = 100
	case r >= 0x2e80: // Chinese, Japanese, Korean and what is as wide
		w = 130
	}
	if bold {
		w += w / 8
	}
	return w
}
