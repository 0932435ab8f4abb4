package executor

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// outbox is the context of the present step, which is the handling of one event: its time, and the actions that it has
// produced so far. Core is made of parts, such as worker and housekeeper, which all share one outbox by embedding it.
//
// The daemon carries out the actions in the order in which they were added. So whatever must be on the disk before an
// agent runs, or before the others hear of it, is added first. Once exited is set, Core takes no further step.
type outbox struct {
	opt    Options
	self   cluster.Member
	now    time.Time // when the present step began
	out    []Action  // the result of the present step
	exited bool      // whether an Exit or a HardDown has been added
	// lastRunID is the ID of the newest RunAgent. All parts share the series, so an ID names one run.
	lastRunID uint64
	// timerAt is when the most recently requested Timer fires.
	timerAt time.Time
}

// do adds an action to the result of the present step.
func (ob *outbox) do(a Action) { ob.out = append(ob.out, a) }

// log adds a log line about this node. service may be empty.
func (ob *outbox) log(level slog.Level, service, format string, args ...any) {
	if level < platform.LevelInfo && !ob.opt.Debug {
		return
	}
	ob.logNode(0, level, service, fmt.Sprintf(format, args...))
}

// logNode writes a line that is about a node, 0 for this one.
func (ob *outbox) logNode(about cluster.NodeID, level slog.Level, service, text string) {
	if level < platform.LevelInfo && !ob.opt.Debug {
		return
	}
	if about == 0 {
		about = ob.self.Node
	}
	ob.do(Log{Level: level, Text: text, Service: service, Node: about})
}

// hardDown reboots this node without stopping anything. It is the last resort when a service cannot be stopped that
// another node may start.
func (ob *outbox) hardDown(why string) {
	ob.log(platform.LevelEmerg, "", "%s; this node is going down", why)
	ob.do(HardDown{Reason: why})
	ob.exited = true
}

// newRunID returns the ID for the next run of an agent.
func (ob *outbox) newRunID() uint64 {
	ob.lastRunID++
	return ob.lastRunID
}

// reached reports whether a time has come. If not, it makes sure that there is a step then.
func (ob *outbox) reached(t time.Time) bool {
	if !ob.now.Before(t) {
		return true
	}
	ob.requestStep(t)
	return false
}

// requestStep makes sure that there is a step at t or earlier. t must be in the future. It adds a Timer unless one is
// pending that fires by then. After such an earlier step, the caller has to ask again.
func (ob *outbox) requestStep(t time.Time) {
	if at := ob.timerAt; !at.After(ob.now) || t.Before(at) {
		ob.timerAt = t
		ob.do(Timer{After: t.Sub(ob.now)})
	}
}

// finish ends the process with an exit status.
func (ob *outbox) finish(code int) {
	if !ob.exited {
		ob.exited = true
		ob.log(platform.LevelNotice, "", "Exiting")
		ob.do(Exit{Code: code})
	}
}
