package agent

import (
	"context"
	"encoding/json"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/ricci"
	"github.com/haobox/haobox/internal/xmldoc"
)

// Limits of log/get, ours: the newest lines count.
const (
	maxLines = 2000
	maxLine  = 2000      // bytes
	maxTail  = 256 << 10 // bytes at the end of a log file
)

type logLine struct {
	at                 time.Time
	program, pid, text string
}

// log returns lines of the journal, and of the files of daemons that do not log to
// it. Tags are names of programs, and those of the original's groups.
func (w *Worker) log(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	age, has := in.Int("age")
	if !has || age < 0 {
		return nil, missingError("age")
	}
	now, tags := w.Env.Clock.Now(), in.Strings("tags")
	since := now.Add(-time.Duration(age) * time.Second)
	lines, err := w.journal(ctx, since, tags)
	for _, program := range tagged("cluster") {
		if !slices.ContainsFunc(lines, func(l logLine) bool { return l.program == program }) {
			lines = append(lines, w.logFile(program, since, now)...)
		}
	}
	if err != nil && len(lines) == 0 {
		return nil, err
	}
	slices.SortStableFunc(lines, func(a, b logLine) int { return a.at.Compare(b.at) })
	var entries []*xmldoc.Element
	for _, l := range lines {
		if e := l.element(now, tags); len(tags) == 0 || e.Child("match") != nil {
			entries = append(entries, e)
		}
	}
	return ricci.Vars{ricci.Elements("log_entries", entries[max(0, len(entries)-maxLines):]...)}, nil
}

func (l logLine) element(now time.Time, tags []string) *xmldoc.Element {
	e := xmldoc.NewElement("logentry", "domain", l.program, "pid", l.pid, "age", strconv.Itoa(max(0, int(now.Sub(l.at).Seconds()))),
		"msg", strings.ToValidUTF8(l.text[:min(len(l.text), maxLine)], "?"), "haobox_time", l.at.UTC().Format(time.RFC3339Nano))
	for _, t := range tags {
		if strings.EqualFold(t, l.program) || slices.Contains(tagged(t), l.program) {
			e.Append(xmldoc.NewElement("match", "tag", t))
		}
	}
	return e
}

func (w *Worker) journal(ctx context.Context, since time.Time, tags []string) (lines []logLine, err error) {
	args := []string{"journalctl", "--quiet", "--no-pager", "--output=json", "--output-fields=MESSAGE,SYSLOG_IDENTIFIER,_PID", "--lines=" + strconv.Itoa(maxLines)}
	if len(tags) == 1 { // so that other programs do not use up maxLines
		for _, program := range tagged(tags[0]) {
			args = append(args, "--identifier="+program)
		}
	}
	out, err := w.command(ctx, "", args...)
	for line := range strings.Lines(out) {
		var l struct {
			Time    int64  `json:"__REALTIME_TIMESTAMP,string"` // in microseconds
			Message any    `json:"MESSAGE"`                     // not a string if it has odd bytes
			Program string `json:"SYSLOG_IDENTIFIER"`
			PID     string `json:"_PID"`
		}
		if json.Unmarshal([]byte(line), &l) == nil && l.Time >= since.UnixMicro() {
			text, _ := l.Message.(string)
			lines = append(lines, logLine{time.UnixMicro(l.Time), l.Program, l.PID, text})
		}
	}
	return lines, err
}

// logFile reads the end of a daemon's file, if it has one. Lines look like
// "Dec 24 23:59:59 fenced text", in local time.
func (w *Worker) logFile(program string, since, now time.Time) (lines []logLine) {
	f, err := w.Env.FS.Open("/var/log/cluster/" + program + ".log")
	if err != nil {
		return nil
	}
	defer f.Close()
	if s, can := f.(io.Seeker); can {
		_, _ = s.Seek(-maxTail, io.SeekEnd) // fails for a shorter file, which is read whole
	}
	text, _ := io.ReadAll(io.LimitReader(f, maxTail))
	for line := range strings.Lines(string(text)) {
		end := min(len(line), len(time.Stamp))
		at, err := time.ParseInLocation("2006 "+time.Stamp, now.Local().Format("2006 ")+line[:end], time.Local)
		if at.After(now.AddDate(0, 0, 1)) {
			at = at.AddDate(-1, 0, 0)
		}
		if err == nil && !at.Before(since) {
			lines = append(lines, logLine{at: at, program: program, text: strings.TrimPrefix(strings.TrimSpace(line[end:]), program+" ")})
		}
	}
	return lines
}

// tagged are the programs of a group.
func tagged(group string) []string {
	switch group {
	case "cluster":
		return []string{"corosync", "fenced", "qdiskd", "rgmanager", "ricci", "modclusterd", "dlm_controld", "cman_tool"}
	case "cluster service manager":
		return []string{"rgmanager"}
	case "storage":
		return []string{"lvm", "lvmlockd", "dlm_controld", "kernel"}
	}
	return nil
}
