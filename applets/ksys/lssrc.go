// This file parses the output of lssrc and lsrpdomain. AIX's service manager numbers its messages: 0513-004 and
// 0513-036 mean that a subsystem is not running or cannot be reached, and 0513-085 that it is not defined.
// RSCT is IBM's cluster infrastructure. Its clusters are called peer domains, and one node of each is the group
// leader.

package ksys

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// ParseDaemon reads the output of "lssrc -s IBM.VMR": a header and
// " %-16s %-16s %-12s %s" with subsystem, group, process id and status. Group
// and process id can be empty. After mkssys or chssys there can be two lines
// for one name; the one with a process counts, else the last.
// If no line can be used, the state is DaemonUnknown (the zero value), and Why quotes the output.
func ParseDaemon(text string) Daemon {
	found := Daemon{Why: fmt.Sprintf("lssrc -s %s printed %q", DaemonName, FirstLine(text))}
	for line := range strings.Lines(text) {
		// The status must be a single word, so that it is the last field and the process id the one before.
		f := strings.Fields(strings.Replace(line, "warned to stop", "stopping", 1))
		switch {
		case strings.Contains(line, "0513-085") && found.State == DaemonUnknown:
			found = Daemon{State: DaemonAbsent}
			continue
		case len(f) < 2 || f[0] != DaemonName:
			continue
		}
		d := Daemon{State: DaemonState(f[len(f)-1])}
		if !slices.Contains([]DaemonState{DaemonActive, DaemonDown, DaemonStopping}, d.State) {
			continue
		}
		if pid, err := strconv.Atoi(f[len(f)-2]); err == nil && pid > 0 {
			d.PID = pid
		}
		if d.PID != 0 || found.PID == 0 {
			found = d
		}
	}
	return found
}

// ParseLeader reads the name of the group leader from lssrc's long status of IBM.ConfigRM. Like IBM's sample scripts,
// it takes the first line with the word GroupLeader, and from that the text between the first colon and the first
// comma. id is the RSCT node id that follows, or 0 if it was not printed:
//
//	GroupLeader: node03, 0x7903784ce20081d5, 2
func ParseLeader(text string) (name string, id uint64, err error) {
	for line := range strings.Lines(text) {
		if !hasWord(line, "GroupLeader") {
			continue
		}
		fields := strings.Split(line, ",")
		// IBM's scripts also end the name at a second colon.
		if parts := strings.Split(fields[0], ":"); len(parts) > 1 {
			name = strings.TrimSpace(parts[1])
		}
		if isPlaceholder(name) {
			return "", 0, errNoLeader
		}
		if len(fields) > 1 {
			id = ParseNodeID(fields[1])
		}
		return name, id, nil
	}
	switch {
	case strings.Contains(text, "0513-036"), strings.Contains(text, "0513-004"), strings.Contains(text, "0513-085"):
		return "", 0, errDown
	case strings.Contains(text, "IBM.ConfigRM"): // The subsystem has answered, but names no leader.
		return "", 0, errNoLeader
	}
	return "", 0, errGarbled
}

// isPlaceholder reports whether a leader's name stands for none: it is empty, dashes, "none", or begins with "<".
func isPlaceholder(name string) bool {
	return strings.Trim(name, "-") == "" || strings.HasPrefix(name, "<") || strings.EqualFold(name, "none")
}

// hasWord is grep -w: no letter, digit or underscore stands beside the word.
func hasWord(line, word string) bool {
	between := func(r rune) bool { return r != '_' && !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	return slices.Contains(strings.FieldsFunc(line, between), word)
}

// Domain is one line of lsrpdomain.
type Domain struct {
	Name string
	// OpState is Online, Offline, Pending online, Pending offline and so on.
	OpState string
}

// ParseDomains reads lsrpdomain: a header "Name OpState RSCTActiveVersion
// MixedVersions TSPort GSPort" and one line per domain. OpState can be two
// words, so the line is read from both ends.
func ParseDomains(text string) []Domain {
	var out []Domain
	header := false
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) >= 2 && slices.Equal(f[:2], []string{"Name", "OpState"}) {
			header = true
			continue
		}
		// name, at least one word of state, and the four fields behind it
		if !header || len(f) < 6 {
			continue
		}
		out = append(out, Domain{Name: f[0], OpState: strings.Join(f[1:len(f)-4], " ")})
	}
	return out
}

// FirstLine is the first line of text that is not blank, without blanks
// around it, for messages.
func FirstLine(text string) string {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" {
			return line
		}
	}
	return ""
}
