// This file has what an application has written: its last log lines, and its answer to a health check. That may hold
// secrets and personal data, so it has fields of its own, and is a part of another text only through WithAnswer
// (docs/adr/0147).

package api

import (
	"fmt"
	"strings"
	"time"
)

// shownOutputs is how many failures Why gives the output of. Ours: a failure, a restart, and a try on another node.
const shownOutputs = 3

// FailureOutput is what an application has written before one failure.
type FailureOutput struct {
	Time time.Time `json:"time"`
	// Node is the node on which it has failed.
	Node string `json:"node"`
	// Reason says what has failed, with the exit status if there is one.
	Reason string `json:"reason"`
	// Lines are its last lines, oldest first, and then its answer to the health check. They are left out for those who
	// may not start and stop the service.
	Lines []string `json:"lines,omitempty"`
}

// LastOutputs returns the last few of some events of the kind EventOutput.
func LastOutputs(events []Event) (last []FailureOutput) {
	for _, e := range events[max(0, len(events)-shownOutputs):] {
		last = append(last, FailureOutput{Time: e.Time, Node: e.Node, Reason: e.Detail, Lines: e.Output})
	}
	return last
}

func (o FailureOutput) write(b *strings.Builder, zone *time.Location) {
	fmt.Fprintf(b, "\nLast output before the failure on %s at %s (%s):\n",
		o.Node, o.Time.In(zone).Format(time.DateTime), o.Reason)
	for _, line := range o.Lines {
		b.WriteString("  | " + line + "\n")
	}
	if len(o.Lines) == 0 {
		b.WriteString("    The output is hidden. Only root and users who may start the service can see it.\n")
	}
}

// Reader reports whether somebody may see the output of a service, which has its full name.
type Reader func(service string) bool

// Stranger is the Reader who may see no output.
func Stranger(string) bool { return false }

// OutputHolder is an answer that may have the output of applications. The daemons answer only root. Whoever passes an
// answer on to somebody else calls Withhold first.
type OutputHolder interface {
	// Withhold removes the output that a reader may not see.
	Withhold(may Reader)
}

// Withhold implements OutputHolder. s may be nil.
func (s *Status) Withhold(may Reader) {
	if s != nil {
		withhold(s.Services, may)
	}
}

// Withhold implements OutputHolder.
func (p Plan) Withhold(may Reader) {
	withhold(p.Before, may)
	withhold(p.After, may)
}

// Withhold implements OutputHolder. w may be nil.
func (w *Why) Withhold(may Reader) {
	if w == nil || may(w.Service.Name) {
		return
	}
	w.Service.Health.Output = ""
	for i := range w.Outputs {
		w.Outputs[i].Lines = nil
	}
}

func withhold(services []Service, may Reader) {
	for i := range services {
		if g := &services[i]; g.Health.Output != "" && !may(g.Name) {
			g.Health.Output = ""
		}
	}
}

// answerMark comes before an application's answer, which takes the rest of its line.
// Its words are protocol: nodes with another release look for them to hide the answer.
const answerMark = "; its answer was "

// WithAnswer ends the line that refuses a health check with the application's answer, unless that is "".
func WithAnswer(line, answer string) string {
	if answer == "" {
		return line
	}
	return fmt.Sprintf("%s%s%q", line, answerMark, answer)
}

// WithoutAnswers takes out of a text what WithAnswer has added, before the text is logged or shown to others.
func WithoutAnswers(text string) string {
	lines := strings.Split(text, "\n")
	for i := range lines {
		lines[i], _, _ = strings.Cut(lines[i], answerMark)
	}
	return strings.Join(lines, "\n")
}
