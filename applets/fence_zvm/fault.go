// This file interprets the answers and errors of SMAPI, the management API of z/VM. It says which of them are worth a
// retry, and maps them to the faults of the Fence Agent API, each of which is a fixed message that callers know.

package zvm

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

// result is the return code and the reason code with which a SMAPI function has answered.
type result struct {
	function    string
	ret, reason int
}

// code is a return code with its reason code.
type code struct{ ret, reason int }

// The codes that the agents act on. Package smapi has the complete table.
var (
	codeOK              = code{0, 0}
	codeStatusInactive  = code{0, 12} // Image_Status_Query has succeeded, and the guest is not active.
	codeNotSSIMember    = code{4, 3008}
	codeNotInAuthlist   = code{100, 16}
	codeNoSuchGuest     = code{200, 4}
	codeAlreadyActive   = code{200, 8}
	codeNotActive       = code{200, 12}
	codeLogoffPending   = code{200, 16}
	codeNotInDirectory  = code{400, 4}
	codeUnknownFunction = code{900, 12}
)

// returnSyntaxError is the return code for a wrong parameter. Its reason code says which one.
const returnSyntaxError = 24

func (r result) is(c code) bool { return r.ret == c.ret && r.reason == c.reason }

// inactive reports whether an answer to Image_Status_Query says that the guest is not active.
func (r result) inactive() bool { return r.is(codeStatusInactive) || r.is(codeNotActive) }

// standalone reports whether an answer to SSI_Query says that the system is not in an SSI cluster.
// A z/VM that does not know the function has no such clusters.
func (r result) standalone() bool { return r.is(codeNotSSIMember) || r.is(codeUnknownFunction) }

// permanent reports whether the same request would be refused again, so that a retry is pointless.
func (r result) permanent() bool {
	switch smapi.Classify(r.function, r.ret, r.reason) {
	case smapi.Permanent, smapi.Credentials, smapi.Privilege:
		return true
	}
	return false
}

// fault describes the result for the caller of the agent. where is a prefix for the message, and may name a
// member of an SSI cluster.
func (r result) fault(where string) *agentproto.FaultError {
	name, meaning := smapi.Describe(r.function, r.ret, r.reason)
	f := agentproto.StatusUnknown
	switch class := smapi.Classify(r.function, r.ret, r.reason); {
	case class == smapi.Credentials:
		f = agentproto.LoginDenied
	case class == smapi.Privilege:
		f = agentproto.PrivilegesMissing
	case name == "SYNTAX":
		f = agentproto.GenericError // The faults below would wrongly say that a wait has timed out.
	case r.function == smapi.ImageActivate:
		f = agentproto.WaitingOn
	case r.function == smapi.ImageDeactivate || r.function == smapi.ImageRecycle:
		f = agentproto.WaitingOff
	}
	refusal := smapi.ResultError{Function: r.function, Return: r.ret, Reason: r.reason}
	return &agentproto.FaultError{Fault: f, Cause: refusal.FenceCause(),
		Detail: fmt.Sprintf("%sSMAPI %s returned %d/%d (%s: %s)", where, r.function, r.ret, r.reason, name, meaning)}
}

// permanentError is implemented by transport errors that a retry may not cure, such as an address family that the
// kernel lacks, or an untrusted certificate.
type permanentError interface{ Permanent() bool }

// permanent reports whether a retry would end with the same transport error.
func permanent(err error) bool {
	if errors.Is(err, smapi.ErrRequest) {
		return true
	}
	var h permanentError
	return errors.As(err, &h) && h.Permanent()
}

// transportFault is what a caller of the agent is told about an exchange
// with the server at address that gave no answer.
func transportFault(address string, err error) *agentproto.FaultError {
	hint := ""
	if errors.Is(err, smapi.ErrTimeout) {
		hint = "; login_timeout and shell_timeout set the limits"
	}
	return &agentproto.FaultError{
		Fault: faultOf(err), Cause: agentproto.CauseOf(err), Detail: address + ": " + err.Error() + hint,
	}
}

// faultOf returns the Fence Agent API's fault for an error of the transport. LoginDenied is also the API's
// fault for a connection that could not be made, and so is the default.
func faultOf(err error) agentproto.Fault {
	switch {
	case errors.Is(err, smapi.ErrConnect): // A connection that times out counts here.
		return agentproto.LoginDenied
	case errors.Is(err, smapi.ErrTimeout), errors.Is(err, context.DeadlineExceeded):
		return agentproto.TimedOut
	case errors.Is(err, smapi.ErrLost), errors.Is(err, smapi.ErrProtocol):
		return agentproto.ConnectionLost
	}
	return agentproto.LoginDenied
}
