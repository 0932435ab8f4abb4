// Package logs reads what the cluster's programs have logged on a node, and merges the lines of all nodes. ricci and
// "haobox logs" use it.
package logs

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/fold"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// These limits are our choice. They apply to each source (one program, see the type source), so that a busy program
// cannot push out the lines of another. The sources of the tag "cluster" together fit into one message of ricci. If a
// source has more lines, the newest are kept.
const (
	// MaxLines is the most lines of a source.
	MaxLines = 1000
	// MaxText is the most bytes of all its lines, as XML.
	MaxText = 384 << 10
	// MaxLine is the most bytes of a line.
	MaxLine = 2000
	// MaxTail is how many bytes at the end of a log file are read.
	MaxTail = 4 << 20
	// maxProgram is the most bytes of a program's name.
	maxProgram = 255
	// journalLimit bounds a search of the journal. luci waits 10 s for the answer.
	journalLimit = 6 * time.Second
)

// A source is a program in its systemd unit. The program's name alone proves nothing, because any user can write to
// the journal under any name. So a line must also have the right user or unit, which journald adds itself
// (systemd.journal-fields(7)).
type source struct {
	// program is the tag, "" for all that are not the cluster's. unit is "" for any.
	program, unit string
	proof         proof
}

// proof says why a line is taken to be from its source.
type proof uint8

const (
	// byRoot accepts a line of root that is from the source's unit, or from no unit: journald finds no unit for a
	// process that has ended, such as an agent. The unit alone would not do, because the servers that rgmanager starts
	// for services run in its unit, too.
	byRoot proof = iota
	// byUnit accepts any line of the unit. It is for a daemon that does not run as root, and starts no programs.
	byUnit
	// byKernel accepts the messages of the kernel.
	byKernel
)

// sourcesOfTag returns the sources of a tag. A tag is a program, one of the groups that RHEL 6's ricci knows, or ""
// for all.
func sourcesOfTag(tag string) []source {
	rgmanager := source{"rgmanager", "haobox-rgmanager.service", byRoot}
	dlm := source{"dlm_controld", "dlm.service", byRoot}
	cluster := []source{{"corosync", "corosync.service", byRoot}, {"fenced", "haobox-fenced.service", byRoot},
		{"qdiskd", "haobox-qdiskd.service", byRoot}, rgmanager, {"ricci", "haobox-ricci-worker.service", byRoot},
		{"ricci", "haobox-ricci.service", byUnit}, {"modclusterd", "haobox-modclusterd.service", byUnit}, dlm,
		{program: "cman_tool"}}
	kernel, otherPrograms := source{"kernel", "", byKernel}, source{}
	storage := []source{{program: "lvm"}, {program: "lvmlockd"}, dlm, kernel}
	switch tag {
	case "cluster":
		return cluster
	case "cluster service manager":
		return []source{rgmanager}
	case "storage":
		return storage
	case "":
		return append(cluster, kernel, otherPrograms)
	}
	known := slices.DeleteFunc(append(cluster, kernel), func(s source) bool {
		return !strings.EqualFold(s.program, tag)
	})
	if len(known) == 0 {
		return []source{{program: tag}}
	}
	return known
}

// matches returns the arguments with which journalctl selects the source's lines. They cannot say "this unit or none",
// so the method has checks the unit of each line.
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

// has reports whether a line that journalctl has selected belongs to the source.
func (s source) has(program, unit string) bool {
	if s.program == "" {
		return !slices.ContainsFunc(sourcesOfTag("cluster"), func(o source) bool { return o.program == program })
	}
	return s.unit == "" || unit == "" || unit == s.unit
}

func (s source) String() string {
	return cmp.Or(strings.TrimSuffix(s.unit, ".service"), s.program, "other programs")
}

// Line is a line of a log, without secrets.
type Line struct {
	Time time.Time `json:"time"`
	// Node is set in a Report.
	Node    string `json:"node,omitempty"`
	Program string `json:"program"`
	PID     string `json:"pid,omitempty"`
	Text    string `json:"text"`
}

// Query selects lines.
type Query struct {
	// Since and Until bound their times. Zero is no limit, but through luci Since is then an hour ago.
	Since time.Time `json:"since,omitzero"`
	Until time.Time `json:"until,omitzero"`
	// Tags are programs, or the groups "cluster", "storage" and "cluster service manager". None means all.
	Tags []string `json:"tags,omitempty"`
	// Words must all be in a line, in any case.
	Words string `json:"words,omitempty"`
	// Service is the full name of the service that the lines are about, or "".
	Service string `json:"service,omitempty"`
}

// search is a Query on one node.
type search struct {
	Query
	env      platform.Env
	now      time.Time
	words    []string // in lower case
	service  *regexp.Regexp
	redactor *config.Redactor
}

func newSearch(q Query, redactor *config.Redactor) *search {
	// The name of the service must end there, so that "web" matches neither "web2" nor "web.old". Dots that end a
	// sentence may follow it.
	return &search{
		Query: q, redactor: redactor, words: strings.Fields(strings.ToLower(q.Words)),
		service: regexp.MustCompile(regexp.QuoteMeta(strings.ToValidUTF8(q.Service, "?")) + `\.*($|[^\w.-])`),
	}
}

// finds reports whether a line is wanted. service is the line's field SERVICE in the journal, or "". The words must
// also match after the secrets in the line are masked. Otherwise a user could search for a guessed password, and learn
// from the result whether the guess is right.
func (q *search) finds(l Line, service string) bool {
	if !q.Until.IsZero() && l.Time.After(q.Until) {
		return false
	}
	if q.Service != "" && !q.service.MatchString(service+" "+l.Text) {
		return false
	}
	if len(q.words) == 0 {
		return true
	}
	in := func(text string) bool {
		text = strings.ToLower(l.Program + " " + text)
		return !slices.ContainsFunc(q.words, func(w string) bool { return !strings.Contains(text, w) })
	}
	return in(l.Text) && in(q.redactor.Text(l.Text))
}

// excerpt has the newest lines of a source, newest first.
type excerpt struct {
	lines []Line
	size  int
	// seen counts the source's lines in the journal, including those that the query did not want.
	seen int
	// full says that there was no room for older lines, and unread that not all of them were searched.
	full, unread bool
}

// add takes the next older line, and reports whether there was room for it.
func (x *excerpt) add(l Line) bool {
	x.size += len(xmldoc.Escape(l.Text))
	if len(x.lines) == MaxLines || x.size > MaxText {
		x.full = true
		return false
	}
	x.lines = append(x.lines, l)
	return true
}

// Log is what a node has logged.
type Log struct {
	// Lines are in the order of time.
	Lines []Line
	// Full names the sources that have more lines than the limits allow. Their older lines are left out. From the time
	// Complete on, no line is missing for that reason.
	Full     []string
	Complete time.Time
	// Unread are the sources whose older lines were not searched, because the journal was slow or the file long.
	Unread []string
	// JournalError says why the journal could not be read, or is nil.
	JournalError error
}

// Read returns lines of this node's journal, and of the daemons' files.
func Read(ctx context.Context, env platform.Env, query Query) (log Log, err error) {
	redactor, err := config.LoadRedactor(env.FS)
	if err != nil {
		return log, fmt.Errorf("find out which secrets to hide: %w", err)
	}
	q := newSearch(query, redactor)
	q.env, q.now = env, env.Clock.Now()
	sources := sourcesOf(q.Tags)
	found, errs := make([]excerpt, len(sources)), make([]error, len(sources))
	var all sync.WaitGroup
	for i, s := range sources {
		all.Go(func() { found[i], errs[i] = q.journal(ctx, s) })
	}
	all.Wait()
	for i, s := range sources {
		x := q.withFile(found[i], s)
		slices.Reverse(x.lines)
		log.Lines = append(log.Lines, x.lines...)
		if x.full {
			log.Full = append(log.Full, s.String())
			log.Complete = later(log.Complete, x.lines[0].Time) // One line always fits, so x has some.
		} else if x.unread {
			log.Unread = append(log.Unread, s.String())
		}
	}
	slices.SortStableFunc(log.Lines, byTime)
	for i, l := range log.Lines {
		log.Lines[i].Text = redactor.Text(l.Text) // The caller does not know the named secrets, and cannot hide them.
	}
	log.JournalError = cmp.Or(errs...)
	return log, nil
}

func byTime(a, b Line) int { return a.Time.Compare(b.Time) }

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// HasTag reports whether a tag selects the program of a line.
func (l Line) HasTag(tag string) bool {
	return slices.ContainsFunc(sourcesOfTag(tag), func(s source) bool { return s.program == l.Program })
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

func tidy(text string) string { return fold.Short(strings.TrimSpace(text), MaxLine) }

// lineWriter passes each line to a function, until that returns false. rest is the incomplete line so far. It stops
// growing at MaxTail bytes, so that a huge entry cannot exhaust the memory.
type lineWriter struct {
	each func(line []byte) (more bool)
	rest []byte
	done bool
}

func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		if len(w.rest) < MaxTail {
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

// journalFields are the fields of a journal entry that a search uses.
type journalFields struct {
	Time    int64       `json:"__REALTIME_TIMESTAMP,string"` // in microseconds
	Message journalText `json:"MESSAGE"`
	Program string      `json:"SYSLOG_IDENTIFIER"`
	PID     string      `json:"_PID"`
	Unit    string      `json:"_SYSTEMD_UNIT"`
	Service string      `json:"SERVICE"`
}

// journal returns the newest lines of a source that the query wants. It has journalctl print the newest line first,
// and ends it when the excerpt is full. The option --lines cannot do that: it would also count the lines that the
// query rejects, and together with --since it gives the oldest lines in systemd 252.
func (q *search) journal(ctx context.Context, s source) (x excerpt, _ error) {
	ctx, enough := context.WithCancel(ctx)
	defer enough()
	out := &lineWriter{each: func(text []byte) bool {
		var j journalFields
		if json.Unmarshal(text, &j) != nil { // An entry whose fields have another form is skipped.
			return true
		}
		if j.Time < q.Since.UnixMicro() || !s.has(j.Program, j.Unit) {
			return true
		}
		x.seen++
		l := Line{
			Time: time.UnixMicro(j.Time), Program: fold.Short(j.Program, maxProgram), PID: j.PID,
			Text: tidy(string(j.Message)),
		}
		if q.finds(l, j.Service) {
			x.add(l)
		}
		if x.full {
			enough()
		}
		return !x.full
	}}
	fault := &platform.Head{Limit: MaxLine}
	args := []string{"journalctl", "--quiet", "--no-pager", "--all", "--reverse",
		fmt.Sprint("--since=@", max(0, q.Since.Unix())),
		"--output=json", "--output-fields=MESSAGE,SYSLOG_IDENTIFIER,_PID,_SYSTEMD_UNIT,SERVICE"}
	if !q.Until.IsZero() { // The option has whole seconds, so round up. q.finds applies the exact limit.
		args = append(args, fmt.Sprint("--until=@", max(0, q.Until.Unix())+1))
	}
	args = append(args, s.matches()...)
	res, err := q.env.Runner.Run(ctx,
		platform.Cmd{Path: args[0], Args: args, Stdout: out, Stderr: fault, Limit: journalLimit})
	switch {
	case err != nil:
		return x, fmt.Errorf("run journalctl: %w", err)
	case x.full || res.TimedOut:
		x.unread = !x.full
	case !res.OK():
		why := cmp.Or(tidy(fault.String()), fmt.Sprintf("exit status %d", res.ExitCode))
		return x, errors.New("journalctl: " + why)
	}
	return x, nil
}

// withFile adds the lines that the daemon's log file has and the journal lacks. The journal can lose lines: any user
// can flood it until old ones are deleted, and journald drops rgmanager's lines if a server in the same unit logs too
// much. Only root writes the files.
func (q *search) withFile(journal excerpt, s source) excerpt {
	// A source without a unit has no file. Two sources have the program ricci, and its file belongs to the worker.
	if s.unit == "" || s.unit == "haobox-ricci.service" {
		return journal
	}
	ours := strings.HasPrefix(s.unit, "haobox-")
	// Other daemons, such as corosync, word a line differently in their files, so each would appear twice.
	if !ours && journal.seen > 0 {
		return journal
	}
	// twins counts how often the journal has each text. The file adds only the occurrences beyond that.
	file, twins := q.logFile(s.program), map[string]int{}
	for _, l := range journal.lines {
		twins[l.Text]++
	}
	all := journal.lines
	for _, l := range file.lines {
		twins[l.Text]--
		if twins[l.Text] < 0 {
			all = append(all, l)
		}
	}
	slices.SortStableFunc(all, func(a, b Line) int { return byTime(b, a) })
	both := excerpt{full: journal.full || file.full, unread: journal.unread || file.unread}
	for _, l := range all {
		if !both.add(l) {
			break
		}
	}
	return both
}

// logFile reads the end of a daemon's file, if it has one. Lines look like
// "Dec 24 23:59:59 fenced text", in local time.
//
// The file only supplements the journal, and need not exist. So an error does not fail the search: the result then has
// the lines that could be read, if any.
func (q *search) logFile(program string) (x excerpt) {
	f, err := q.env.FS.Open("/var/log/cluster/" + program + ".log")
	if err != nil {
		return x
	}
	defer f.Close()
	longer := false
	if s, can := f.(io.Seeker); can {
		_, err := s.Seek(-MaxTail, io.SeekEnd) // fails for a shorter file, which is read whole
		longer = err == nil
	}
	text, _ := io.ReadAll(io.LimitReader(f, MaxTail))
	for year := q.now.Local().Format("2006 "); len(text) > 0; {
		start := bytes.LastIndexByte(text, '\n')
		line := string(text[start+1:])
		text = text[:max(0, start)]
		end := min(len(line), len(time.Stamp))
		at, err := time.ParseInLocation("2006 "+time.Stamp, year+line[:end], time.Local)
		// The file has no years. A date in the future belongs to the year before.
		if at.After(q.now.AddDate(0, 0, 1)) {
			at = at.AddDate(-1, 0, 0)
		}
		cutOff := longer && start < 0 // The first line is not whole.
		if err != nil || cutOff {
			continue
		}
		l := Line{Time: at, Program: program, Text: tidy(strings.TrimPrefix(line[end:], " "+program+" "))}
		if at.Before(q.Since) {
			return x
		}
		if q.finds(l, "") {
			x.add(l)
		}
		if x.full {
			return x
		}
	}
	x.unread = longer
	return x
}
