package agentproto

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"syscall"

	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// CauseVariable is the environment variable by which fenced asks one of our agents for the cause of its result.
// The agent then ends its standard error with a line that has this name, "=" and the number.
const CauseVariable = "HAOBOX_FENCE_CAUSE"

// tellCause writes that line if the caller wants it. The option quiet does not hide it.
func (l *Log) tellCause(env platform.Env) {
	if env.Getenv(CauseVariable) != "" {
		_, _ = fmt.Fprintf(env.Stderr, "%s=%d\n", CauseVariable, l.cause)
	}
}

// ParseCause reads a line of an agent's output, and reports whether it tells the cause.
func ParseCause(line string) (fence.Cause, bool) {
	number, named := strings.CutPrefix(line, CauseVariable+"=")
	n, err := strconv.ParseUint(number, 10, 32)
	return fence.Cause(n), named && err == nil
}

// systemCauses are the causes of those errors that package platform and the kernel define.
var systemCauses = []struct {
	err   error
	cause fence.Cause
}{
	{transport.ErrUntrusted, fence.CauseUntrusted},
	{transport.ErrExpired, fence.CauseExpired},
	{transport.ErrWrongHost, fence.CauseCertificate},
	{transport.ErrWeakSignature, fence.CauseCertificate},
	{transport.ErrCAFile, fence.CauseCertificate},
	{transport.ErrPlainServer, fence.CauseNoTLS},
	{transport.ErrNoHandshake, fence.CauseNoTLS},
	{transport.ErrSilentServer, fence.CauseTooSlow},
	{transport.ErrLookupLimit, fence.CauseTooSlow},
	{syscall.ETIMEDOUT, fence.CauseTooSlow},
	{syscall.ECONNREFUSED, fence.CauseConnectionRefused},
}

// CauseOf is [fence.CauseOf] for an error on the way to a device.
func CauseOf(err error) fence.Cause {
	c := fence.CauseOf(err)
	for _, known := range systemCauses {
		if errors.Is(err, known.err) {
			c |= known.cause
		}
	}
	return c
}

// Cause returns the cause that a fault implies.
func (f Fault) Cause() fence.Cause {
	switch f {
	case TimedOut, WaitingOn, WaitingOff:
		return fence.CauseTooSlow
	case PrivilegesMissing:
		return fence.CausePrivileges
	}
	return 0
}

// FenceCause returns all causes of the failure.
func (e *FaultError) FenceCause() fence.Cause { return e.Cause | e.Fault.Cause() }
