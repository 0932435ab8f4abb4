// This file finds the one line that says why an application has failed. It is rarely the last one: after the cause,
// Apache writes "Action 'start' failed." and nginx "configuration file ... test failed".

package applog

import (
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// These limits are all ours.
const (
	// errorAge is how long before a failure an error may have been written, and still be shown as its cause. A health
	// check may take minutes to give up.
	errorAge = 5 * time.Minute
	// errorReach is how many lines before the last error a better one may stand.
	errorReach = 4
	// exitReach is how long before its exit a program may have written what then counts as its last words.
	exitReach = 2 * time.Second
)

// Output is what an application has written in one or more places. It may have secrets.
type Output struct {
	// Lines are oldest first for each place.
	Lines []string
	finding
}

// finding is the line that best says what has gone wrong.
type finding struct {
	text string
	rank rank
}

// rank says how well a line explains a failure.
type rank int

const (
	noError rank = iota
	// lastWords are those of a program that exits right afterwards, whatever they say.
	lastWords
	// managerError is systemd's reason for not running a program, such as a missing EnvironmentFile.
	managerError
	// bareFailure says that something has failed, and perhaps not why.
	bareFailure
	plainError
	// systemError has a text of strerror(3).
	systemError
)

// Of returns the output that consists of some lines of an application.
func Of(lines []string) Output { return Output{Lines: lines, finding: search(lines)} }

// Add appends the output of another place. If both have an equally good error, the first one stays.
func (o *Output) Add(other Output) {
	o.Lines = append(o.Lines, other.Lines...)
	if other.rank > o.rank {
		o.finding = other.finding
	}
}

// LastError returns the line that best says what has gone wrong, or "" if none reads like an error.
func (o Output) LastError() string { return o.text }

// patterns classify lines in lower case: harmless ones are noError, and system, plain and bare stand for the ranks
// with those names. stamp matches the time at the beginning of a line in its original case.
var patterns = sync.OnceValue(func() (p struct{ harmless, system, plain, bare, stamp *regexp.Regexp }) {
	// AH00558 is Apache's notice that it cannot determine the server's name.
	p.harmless = regexp.MustCompile(`\b(warn|warning|notice|info|debug|note)([]:]| +[^ ])|ah00558|` +
		`error log may have more|\b(no|0|without) errors?\b`)
	p.system = regexp.MustCompile(`permission denied|operation not permitted|no such (file|device)|` +
		`address (already )?in use|cannot assign requested address|no space left|read-only file system|` +
		`input/output error|connection refused|connection timed out|no route to host|too many open files|` +
		`cannot allocate memory|(not|is) a directory|disk quota exceeded|exec format error`)
	// "error" does not count as the beginning of a longer name, such as error.log or error_page.
	p.plain = regexp.MustCompile(`(error|exception)($|[^./_a-z-])|\b(fatal|panic|emerg|crit|critical|cannot|can't|` +
		`could not|couldn't|unable to|failed to|invalid|denied|not found|does not exist|out of memory)\b`)
	p.bare = regexp.MustCompile(`\b(failed|failure|aborting)\b`)
	// These are the beginnings of the lines of Redis, nginx, MariaDB, Apache and Mosquitto.
	p.stamp = regexp.MustCompile(`^(\d+:[A-Z] \d+ \w+ \d+ [\d:.]+ . |\d{4}[-/]\d\d[-/]\d\d[ T]+\d[\d:.,+Z]+ |` +
		`\[\w{3} \w{3} [\d :.]+\] |\d{10}: )`)
	return p
})

func rankOf(line string) rank {
	p, line := patterns(), strings.ToLower(line)
	harmless, plain := p.harmless.FindStringIndex(line), p.plain.FindStringIndex(line)
	// The level of a line comes before its text, so "warning: cannot ..." is no error, but "error: no info ..." is.
	harmlessComesFirst := harmless != nil && (plain == nil || harmless[0] <= plain[0])
	switch {
	case harmlessComesFirst:
		return noError
	case p.system.MatchString(line):
		return systemError
	case strings.HasSuffix(line, "] aborting"): // Such as "[ERROR] Aborting", which gives no reason.
		return bareFailure
	case plain != nil:
		return plainError
	case p.bare.MatchString(line):
		return bareFailure
	}
	return noError
}

// search returns the last error among the last readEntries lines, or a better one from just before it.
func search(all []string) (best finding) {
	var lines []string
	for _, line := range all[max(0, len(all)-readEntries):] {
		line = strings.TrimSpace(line)
		if line != "" {
			lines = append(lines, withoutTime(line))
		}
	}
	// The search goes backward. Once it has met an error, it goes on for only errorReach more lines.
	stopAt, bestAt := 0, 0
	for i := len(lines) - 1; i >= stopAt; i-- {
		r := rankOf(lines[i])
		if r > best.rank {
			if best.rank == noError {
				stopAt = max(0, i-errorReach)
			}
			best, bestAt = finding{lines[i], r}, i
		}
	}
	if bestAt > 0 {
		best.text = withContext(lines[bestAt-1], best.text)
	}
	return best
}

// withContext puts the previous line in front of an error that is incomplete without it. Redis writes "Permission
// denied" in a line of its own, and Apache names the place in a line that ends with a colon.
func withContext(previous, line string) string {
	onlySystemText := strings.EqualFold(patterns().system.FindString(strings.ToLower(line)), line)
	if strings.HasSuffix(previous, ":") || onlySystemText {
		return strings.Trim(previous, ">: ") + ": " + line
	}
	return line
}

func withoutTime(line string) string { return line[len(patterns().stamp.FindString(line)):] }

// systemdPID is entry.PID in the lines that systemd itself has written about a unit.
const systemdPID = "1"

// searchJournal returns the best explanation among the recent entries of the journal, which it filters in place. In
// the order of preference, that is an error of the application, the first system error that systemd has met, or the
// application's last line if it has exited right afterwards.
func searchJournal(entries []entry, failed time.Time) finding {
	entries = slices.DeleteFunc(entries, func(e entry) bool { return failed.Sub(e.time()) > errorAge })
	var own []string
	var lastOwn entry
	var fallback finding
	for _, e := range entries {
		switch text := e.text(); {
		case e.PID != systemdPID && strings.TrimSpace(text) != "":
			own, lastOwn = append(own, text), e
		case fallback.rank == noError && rankOf(text) == systemError:
			fallback = finding{text, managerError}
		}
	}
	// If the application has written nothing, lastOwn is zero, and no exit is near its time.
	exited := func(e entry) bool { return e.Exit == "exited" && e.time().Sub(lastOwn.time()).Abs() < exitReach }
	if fallback.rank == noError && slices.ContainsFunc(entries, exited) {
		fallback = finding{withoutTime(lastOwn.text()), lastWords}
	}
	if found := search(own); found.rank > fallback.rank {
		return found
	}
	return fallback
}
