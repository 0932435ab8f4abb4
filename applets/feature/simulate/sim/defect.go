package sim

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/haobox/haobox/conf/resource"
)

// Defect is a fault of one action of one resource. Unlike the other faults, it outlives reboots, and is still there
// when the services are judged.
type Defect struct {
	// Action is one of start, restart, stop, check, promote and demote. A restart is a start while the rest of the
	// service stays on the node.
	Action string
	// Resource is "type:name".
	Resource string
	Manner   Manner
	// Node is the name of the node that has the defect, or "" for all.
	Node string
	// Once says that the defect ends when it has struck.
	Once bool
}

// Manner is how an action goes wrong. The zero value is an action that works.
type Manner string

// These are the manners. Only with Fails does the exit status match what the action has done.
const (
	// Fails has no effect, and says so. A check calls a healthy resource failed.
	Fails Manner = "fails"
	// DoesNothing has no effect, and returns 0. A check calls a broken resource healthy.
	DoesNothing Manner = "does nothing"
	// DoesNotHold returns 0 and has its effect, but that is undone soon afterwards (within holdLimit).
	DoesNotHold Manner = "does not hold"
	// WorksButFails has its effect, and reports a failure.
	WorksButFails Manner = "works but fails"
)

// The values of Defect.Action.
const (
	actionStart   = "start"
	actionRestart = "restart"
	actionStop    = "stop"
	actionCheck   = "check"
	actionPromote = resource.ActionPromote
	actionDemote  = resource.ActionDemote
)

// manners returns how an action can go wrong. A check has no effect that could last.
func manners(action string) []Manner {
	if action == actionCheck {
		return []Manner{Fails, DoesNothing}
	}
	return []Manner{Fails, DoesNothing, DoesNotHold, WorksButFails}
}

func (m Manner) hasEffect() bool { return m != Fails && m != DoesNothing }

func (m Manner) reportsFailure() bool { return m == Fails || m == WorksButFails }

const defectSyntax = `^(start|restart|stop|check|promote|demote) of (\S+) ` +
	`(fails|does nothing|does not hold|works but fails)(?: on (\S+))?( once)?$`

// ParseDefect reads what String writes, such as "start of script:web fails on n1 once".
func ParseDefect(text string) (Defect, error) {
	m := regexp.MustCompile(defectSyntax).FindStringSubmatch(text)
	if m == nil {
		return Defect{}, fmt.Errorf(`%q is no defect: write "start|restart|stop|check|promote|demote of TYPE:NAME `+
			`fails|does nothing|does not hold|works but fails [on NODE] [once]"`, text)
	}
	d := Defect{Action: m[1], Resource: m[2], Manner: Manner(m[3]), Node: m[4], Once: m[5] != ""}
	if !slices.Contains(manners(d.Action), d.Manner) {
		return Defect{}, fmt.Errorf(`%q is no defect: a check either "fails" or "does nothing"`, text)
	}
	return d, nil
}

// String returns the defect as a sentence.
func (d Defect) String() string {
	text := fmt.Sprintf("%s of %s %s", d.Action, d.Resource, d.Manner)
	if d.Node != "" {
		text += " on " + d.Node
	}
	if d.Once {
		text += " once"
	}
	return text
}

// appliesTo reports whether a host is among those that have the defect.
func (d Defect) appliesTo(h *host) bool { return d.Node == "" || d.Node == h.name }

// blinds reports whether the defect hides failures from the cluster.
func (d Defect) blinds() bool { return d.Action == actionCheck && d.Manner == DoesNothing }

// check returns an error if the defect cannot happen in a configuration.
func (d Defect) check(c Config) error {
	if d.Node != "" && c.Conf.Node(d.Node) == nil {
		return fmt.Errorf("%q: there is no node %s", d, d.Node)
	}
	w := newWorld(c, 0) // This world is only built and never run, so any stream of random numbers will do.
	w.build()
	actions := w.actionsOf(d.Resource)
	switch {
	case len(actions) == 0:
		return fmt.Errorf("%q: no service starts and checks a resource %s", d, d.Resource)
	case !slices.Contains(actions, d.Action): // Only promote and demote can be missing.
		return fmt.Errorf("%q: no service promotes %s", d, d.Resource)
	}
	return nil
}
