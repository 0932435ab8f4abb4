// This file prints the answers of SMAPI, z/VM's Systems Management API, and writes the trace log. That log has the
// format of the RECYCLE EXEC, the REXX script on which smapictl is modeled.

package smapictl

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// printer prints results as text or as JSON.
type printer struct {
	w    io.Writer
	json bool
	// err says that some output was lost. finish reports it.
	err error
}

// print prints one result: lines of text, or value as one line of JSON. The text may come from the server, so its
// control characters are replaced.
func (p *printer) print(text string, value any) {
	if p.json {
		b, err := json.Marshal(value)
		p.err = errors.Join(p.err, err)
		text = string(b)
	} else {
		text = printable(text)
	}
	if _, err := io.WriteString(p.w, text+"\n"); p.err == nil {
		p.err = err
	}
}

// printable replaces controls, and bytes that are no UTF-8, by dots.
func printable(text string) string {
	return strings.Map(func(r rune) rune {
		control := r != '\n' && unicode.IsControl(r)
		if control || r == utf8.RuneError {
			return '.'
		}
		return r
	}, text)
}

// result is an answer of the server. Return and Reason are its two codes, and Name and Meaning describe them. Failing
// has the results of those guests of a list for which the function has failed.
type result struct {
	Function  string   `json:"function"`
	Guest     string   `json:"guest,omitempty"`
	State     string   `json:"state,omitempty"`
	Return    int      `json:"return"`
	Reason    int      `json:"reason"`
	Name      string   `json:"name"`
	Meaning   string   `json:"meaning"`
	System    string   `json:"system,omitempty"`
	RequestID uint32   `json:"request_id,omitempty"`
	Failing   []result `json:"failing,omitempty"`
}

// explain fills in Name and Meaning, and puts the guest's name into capitals. It does the same for Failing.
func (r *result) explain() {
	r.Guest = strings.ToUpper(r.Guest)
	r.Name, r.Meaning = smapi.Describe(r.Function, r.Return, r.Reason)
	for i := range r.Failing {
		r.Failing[i].explain()
	}
}

// text is one line, and one for each guest of a list that failed.
func (r result) text() string {
	var b strings.Builder
	if r.Guest != "" {
		fmt.Fprintf(&b, "%-8s  ", r.Guest)
	}
	if r.State != "" {
		fmt.Fprintf(&b, "%-9s  ", r.State)
	}
	b.WriteString((&smapi.ResultError{Function: r.Function, Return: r.Return, Reason: r.Reason}).Error())
	if r.System != "" {
		fmt.Fprintf(&b, " (%s)", r.System)
	}
	for _, f := range r.Failing {
		b.WriteString("\n  " + f.text())
	}
	return b.String()
}

// reportSuccess logs and prints a result. It always returns nil, so that a command can end with it.
func (t *tool) reportSuccess(r result) error {
	r.explain()
	t.log.result(r)
	t.out.print(r.text(), r)
	return nil
}

// refuse reports an answer that is not a success, and returns the error that sets the exit status.
func (t *tool) refuse(guest string, fault *smapi.ResultError) error {
	return t.refuseResult(result{Function: fault.Function, Guest: guest, Return: fault.Return, Reason: fault.Reason})
}

// refuseResult is refuse for a complete result. JSON goes to standard output, and text to standard error.
func (t *tool) refuseResult(r result) error {
	r.explain()
	t.log.result(r)
	if t.out.json {
		t.out.print("", r)
	} else {
		fmt.Fprintf(t.env.Stderr, "smapictl: %s\n", printable(r.text()))
	}
	return exit.With(exitRefused)
}

// finish turns the error of a command into an exit status. An *exit.Error has one already. A command without an error
// still fails if its output could not be written.
func (t *tool) finish(err error) error {
	var fault *smapi.ResultError
	var ended *exit.Error
	switch {
	case errors.As(err, &ended):
		return err
	case errors.As(err, &fault):
		return t.refuse("", fault)
	case errors.Is(err, smapi.ErrRequest):
		return exit.Errorf(exitUsage, "smapictl: %v", err)
	case errors.Is(err, smapi.ErrTimeout):
		return exit.Errorf(exitTransport, "smapictl: %s: %v; --timeout sets the limit", t.server, err)
	case err != nil:
		return exit.Errorf(exitTransport, "smapictl: %s: %v", t.server, err)
	case t.out.err != nil:
		return exit.Errorf(exitTransport, "smapictl: write the output: %v", t.out.err)
	}
	return nil
}

type guestState struct {
	Guest string `json:"guest"`
	State string `json:"state"`
}

type directoryEntry struct {
	Guest      string   `json:"guest"`
	Statements []string `json:"statements"`
}

func lines(l []string) string { return strings.Join(l, "\n") }

type configuration struct {
	Guest      string   `json:"guest"`
	Memory     string   `json:"memory"`
	Share      string   `json:"share"`
	Processors []string `json:"processors"`
	Devices    []string `json:"devices"`
}

func configJSON(guest string, c smapi.ImageConfiguration) configuration {
	out := configuration{
		Guest: strings.ToUpper(guest), Memory: fmt.Sprintf("%d%v", c.Memory, c.MemoryUnit),
		Share:      fmt.Sprintf("%v %s", c.ShareType, c.Share),
		Processors: []string{}, Devices: []string{},
	}
	for _, p := range c.CPUs {
		out.Processors = append(out.Processors, fmt.Sprintf("%d %s %v", p.Number, p.ID, p.State))
	}
	for _, d := range c.Devices {
		out.Devices = append(out.Devices, fmt.Sprintf("%s %v", d.Address, d.Type))
	}
	return out
}

func configText(guest string, c smapi.ImageConfiguration) string {
	v := configJSON(guest, c)
	out := []string{v.Guest, "  memory     " + v.Memory, "  share      " + v.Share}
	for _, p := range v.Processors {
		out = append(out, "  processor  "+p)
	}
	for _, d := range v.Devices {
		out = append(out, "  device     "+d)
	}
	return lines(out)
}

// ssiText describes an SSI cluster: several z/VM systems, which share a persistent data record (PDR) on a disk.
func ssiText(s smapi.SSI) string {
	out := []string{fmt.Sprintf("%s  %s, cross-system timeouts %s, PDR %s",
		s.Name, s.Mode, s.CrossSystemTimeouts, s.PDR)}
	for _, m := range s.Members {
		out = append(out,
			strings.TrimRight(fmt.Sprintf("  %d  %-8s  %-9s  %s  %s",
				m.Slot, m.System, m.State, m.PDRHeartbeat, m.ReceivedHeartbeat), " "))
	}
	return lines(out)
}

// event is one event as it is printed.
type event struct {
	Time  string `json:"time"`
	Guest string `json:"guest,omitempty"`
	Event string `json:"event,omitempty"`
	// System is the other member of a relocation.
	System string `json:"system,omitempty"`
	Type   int    `json:"type"`
	Data   string `json:"data,omitempty"`
}

// eventsOf returns the events of guests in a message. A message of another type, or one that cannot be decoded to its
// end, adds one event with the raw data.
func eventsOf(at time.Time, e smapi.Event) []event {
	when := at.Format("2006-01-02T15:04:05.000Z07:00")
	guests, err := smapi.DecodeGuestEvents(e)
	out := make([]event, 0, len(guests)+1)
	for _, g := range guests {
		out = append(out,
			event{
				Time: when, Type: e.Type, Guest: g.Guest, Event: g.String(), System: g.System,
				Data: hex.EncodeToString(g.Extra),
			})
	}
	if err != nil {
		out = append(out, event{Time: when, Type: e.Type, Data: hex.EncodeToString(e.Data)})
	}
	return out
}

func (e event) text() string {
	if e.Guest != "" {
		text := fmt.Sprintf("%s  %-8s  %s", e.Time, e.Guest, e.Event)
		for _, more := range []string{e.System, e.Data} {
			if more != "" {
				text += "  " + more
			}
		}
		return text
	}
	return fmt.Sprintf("%s  type %d  %s", e.Time, e.Type, e.Data)
}

// traceLog has a dump of each message, and a line for each result. It is nil if the user has asked for no log, and
// result and end then do nothing.
type traceLog struct {
	w     io.Writer
	file  io.Closer // nil for standard output
	clock platform.Clock
	mu    sync.Mutex // It guards w and err: selftest has several connections.
	err   error
}

// openTrace starts a log, and overwrites that of the last run. The name "-" means standard output.
func openTrace(env platform.Env, name string) (*traceLog, error) {
	if name == "-" {
		return &traceLog{w: env.Stdout, clock: env.Clock}, nil
	}
	f, err := env.FS.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	return &traceLog{w: f, clock: env.Clock, file: f}, nil
}

func (l *traceLog) write(b []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, err := l.w.Write(b); l.err == nil {
		l.err = err
	}
}

// message logs one message, in which the client has masked the password. The client gets this method only if there is
// a log, so l is not nil.
func (l *traceLog) message(direction byte, data []byte) {
	const socketReturnCode = 0
	l.write(smapi.AppendDump(nil, l.clock.Now(), direction, socketReturnCode, data))
}

// result logs the outcome of a request. Its heading has the letter L where that of a message has the direction.
func (l *traceLog) result(r result) {
	if l != nil {
		l.write(append(smapi.AppendDump(nil, l.clock.Now(), 'L', r.Return, nil), r.text()+"\n"...))
	}
}

// end closes the log and returns its first fault.
func (l *traceLog) end() error {
	if l == nil {
		return nil
	}
	if l.file != nil {
		l.err = errors.Join(l.err, l.file.Close())
	}
	return l.err
}
