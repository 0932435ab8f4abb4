// This file finds and reads the log of the server.
//
// serverLog, dataDir (the data folder) and processes (those of the server) are views of the same *action, which is one
// call of the agent. So each of them can be converted to the others.

package postgres

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
)

const (
	// currentLogs is the file in which the logging collector names its files. It outlasts the server.
	currentLogs = "current_logfiles"
	// logTail is how much of a log is searched for the reason of a failure, in bytes. Our choice.
	logTail = 64 << 10
	// logLimit is the time limit for reading a log, whose disk may hang. Our choice: a failover may be waiting.
	logLimit = 500 * time.Millisecond
	// startMark is in the first message of each run of a server, in every language: it is a part of version().
	startMark = ", compiled by "
)

// serverLog is the log of the server: its standard error, or the file of its logging collector. It is only for
// messages to people. Nothing may decide by it, because the administrator chooses its place, format and language.
type serverLog struct{ *action }

// logFile is a file, and its format as a value of log_destination.
type logFile struct{ name, format string }

// logExcerpt has the last messages of the server's last run, oldest first, and where people find them.
type logExcerpt struct {
	place    string
	messages []string
}

// output returns the file that gets the standard output and standard error of pg_ctl and the server.
func (sl serverLog) output() string { return agents.OutputFile(sl.call.Type, sl.call.Name) }

// collected returns the file of the logging collector, if the last server has had one. Each line of currentLogs is
// "FORMAT NAME".
func (sl serverLog) collected() (logFile, bool) {
	first, _, _ := strings.Cut(dataDir(sl).readData(currentLogs), "\n")
	format, name, found := strings.Cut(first, " ")
	if !path.IsAbs(name) {
		name = path.Join(sl.data, name)
	}
	return logFile{name, format}, found
}

// forget empties currentLogs, and must precede each start. A server that refuses its settings ends before it has a
// collector, and the log of the previous server would then be taken for its own.
func (sl serverLog) forget() error { return dataDir(sl).writeData(currentLogs, "") }

// place returns where the server logs, in words that do not change when it begins a new file. For the logging
// collector, that is the folder.
func (sl serverLog) place() string {
	place := sl.excerpt().place
	if place == sl.output() || !path.IsAbs(place) {
		return place
	}
	return path.Dir(place)
}

// excerpt calls read with a time limit. If the disk hangs, the result has no messages, and the reading goroutine is
// left behind. That goroutine therefore works on its own copy of the action.
func (sl serverLog) excerpt() logExcerpt {
	ctx, cancel := platform.WithLimit(context.Background(), logLimit)
	defer cancel()
	own := serverLog{sl.detached()}
	reading := new(task[logExcerpt]).start(func(e *logExcerpt) { *e = own.read() })
	if reading.wait(ctx) {
		return reading.state
	}
	return logExcerpt{place: "the server's log"}
}

func (sl serverLog) read() logExcerpt {
	text := sl.tail(sl.output())
	// pg_ctl begins each start with these words.
	text = text[max(0, strings.LastIndex(text, "waiting for server to start")):]
	e := logExcerpt{sl.output(), parseLog("stderr", text)}
	if file, found := sl.collected(); found {
		// The server's user has chosen that name, so the file is read with that user's rights. If the agent cannot
		// assume them, text stays the standard error.
		_ = sl.asOwner(func() error { text = sl.tail(file.name); return nil })
		e = logExcerpt{file.name, parseLog(file.format, text)}
	} else if dataDir(sl).configured("log_destination") == "syslog" {
		e.place = "the system log"
	}
	return e
}

// tail returns the end of a file, or "".
func (sl serverLog) tail(name string) string {
	info, err := sl.call.Env.FS.Stat(name)
	if err != nil || !info.Mode().IsRegular() {
		return ""
	}
	f, err := sl.call.Env.FS.Open(name)
	if err != nil {
		return ""
	}
	defer f.Close()
	at, ok := f.(io.ReaderAt)
	if !ok {
		return ""
	}
	// A part is better than nothing.
	text, _ := io.ReadAll(io.NewSectionReader(at, max(0, info.Size()-logTail), logTail))
	return strings.ToValidUTF8(string(text), "?")
}

// parseLog returns the messages of the last run in a log, as the format stderr has them. The text may begin anywhere.
func parseLog(format, text string) (messages []string) {
	add := func(severity, message, detail string) {
		messages = append(messages, severity+":  "+message)
		if detail != "" {
			messages = append(messages, "DETAIL:  "+detail)
		}
	}
	switch format {
	case "csvlog":
		const severity, message, detail = 11, 13, 14 // PostgreSQL documentation, "Using CSV-Format Log Output"
		// A record may span lines, and begins with a date. The text before the first date is the end of a cut record.
		for _, record := range regexp.MustCompile(`(?m)^\d{4}-\d\d-\d\d `).Split(text, -1)[1:] {
			if f, _ := csv.NewReader(strings.NewReader(record)).Read(); len(f) > detail {
				add(f[severity], f[message], f[detail])
			}
		}
	case "jsonlog":
		for line := range strings.Lines(text) {
			var m struct {
				Severity string `json:"error_severity"`
				Message  string `json:"message"`
				Detail   string `json:"detail"`
			}
			if json.Unmarshal([]byte(line), &m) == nil {
				add(m.Severity, m.Message, m.Detail)
			}
		}
	default:
		messages = agents.Output{Text: text}.Lines()
	}
	for i, message := range slices.Backward(messages) {
		if strings.Contains(message, startMark) {
			return messages[i:]
		}
	}
	return messages
}

// cause returns the message that best tells why the server has ended, or "". It looks for marks, which are parts of
// such messages, and takes the newest message with the most telling mark. extraMarks rank below a panic and an unknown
// setting, and above the end of a child process.
func (e logExcerpt) cause(extraMarks ...string) string {
	graveMarks := []string{"PANIC:", "PANIK:", "unrecognized configuration"}
	childEndMarks := []string{"terminated by signal", "(PID "} // The second one works in most languages.
	for _, mark := range slices.Concat(graveMarks, extraMarks, childEndMarks) {
		for i, line := range slices.Backward(e.messages) {
			at := strings.Index(line, mark)
			onlyConsequence := strings.Contains(line, "the database system") || strings.Contains(line, "terminating")
			if at < 0 || onlyConsequence {
				continue
			}
			// A line is "PREFIX SEVERITY:  MESSAGE". The result begins with the message, or with the severity if that
			// is the mark.
			_, message, _ := strings.Cut(line[:at], ":  ")
			why := message + line[at:]
			// The details of a message are in the next line.
			_, detail, found := strings.Cut(e.messages[min(i+1, len(e.messages)-1)], "DETAIL:")
			if found && mark == "FATAL:" {
				why += ";" + detail
			}
			return strings.Join(strings.Fields(why), " ")
		}
	}
	return ""
}

// exitReason returns why the server has exited, according to its log, and reports its last messages for "haobox why".
// extraMarks is as for cause.
func (ps processes) exitReason(extraMarks ...string) string {
	ps.awaitCollector()
	e := serverLog(ps).excerpt()
	ps.call.Report.Output = e.messages
	return strings.TrimPrefix(e.cause(extraMarks...)+"; see "+e.place, "; ")
}

// awaitCollector waits a moment if only the logging collector is left of a server, and perhaps a postmaster that has
// removed its pid file. The collector ends last, when it has written all messages.
func (ps processes) awaitCollector() {
	const collectorAndPostmaster = 2
	left := ps.list().InData()
	if len(left) > collectorAndPostmaster {
		return
	}
	for _, pid := range left {
		if strings.Contains(ps.call.ReadText(agents.ProcFile(pid, "cmdline")), ": logger") {
			ps.poll(context.Background(), logLimit, func() bool { return !agents.Alive(ps.call, pid) })
		}
	}
}
