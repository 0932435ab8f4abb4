package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/secrets"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// These limits of log/get are ours. They hold for each source, so that none pushes out another, and
// the sources of "cluster" together fit into one message. The newest lines count.
const (
	maxLines = 1000
	maxText  = 384 << 10 // bytes of all lines, as XML
	maxLine  = 2000      // bytes
	maxTail  = 4 << 20   // bytes at the end of a log file
	maxTags  = 8
	// journalLimit bounds a search of the journal. luci waits 10 s for the answer.
	journalLimit = 6 * time.Second
)

// A source is a program in its unit. Any user can write a line with any tag, but journald
// itself adds the user and the unit (systemd.journal-fields(7)).
type source struct {
	// program is the tag, "" for all that are not the cluster's. unit is "" for any.
	program, unit string
	proof         proof
}

// proof says why a line is taken to be from its source.
type proof uint8

const (
	// byRoot is a line of root, in the unit or in none: journald finds no unit for a process
	// that has ended, such as an agent. The unit alone would let in the servers of services.
	byRoot proof = iota
	// byUnit is for a daemon that is not root's, and starts no programs.
	byUnit
	byKernel
)

// sourcesOfTag returns the sources of a tag: one of the original's groups, or a program.
func sourcesOfTag(tag string) []source {
	rgmanager := source{"rgmanager", "haobox-rgmanager.service", byRoot}
	dlm := source{"dlm_controld", "dlm.service", byRoot}
	cluster := []source{{"corosync", corosync, byRoot}, {"fenced", "haobox-fenced.service", byRoot},
		{"qdiskd", "haobox-qdiskd.service", byRoot}, rgmanager, {"ricci", "haobox-ricci-worker.service", byRoot},
		{"ricci", "haobox-ricci.service", byUnit}, {"modclusterd", "haobox-modclusterd.service", byUnit}, dlm,
		{program: "cman_tool"}}
	storage := []source{{program: "lvm"}, {program: "lvmlockd"}, dlm, {"kernel", "", byKernel}}
	switch tag {
	case "cluster":
		return cluster
	case "cluster service manager":
		return []source{rgmanager}
	case "storage":
		return storage
	case "":
		return slices.Concat(cluster, storage[3:], []source{{}})
	}
	known := slices.DeleteFunc(append(cluster, storage[3]), func(s source) bool {
		return !strings.EqualFold(s.program, tag)
	})
	if len(known) == 0 {
		return []source{{program: tag}}
	}
	return known
}

// matches select the source's lines in the journal. For byRoot, has checks the rest.
func (s source) matches() []string {
	switch {
	case s.proof == byKernel:
		return []string{"_TRANSPORT=kernel"}
	case s.proof == byUnit:
		return []string{"SYSLOG_IDENTIFIER=" + s.program, "_SYSTEMD_UNIT=" + s.unit}
	case s.program == "":
		return []string{"_UID=0"}
	}
	return []string{"SYSLOG_IDENTIFIER=" + s.program, "_UID=0"}
}

func (s source) has(program, unit string) bool {
	if s.program == "" {
		return !slices.ContainsFunc(sourcesOfTag("cluster"), func(o source) bool { return o.program == program })
	}
	return s.unit == "" || unit == "" || unit == s.unit
}

func (s source) String() string {
	return cmp.Or(strings.TrimSuffix(s.unit, ".service"), s.program, "other programs")
}

type logLine struct {
	at                 time.Time
	program, pid, text string
}

// search is what a client asks for.
type search struct {
	since, now time.Time
	words      []string // in lower case
	redactor   *config.Redactor
}

// finds reports whether a line has all words. A password is not among its words, or the
// answer would tell whether a guess is right.
func (q *search) finds(l logLine) bool {
	in := func(text string) bool {
		text = strings.ToLower(l.program + " " + text)
		return !slices.ContainsFunc(q.words, func(w string) bool { return !strings.Contains(text, w) })
	}
	return len(q.words) == 0 || in(l.text) && in(q.redactor.Text(l.text))
}

// excerpt has the newest lines of a source, newest first.
type excerpt struct {
	lines []logLine
	size  int
	// seen counts the lines before the search. truncated says that older ones may be missing.
	seen      int
	truncated bool
}

// add takes the next older line, and reports whether there was room for it.
func (x *excerpt) add(l logLine) bool {
	x.size += len(xmldoc.Escape(l.text))
	if len(x.lines) == maxLines || x.size > maxText {
		x.truncated = true
		return false
	}
	x.lines = append(x.lines, l)
	return true
}

// log returns lines of the journal and of the daemons' files. Tags are names of programs, and
// those of the original's groups.
func (w *Worker) log(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	age, has := in.Int("age")
	tags := in.Strings("tags")
	if !has || age < 0 {
		return nil, missingError("age")
	} else if len(tags) > maxTags {
		return nil, missingError("tags")
	}
	now := w.Env.Clock.Now()
	redactor, err := w.logRedactor()
	if err != nil {
		return nil, fmt.Errorf("find out which secrets to hide: %w", err)
	}
	q := &search{since: now.Add(-time.Duration(age) * time.Second), now: now, redactor: redactor,
		words: strings.Fields(strings.ToLower(in.String(client.LogWords)))}
	sources := sourcesOf(tags)
	found, errs := make([]excerpt, len(sources)), make([]error, len(sources))
	var all sync.WaitGroup
	for i, s := range sources {
		all.Go(func() { found[i], errs[i] = w.journal(ctx, s, q) })
	}
	all.Wait()
	var lines []logLine
	var leftOut []string
	for i, s := range sources {
		x := w.withFile(found[i], s, q)
		if x.truncated {
			leftOut = append(leftOut,
				fmt.Sprintf("older lines of %v are left out; search for a word, or use journalctl there", s))
		}
		slices.Reverse(x.lines)
		lines = append(lines, x.lines...)
	}
	if err := cmp.Or(errs...); err != nil && len(lines) == 0 {
		return nil, err
	} else if err != nil {
		leftOut = append(leftOut, "lines of the journal are left out: "+err.Error())
	}
	slices.SortStableFunc(lines, func(a, b logLine) int { return a.at.Compare(b.at) })
	var entries []*xmldoc.Element
	for _, l := range lines {
		l.text = q.redactor.Text(l.text) // luci does not know the named secrets
		entries = append(entries, l.element(now, tags))
	}
	return ricci.Vars{ricci.Elements("log_entries", entries...), ricci.Strings(client.LogLeftOut, leftOut...)}, nil
}

// sourcesOf returns each source of the tags once. No tag means all.
func sourcesOf(tags []string) (sources []source) {
	if len(tags) == 0 {
		return sourcesOfTag("")
	}
	for _, t := range tags {
		for _, s := range sourcesOfTag(t) {
			if !slices.Contains(sources, s) {
				sources = append(sources, s)
			}
		}
	}
	return sources
}

func (l logLine) element(now time.Time, tags []string) *xmldoc.Element {
	e := xmldoc.NewElement("logentry", "domain", l.program, "pid", l.pid, "age",
		strconv.Itoa(max(0, int(now.Sub(l.at).Seconds()))),
		"msg", l.text, "haobox_time", l.at.UTC().Format(time.RFC3339Nano))
	for _, t := range tags {
		if slices.ContainsFunc(sourcesOfTag(t), func(s source) bool { return s.program == l.program }) {
			e.Append(xmldoc.NewElement("match", "tag", t))
		}
	}
	return e
}

func tidy(text string) string { return fold.Short(strings.TrimSpace(text), maxLine) }

// lineWriter passes each line to a function, until that returns false.
type lineWriter struct {
	each func(line []byte) (more bool)
	rest []byte
	done bool
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		if len(w.rest) < maxTail {
			w.rest = append(w.rest, part...)
		}
		if bytes.HasSuffix(part, []byte("\n")) {
			if !w.done {
				w.done = !w.each(w.rest)
			}
			w.rest = w.rest[:0]
		}
	}
	return len(p), nil
}

// journalText is a message. journalctl prints one with odd bytes as a list of numbers.
type journalText string

func (t *journalText) UnmarshalJSON(data []byte) error {
	var odd []byte
	if !bytes.HasPrefix(data, []byte("[")) {
		return json.Unmarshal(data, (*string)(t))
	}
	err := json.Unmarshal(data, &odd)
	*t = journalText(odd)
	return err
}

// journal reads backwards, and ends journalctl when it has enough. --lines would count before
// the search, and with --since it gives the oldest lines in systemd 252.
func (w *Worker) journal(ctx context.Context, s source, q *search) (x excerpt, _ error) {
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	out := &lineWriter{each: func(text []byte) bool {
		var j struct {
			Time    int64       `json:"__REALTIME_TIMESTAMP,string"` // in microseconds
			Message journalText `json:"MESSAGE"`
			Program string      `json:"SYSLOG_IDENTIFIER"`
			PID     string      `json:"_PID"`
			Unit    string      `json:"_SYSTEMD_UNIT"`
		}
		if json.Unmarshal(text, &j) != nil || j.Time < q.since.UnixMicro() || !s.has(j.Program, j.Unit) {
			return true
		}
		x.seen++
		l := logLine{time.UnixMicro(j.Time), fold.Short(j.Program, maxName), j.PID, tidy(string(j.Message))}
		if q.finds(l) {
			x.add(l)
		}
		if x.truncated {
			enough()
		}
		return !x.truncated
	}}
	fault := &platform.Head{Limit: maxLine}
	args := append([]string{"journalctl", "--quiet", "--no-pager", "--all", "--reverse",
		fmt.Sprint("--since=@", max(0, q.since.Unix())),
		"--output=json", "--output-fields=MESSAGE,SYSLOG_IDENTIFIER,_PID,_SYSTEMD_UNIT"}, s.matches()...)
	res, err := w.Env.Runner.Run(ctx,
		platform.Cmd{Path: args[0], Args: args, Stdout: out, Stderr: fault, Limit: journalLimit})
	switch {
	case err != nil:
		return x, fmt.Errorf("run journalctl: %w", err)
	case x.truncated || res.TimedOut:
		x.truncated = true
	case !res.OK():
		return x,
			errors.New("journalctl: " + cmp.Or(lastLine(fault.String()), fmt.Sprintf("exit status %d", res.ExitCode)))
	}
	return x, nil
}

// withFile adds the lines that only the daemon's file has. Any user can make journald forget
// old lines, and a busy server makes it drop those of rgmanager. Only root writes the files.
func (w *Worker) withFile(journal excerpt, s source, q *search) excerpt {
	ours := strings.HasPrefix(s.unit, "haobox-")
	// ricci's file is the worker's. The files of other programs have other words than the journal.
	if s.unit == "" || s.unit == "haobox-ricci.service" || !ours && journal.seen > 0 {
		return journal
	}
	file, twins := w.logFile(s.program, q), map[string]int{}
	for _, l := range journal.lines {
		twins[l.text]++
	}
	all := journal.lines
	for _, l := range file.lines {
		twins[l.text]--
		if twins[l.text] < 0 {
			all = append(all, l)
		}
	}
	slices.SortStableFunc(all, func(a, b logLine) int { return b.at.Compare(a.at) })
	both := excerpt{truncated: journal.truncated || file.truncated}
	for _, l := range all {
		if !both.add(l) {
			break
		}
	}
	return both
}

// logFile reads the end of a daemon's file, if it has one. Lines look like
// "Dec 24 23:59:59 fenced text", in local time.
func (w *Worker) logFile(program string, q *search) (x excerpt) {
	f, err := w.Env.FS.Open("/var/log/cluster/" + program + ".log")
	if err != nil {
		return x
	}
	defer f.Close()
	longer := false
	if s, can := f.(io.Seeker); can {
		_, err := s.Seek(-maxTail, io.SeekEnd) // fails for a shorter file, which is read whole
		longer = err == nil
	}
	text, _ := io.ReadAll(io.LimitReader(f, maxTail))
	for year := q.now.Local().Format("2006 "); len(text) > 0; {
		start := bytes.LastIndexByte(text, '\n')
		line := string(text[start+1:])
		text = text[:max(0, start)]
		end := min(len(line), len(time.Stamp))
		at, err := time.ParseInLocation("2006 "+time.Stamp, year+line[:end], time.Local)
		if at.After(q.now.AddDate(0, 0, 1)) {
			at = at.AddDate(-1, 0, 0)
		}
		if err != nil || longer && start < 0 { // the first line is not whole
			continue
		}
		l := logLine{at: at, program: program, text: tidy(strings.TrimPrefix(line[end:], " "+program+" "))}
		if at.Before(q.since) {
			return x
		}
		if q.finds(l) {
			x.add(l)
		}
		if x.truncated {
			return x
		}
	}
	x.truncated = longer
	return x
}

// logRedactor knows the secrets that a report knows, but for those that only a script can tell: a viewer must not
// make programs run.
func (w *Worker) logRedactor() (*config.Redactor, error) {
	r := config.NewRedactor()
	var elsewhere config.SecretSources
	for _, file := range []string{config.Path, config.Path + ".old", config.RunningPath} {
		text, _ := config.Read(w.Env.FS, file) // One that is missing has no secrets.
		if doc, err := config.Parse(file, text); err == nil {
			r.LearnConfig(doc, &elsewhere)
		} else {
			r.LearnBroken(string(text), &elsewhere)
		}
	}
	for _, file := range elsewhere.Files {
		if info, err := w.Env.FS.Stat(file); err == nil && info.Mode().IsRegular() { // A pipe would never end.
			text, _ := config.Read(w.Env.FS, file)
			r.LearnFile(string(text))
		}
	}
	named, err := secrets.Load(w.Env.FS)
	for _, e := range named {
		r.Learn(e.Value)
	}
	return r, err
}
