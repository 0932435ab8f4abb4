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
	// Kind is the type in its TYPE line, such as "counter".
	Kind   string
	Labels map[string]bool
}

const (
	namePattern = `[a-z][a-z0-9_]*`
	// valuePattern is the text between the quotes of a label. Only a backslash, a quote and a newline are escaped.
	valuePattern = `(?:[^"\\\n]|\\[\\n"])*`
	labelPattern = namePattern + `="` + valuePattern + `"`
)

var (
	metricName = regexp.MustCompile(`^` + namePattern + `$`)
	// sampleLine matches `name{labels} value`, and captures these three parts. The braces may be missing.
	sampleLine = regexp.MustCompile(`^(` + namePattern + `)(?:\{((?:` + labelPattern + `,?)*)\})? (\S+)$`)
	// labelPair matches `name="value"`, and captures the name.
	labelPair = regexp.MustCompile(`(` + namePattern + `)="` + valuePattern + `"`)
)

// Parse returns the metrics of a page by name, and each way in which the page breaks the format.
func Parse(text string) (families map[string]*Family, faults []string) {
	p := parser{families: map[string]*Family{}, seen: map[string]bool{}, lastBucket: map[string]bucket{}}
	if !strings.HasSuffix(text, "\n") {
		p.addFault("the end", "no line end")
	}
	for line := range strings.Lines(text) {
		line = strings.TrimSuffix(line, "\n")
		if rest, ok := strings.CutPrefix(line, "# HELP "); ok {
			p.readHelp(line, rest)
		} else if rest, ok := strings.CutPrefix(line, "# TYPE "); ok {
			p.readType(line, rest)
		} else {
			p.readSample(line)
		}
	}
	return p.families, p.faults
}

// parser holds what Parse has read so far. Each metric must have a HELP line, a TYPE line and its samples, in that
// order.
type parser struct {
	families map[string]*Family
	faults   []string

	// helpName and typeName are the names in the last HELP line and in the last TYPE line.
	helpName, typeName string
	// seen has the name and the labels of each sample.
	seen map[string]bool
	// lastBucket has the last bucket of each series of a histogram. A series is a name with all labels but "le".
	lastBucket map[string]bucket
}

// bucket is one sample of a histogram: how many observations were at most its label "le".
type bucket struct {
	count  float64
	labels string
}

func (p *parser) addFault(line, format string, args ...any) {
	p.faults = append(p.faults, line+": "+fmt.Sprintf(format, args...))
}

// readHelp reads a HELP line. rest is what follows the keyword.
func (p *parser) readHelp(line, rest string) {
	name, help, _ := strings.Cut(rest, " ")
	p.helpName = name
	wellFormed := metricName.MatchString(name) && help != ""
	repeated := p.families[name] != nil
	if !wellFormed || repeated {
		p.addFault(line, "a name, a help, once")
	}
}

// readType reads a TYPE line, which begins a family. rest is what follows the keyword.
func (p *parser) readType(line, rest string) {
	name, kind, _ := strings.Cut(rest, " ")
	if name != p.helpName || !fitsName(kind, name) {
		p.addFault(line, "after its help, of a kind that fits the name")
	}
	p.typeName = name
	p.families[name] = &Family{Kind: kind, Labels: map[string]bool{}}
}

// readSample reads a sample, which must belong to the family of the last TYPE line.
func (p *parser) readSample(line string) {
	match, family := sampleLine.FindStringSubmatch(line), p.families[p.typeName]
	if match == nil || family == nil {
		p.addFault(line, "no sample")
		return
	}
	fullName, labels, number := match[1], match[2], match[3]
	name := fullName
	if family.Kind == "histogram" {
		for _, suffix := range []string{"_bucket", "_sum", "_count"} {
			name = strings.TrimSuffix(name, suffix)
		}
	}
	if name != p.typeName {
		p.addFault(line, "a sample of %s after the type of %s", name, p.typeName)
	}
	key := fullName + "{" + labels
	if p.seen[key] {
		p.addFault(line, "twice")
	}
	p.seen[key] = true
	value, err := strconv.ParseFloat(number, 64)
	if err != nil {
		p.addFault(line, "%v", err)
	}
	series := name
	for _, label := range labelPair.FindAllStringSubmatch(labels, -1) {
		pair, labelName := label[0], label[1]
		family.Labels[labelName] = true
		if labelName != "le" {
			series += "," + pair
		}
	}
	// The buckets of a histogram are cumulative. The last one has no upper bound, and so equals the count.
	last := p.lastBucket[series]
	switch strings.TrimPrefix(fullName, name) {
	case "_bucket":
		if value < last.count {
			p.addFault(line, "fewer than in the bucket before")
		}
		p.lastBucket[series] = bucket{count: value, labels: labels}
	case "_count":
		if value != last.count || !strings.Contains(last.labels, `le="+Inf"`) {
			p.addFault(line, "not the last bucket, or that has an end")
		}
	}
}

// fitsName reports whether a metric may be of a kind. Only the names of counters end in _total.
func fitsName(kind, name string) bool {
	if strings.HasSuffix(name, "_total") {
		return kind == "counter"
	}
	return kind == "gauge" || kind == "histogram"
}
