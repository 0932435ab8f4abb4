package ctl

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
)

// Metrics is a page in the text format 0.0.4 of Prometheus (docs/adr/0016). As the
// argument out of Client.Do, it gets the page of another daemon appended.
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
	m.family = name
	fmt.Fprintf(m, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, kind)
	return m
}

// Sample adds a number or a bool to the last Family. labels are pairs of name and value.
func (m *Metrics) Sample(value any, labels ...string) {
	switch value {
	case true:
		value = 1
	case false:
		value = 0
	}
	var pairs []string
	for i := 0; i+1 < len(labels); i += 2 {
		pairs = append(pairs, labels[i]+`="`+Label(labels[i+1])+`"`)
	}
	m.WriteString(m.family)
	if pairs != nil {
		m.WriteString("{" + strings.Join(pairs, ",") + "}")
	}
	fmt.Fprintf(m, " %v\n", value)
}

// Label escapes the value of a label.
func Label(s string) string { return strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`).Replace(s) }

// Reply answers with the page.
func (m *Metrics) Reply(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
	w.Write(m.Bytes())
}
