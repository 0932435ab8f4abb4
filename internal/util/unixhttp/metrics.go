package unixhttp

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
)

// Metrics is a page in the text format 0.0.4 of Prometheus.
type Metrics struct {
	bytes.Buffer
	family string
}

// Family begins a metric: a counter if its name ends in _total, otherwise a gauge.
func (m *Metrics) Family(name, help string) *Metrics {
	kind := "gauge"
	if strings.HasSuffix(name, "_total") {
		kind = "counter"
	}
	m.begin(name, kind, help)
	return m
}

// Sample adds a number or a bool to the last Family. labels are pairs of name and value.
func (m *Metrics) Sample(value any, labels ...string) { m.Part("", value, labels...) }

// Part is Sample with a suffix on the metric's name, such as _bucket.
func (m *Metrics) Part(suffix string, value any, labels ...string) {
	switch value {
	case true:
		value = 1
	case false:
		value = 0
	}
	var pairs []string
	for i := 0; i+1 < len(labels); i += 2 {
		pairs = append(pairs, labels[i]+`="`+escape(labels[i+1])+`"`)
	}
	m.WriteString(m.family + suffix)
	if pairs != nil {
		m.WriteString("{" + strings.Join(pairs, ",") + "}")
	}
	fmt.Fprintf(m, " %v\n", value)
}

// Histogram begins a metric whose samples are added with Part.
func (m *Metrics) Histogram(name, help string) { m.begin(name, "histogram", help) }

func (m *Metrics) begin(name, kind, help string) {
	m.family = name
	fmt.Fprintf(m, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
}

// LabelAll puts a label in front of the others in every sample so far, also in those of appended pages.
func (m *Metrics) LabelAll(name, value string) {
	text, pair := m.String(), name+`="`+escape(value)+`"`
	m.Reset()
	for line := range strings.Lines(text) {
		switch end := strings.IndexAny(line, "{ "); {
		case end < 0 || line[0] == '#':
			m.WriteString(line)
		case line[end] == '{':
			m.WriteString(line[:end] + "{" + pair + "," + line[end+1:])
		default:
			m.WriteString(line[:end] + "{" + pair + "}" + line[end:])
		}
	}
}

// escape escapes the value of a label.
func escape(s string) string {
	s = strings.ReplaceAll(s, `\`, `\\`)
	return strings.ReplaceAll(strings.ReplaceAll(s, `"`, `\"`), "\n", `\n`)
}

// Reply answers with the page.
func (m *Metrics) Reply(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	w.Write(m.Bytes())
}
