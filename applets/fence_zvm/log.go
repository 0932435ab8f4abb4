package zvm

import (
	"fmt"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

// The verbosity from which the log has a line for each exchange, and from which it also has the bytes.
const (
	debugVerbosity = 1
	traceVerbosity = 2
)

// logExchange records one request and what became of it.
func logExchange(l *agentproto.Log, member string, req smapi.Request, a Answer, took time.Duration) {
	if !l.Records(debugVerbosity) {
		return
	}
	what := fmt.Sprintf("%s: %s %s", member, req.Function, req.Target)
	if a.Err != nil {
		l.Debug(fmt.Sprintf("%s: %v (%v)", what, a.Err, took.Round(time.Millisecond)))
		return
	}
	name, meaning := smapi.Describe(req.Function, a.Return, a.Reason)
	l.Debug(
		fmt.Sprintf("%s: %d/%d %s: %s (%v)", what, a.Return, a.Reason, name, meaning, took.Round(time.Millisecond)))
}

// traceTo returns what records the bytes of a message; the client has masked the password.
func traceTo(l *agentproto.Log) func(direction byte, data []byte) {
	return func(direction byte, data []byte) {
		if l.Records(traceVerbosity) {
			l.Trace(fmt.Sprintf("%c %x", direction, data))
		}
	}
}
