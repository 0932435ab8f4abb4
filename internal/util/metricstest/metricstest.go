// Package metricstest reads pages in the text format 0.0.4 of Prometheus strictly, for tests.
package metricstest

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// Family is a metric with the names of its labels.
type Family struct {
	Kind   string
	Labels map[string]bool
}

// Parse returns the metrics of a page by name, and each way in which the page breaks the format.
func Parse(text string) (families map[string]*Family, faults []string) {
	families = map[string]*Family{}
	name := regexp.MustCompile(`^[a-z][a-z0-9_]*$`)
	sample := regexp.MustCompile(`^([a-z][a-z0-9_]*)(?:\{((?:[a-z][a-z0-9_]*="(?:[^"\\\n]|\\[\\n"])*",?)*)\})? (\S+)$`)
	label := regexp.MustCompile(`([a-z][a-z0-9_]*)="((?:[^"\\\n]|\\[\\n"])*)"`)
	bad := func(line, format string, args ...any) {
		faults = append(faults, line+": "+fmt.Sprintf(format, args...))
	}
	// seen has the samples so far, and helped is the name in the last HELP line.
	seen, helped := map[string]bool{}, ""
	var current *Family
	currentName := ""
	// These have the value and the labels of the last bucket of each histogram series.
	last, lastSet := map[string]float64{}, map[string]string{}
	if !strings.HasSuffix(text, "\n") {
		bad("the end", "no line end")
	}
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if rest, ok := strings.CutPrefix(line, "# HELP "); ok {
			n, help, _ := strings.Cut(rest, " ")
			helped = n
			wellFormed := name.MatchString(n) && help != ""
			if !wellFormed || families[n] != nil {
				bad(line, "a name, a help, once")
			}
			continue
		}
		if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
			n, kind, _ := strings.Cut(rest, " ")
			if n != helped || !fitsName(kind, n) {
				bad(line, "after its help, of a kind that fits the name")
			}
			current, currentName = &Family{kind, map[string]bool{}}, n
			families[n] = current
			continue
		}
		f := sample.FindStringSubmatch(line)
		if f == nil || current == nil {
			bad(line, "no sample")
			continue
		}
		n, suffix := f[1], ""
		if current.Kind == "histogram" {
			n = strings.TrimSuffix(strings.TrimSuffix(strings.TrimSuffix(f[1], "_bucket"), "_sum"), "_count")
			suffix = strings.TrimPrefix(f[1], n)
		}
		if n != currentName {
			bad(line, "a sample of %s after the type of %s", n, currentName)
		}
		if seen[f[1]+"{"+f[2]] {
			bad(line, "twice")
		}
		seen[f[1]+"{"+f[2]] = true
		v, err := strconv.ParseFloat(f[3], 64)
		if err != nil {
			bad(line, "%v", err)
		}
		series := n
		for _, l := range label.FindAllStringSubmatch(f[2], -1) {
			current.Labels[l[1]] = true
			if l[1] != "le" {
				series += "," + l[0]
			}
		}
		switch suffix {
		case "_bucket":
			if v < last[series] {
				bad(line, "fewer than in the bucket before")
			}
			last[series], lastSet[series] = v, f[2]
		case "_count":
			if v != last[series] || !strings.Contains(lastSet[series], `le="+Inf"`) {
				bad(line, "not the last bucket, or that has an end")
			}
		}
	}
	return families, faults
}

// fitsName reports whether a metric may be of a kind. Only the names of counters end in _total.
func fitsName(kind, name string) bool {
	if strings.HasSuffix(name, "_total") {
		return kind == "counter"
	}
	return kind == "gauge" || kind == "histogram"
}
