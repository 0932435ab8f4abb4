package server

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/admin/monitor/logs"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// maxTags is the most tags of log/get. Our choice.
const maxTags = 8

// log serves the function log/get: it returns the lines of the journal and of the daemons' log files from the last
// "age" seconds. A tag selects lines. It is the name of a program, or of a group of programs that RHEL 6's ricci knew,
// such as "cluster".
func (w *Worker) log(ctx context.Context, in ricci.Vars) (ricci.Vars, error) {
	age, has := in.Int("age")
	tags := in.Strings("tags")
	if !has || age < 0 {
		return nil, missingError("age")
	} else if len(tags) > maxTags {
		return nil, missingError("tags")
	}
	now := w.Env.Clock.Now()
	log, err := logs.Read(ctx, w.Env,
		logs.Query{Since: now.Add(-time.Duration(age) * time.Second), Tags: tags, Words: in.String(client.LogWords)})
	if err != nil {
		return nil, err
	}
	var leftOut []string
	for _, source := range slices.Concat(log.Full, log.Unread) {
		leftOut = append(leftOut,
			fmt.Sprintf("older lines of %s are left out; search for a word, or use journalctl there", source))
	}
	if log.JournalError != nil && len(log.Lines) == 0 {
		return nil, log.JournalError
	} else if log.JournalError != nil {
		leftOut = append(leftOut, "some journal lines are left out: "+log.JournalError.Error())
	}
	var entries []*xmldoc.Element
	for _, l := range log.Lines {
		entries = append(entries, logEntry(l, now, tags))
	}
	return ricci.Vars{ricci.Elements("log_entries", entries...), ricci.Strings(client.LogLeftOut, leftOut...)}, nil
}

func logEntry(l logs.Line, now time.Time, tags []string) *xmldoc.Element {
	e := xmldoc.NewElement("logentry", "domain", l.Program, "pid", l.PID, "age",
		strconv.Itoa(max(0, int(now.Sub(l.Time).Seconds()))),
		"msg", l.Text, "haobox_time", l.Time.UTC().Format(time.RFC3339Nano))
	for _, t := range tags {
		if l.HasTag(t) {
			e.Append(xmldoc.NewElement("match", "tag", t))
		}
	}
	return e
}
