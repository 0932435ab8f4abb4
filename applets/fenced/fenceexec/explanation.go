package fenceexec

import (
	"cmp"
	"strings"

	"github.com/haobox/haobox/internal/util/lazyregexp"
)

// maxReason bounds a reason or a remark, in bytes. Ours: the error of an HTTP library fits.
const maxReason = 400

var (
	// logLine matches the two forms in which the library of fence-agents logs: "DATE TIME LEVEL: TEXT", and
	// "LEVEL:root:TEXT" before it has read its options.
	logLine = lazyregexp.New(`^(?:\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} ([A-Z]+): |([A-Z]+):root:)`)
	// usageHint matches the line with which that library, and many a script, end each complaint about an option.
	usageHint = lazyregexp.New(`(?i)^(please use|try) .*(-h|--help)\b`)
	// goCrash matches the line with which Go's run time reports that it is ending a program: for a panic, for a lack
	// of memory or threads, or for a signal.
	goCrash = lazyregexp.New(`^(panic|fatal error|SIG[A-Z]+): `)
)

// explanation is what an agent's output means for people. This is the only place that decides it, so that all
// commands, the history and the alerts give the same reason.
type explanation struct {
	// reason says why the agent has failed, if it has: the last of the lines with the highest priority.
	reason string
	// priority is that of reason.
	priority priority
	// remark is the last thing that the agent has warned of or wanted to be known.
	remark string
	// crash is the first line that matches goCrash, or "".
	crash string
}

// priority is how likely a line is the reason for a failure.
type priority int

const (
	hint       priority = iota // It only says where to find help.
	lowLevel                   // It is logged below the level of an error.
	plainText                  // It has no level.
	errorLevel                 // It is logged as an error.
)

// traceback begins the report of an exception that has ended a Python program. Its last line is the reason.
const traceback = "Traceback (most recent call last):"

// add takes the next line that is not empty.
func (s *explanation) add(line string) {
	if s.crash == "" && goCrash().MatchString(line) {
		s.crash = shorten(line)
	}
	level := ""
	if m := logLine().FindStringSubmatch(line); m != nil {
		level, line = cmp.Or(m[1], m[2]), line[len(m[0]):] // Each of the two forms has its own group.
	}
	line = shorten(line)
	rank := lowLevel
	switch {
	case line == "":
		return
	case usageHint().MatchString(line):
		rank = hint
	case level == "ERROR", level == "CRITICAL":
		rank = errorLevel
	case level == "":
		rank = plainText
	case level != "DEBUG" && !strings.Contains(line, "Success: "):
		s.remark = line // It is a warning or a notice, and not just the agent's usual result.
	}
	// A traceback displaces even an earlier error. That lowers the priority, so its later lines, which have no level,
	// displace it in turn, and the last one stays.
	if rank >= s.priority || line == traceback {
		s.reason, s.priority = line, rank
	}
}

// shorten cuts the middle out of a long line: the beginning says what has failed, and the end why.
func shorten(line string) string {
	if len(line) <= maxReason {
		return line
	}
	const gap = " ... "
	keep := (maxReason - len(gap)) / 2
	return strings.ToValidUTF8(line[:keep]+gap+line[len(line)-keep:], "")
}
