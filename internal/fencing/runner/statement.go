package runner

import (
	"cmp"
	"regexp"
	"strings"
)

// maxStatement bounds a reason or a remark, in bytes. Ours: the error of an HTTP library fits.
const maxStatement = 400

var (
	// logLine matches the two forms in which the library of fence-agents logs: "DATE TIME LEVEL: TEXT", and
	// "LEVEL:root:TEXT" before it has read its options.
	logLine = regexp.MustCompile(`^(?:\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} ([A-Z]+): |([A-Z]+):root:)`)
	// usageHint matches the line with which that library, and many a script, end each complaint about an option.
	usageHint = regexp.MustCompile(`(?i)^(please use|try) .*(-h|--help)\b`)
)

// statement is what an agent's output means for people. This is the only place that decides it, so that all commands,
// the history and the alerts give the same reason.
type statement struct {
	// reason says why the agent has failed, if it has: the last of the lines with the greatest weight.
	reason string
	weight weight
	// remark is the last thing that the agent has warned of or wanted to be known.
	remark string
}

// weight is how likely a line is the reason for a failure.
type weight int

const (
	hint      weight = iota // It only says where to find help.
	chatter                 // It is logged below the level of an error.
	plainText               // It has no level.
	complaint               // It is logged as an error.
)

// traceback begins the report of an exception that has ended a Python program. Its last line is the reason.
const traceback = "Traceback (most recent call last):"

// add takes the next line that is not empty.
func (s *statement) add(line string) {
	level := ""
	if m := logLine.FindStringSubmatch(line); m != nil {
		level, line = cmp.Or(m[1], m[2]), line[len(m[0]):]
	}
	line = shorten(line)
	w := chatter
	switch {
	case line == "":
		return
	case usageHint.MatchString(line):
		w = hint
	case level == "ERROR", level == "CRITICAL":
		w = complaint
	case level == "":
		w = plainText
	case level != "DEBUG" && !strings.Contains(line, "Success: "):
		s.remark = line
	}
	if w >= s.weight || line == traceback {
		s.reason, s.weight = line, w
	}
}

// shorten cuts the middle out of a long line: the beginning says what has failed, and the end why.
func shorten(line string) string {
	if len(line) <= maxStatement {
		return line
	}
	const gap = " ... "
	keep := (maxStatement - len(gap)) / 2
	return strings.ToValidUTF8(line[:keep]+gap+line[len(line)-keep:], "")
}
