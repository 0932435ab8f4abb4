package assumption

import (
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/haobox/haobox/internal/util/phrase"
)

// Verdict says how an assumption has fared.
type Verdict string

// The verdicts. What was not seen is Open, and never Holds.
const (
	Open    Verdict = "open"
	Holds   Verdict = "holds"
	Differs Verdict = "differs"
)

// Finding is what a run of "smapictl selftest" has learnt about one assumption that haobox makes about z/VM.
type Finding struct {
	// Name is that of its row in docs/guides/hardware.md.
	Name       string  `json:"name"`
	Assumption string  `json:"assumption"`
	Verdict    Verdict `json:"verdict"`
	// Seen is the evidence. Without any, it says what would settle the question.
	Seen string `json:"seen"`
}

// Call is one request to SMAPI, the management API of z/VM. Its output is left out, because it describes the
// installation.
type Call struct {
	// At is its start, in seconds since the start of the run.
	At       float64 `json:"at"`
	Function string  `json:"function"`
	// Answer has the codes with their name, or says why there are none.
	Answer  string  `json:"answer"`
	Seconds float64 `json:"seconds"`
}

// Message is one message of a subscription to the events of z/VM.
type Message struct {
	At     float64 `json:"at"`
	Type   int     `json:"type"`
	Length int     `json:"length"`
	// Data is hexadecimal. It is empty for the messages of other programs, which may send anything.
	Data    string `json:"data,omitempty"`
	Meaning string `json:"meaning,omitempty"`
}

// Report is the result of a run. It has no password, and nothing of the user directory.
type Report struct {
	Version string `json:"version"`
	// System is the release of z/VM, if it would tell.
	System   string    `json:"system,omitempty"`
	Findings []Finding `json:"findings"`
	Calls    []Call    `json:"calls"`
	Messages []Message `json:"messages"`
	// Omitted counts the messages beyond maxMessages.
	Omitted int `json:"omitted,omitempty"`
	// Ended says why the run is not complete.
	Ended string `json:"ended,omitempty"`
}

// The names of the findings.
const (
	wire             = "wire"
	checkEntry       = "check-entry"
	refusal          = "refusal"
	authority        = "authority"
	latency          = "latency"
	directory        = "directory"
	unknownGuest     = "unknown-guest"
	ssi              = "ssi"
	heartbeat        = "heartbeat"
	addedEvent       = "added-event"
	twoSubscriptions = "two-subscriptions"
	longSubscription = "long-subscription"
	eventLengths     = "event-lengths"
	logoff           = "logoff"
	failure          = "panic"
	relocation       = "relocation"
	elsewhere        = "elsewhere"
	flagGuest        = "flag-guest"
	secondLogon      = "second-logon"
	pendingLogoff    = "pending-logoff"
	idleLogoff       = "idle-logoff"
)

// What a finding says until something is seen.
const (
	notTried    = "not tried"
	needsEvents = "needs Event_Subscribe and Event_Stream_Add"
	needsFlag   = "name a guest for which haobox fence zvm-setup has defined a flag guest"
	needsMove   = "relocate the test guest to another member while the test listens"
)

// assumptions returns all findings, as they are before a run.
func assumptions() []Finding {
	return []Finding{
		{wire, "a request gets an id, and then a response with that id", Open, notTried},
		{checkEntry, "Check_Authentication needs an AUTHLIST entry", Open,
			"run the test as a user without that entry"},
		{refusal, "a refusal has codes and no output", Open, "run the test as a user with less authority"},
		{authority, "several AUTHLIST lines of one user add up", Open, notTried},
		{latency, "a status query takes less than " + phrase.Duration(slowCall), Open, notTried},
		{directory, "the directory manager answers, though more slowly", Open, notTried},
		{unknownGuest, "a guest that does not exist is reported as not active", Open, notTried},
		{ssi, "SSI_Query lists the members, or says that there is no SSI cluster", Open, notTried},
		{heartbeat, "an added event reaches a subscriber with an empty key", Open, needsEvents},
		{addedEvent, "it comes with the type 1, and then its id", Open, needsEvents},
		{twoSubscriptions, "one user can have two subscriptions", Open, needsEvents},
		{longSubscription, "a subscription survives a period without events", Open, needsEvents},
		{eventLengths, "the lengths of all events of CP are known", Open, "log a guest on while the test listens"},
		{logoff, "a guest is not active as soon as its logoff is reported", Open,
			"log the test guest off while the test listens"},
		{failure, "a kernel panic is reported as an event of kind 2", Open,
			"let the test guest panic, without kdump, while the test listens"},
		{relocation, "a relocation is reported, and not as a logoff", Open, needsMove},
		{elsewhere, "a guest on another SSI member is reported as not active", Open, needsMove},
		{flagGuest, "a flag guest logs on, stays on, and logs off", Open, needsFlag},
		{secondLogon, "the logon of a running guest is refused as already active", Open, needsFlag},
		{pendingLogoff, "the logon of a guest that is logging off says so", Open, needsFlag},
		{idleLogoff, "the logoff of a guest that is off is refused as not active", Open, needsFlag},
	}
}

// find returns the finding of that name, which must be one of the constants above.
func (r *Report) find(name string) *Finding {
	for i := range r.Findings {
		if r.Findings[i].Name == name {
			return &r.Findings[i]
		}
	}
	panic("assumption: there is no finding " + name)
}

// addEvidence records evidence for or against an assumption. One counterexample outweighs any number of examples.
func (r *Report) addEvidence(name string, holds bool, format string, args ...any) {
	f := r.find(name)
	if f.Verdict == Differs {
		return
	}
	f.Verdict, f.Seen = Differs, fmt.Sprintf(format, args...)
	if holds {
		f.Verdict = Holds
	}
}

// leaveOpen says why there is no evidence, unless there is some already.
func (r *Report) leaveOpen(name, format string, args ...any) {
	f := r.find(name)
	if f.Verdict == Open {
		f.Seen = fmt.Sprintf(format, args...)
	}
}

// Text returns the report for a person, without a line end after the last line.
func (r *Report) Text() string {
	var b strings.Builder
	fmt.Fprintln(&b, strings.TrimSpace("smapictl selftest "+r.Version))
	if r.System != "" {
		fmt.Fprintln(&b, r.System)
	}
	if r.Ended != "" {
		fmt.Fprintln(&b, "Not complete:", r.Ended)
	}
	fmt.Fprintln(&b, "\nAssumptions")
	for _, f := range r.Findings {
		fmt.Fprintf(&b, "  %-7s  %s: %s\n           %s\n", f.Verdict, f.Name, f.Assumption, f.Seen)
	}
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nCalls")
	for _, c := range r.Calls {
		fmt.Fprintf(w, "  %7.3f s\t%s\ttook %.3f s\t%s\n", c.At, c.Function, c.Seconds, c.Answer)
	}
	fmt.Fprintf(w, "\nEvents: %d\n", len(r.Messages)+r.Omitted)
	for _, m := range r.Messages {
		fmt.Fprintf(w, "  %7.3f s\ttype %d\t%d bytes\t%s\n",
			m.At, m.Type, m.Length, strings.TrimSpace(m.Data+"  "+m.Meaning))
	}
	_ = w.Flush() // A Builder does not fail.
	return strings.TrimRight(b.String(), "\n")
}
