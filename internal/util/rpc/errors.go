package rpc

import (
	"errors"
	"fmt"
)

// ErrUnreachable is wrapped by the error of a request that was never sent.
var ErrUnreachable = errors.New("cannot connect")

// Code classifies an Error, so that no client has to read its text. Other packages may define more codes.
type Code string

// These are the codes of this package.
const (
	// Failed is the code of an error that has no other.
	Failed Code = "failed"
	// Invalid means that the input is wrong in any state of the cluster. A command reports it as a usage error.
	Invalid Code = "invalid"
	// Forbidden means that this client may not ask for that.
	Forbidden Code = "forbidden"
	// Unsupported means that the node does not have the operation.
	Unsupported Code = "unsupported"
	// Unconfirmed means that the handler has done nothing, and needs an answer to Error.Question.
	Unconfirmed Code = "unconfirmed"
)

// Error is a refusal or a failure that a node has reported. A sentinel error of this type keeps its identity on the
// wire, because errors.Is compares the codes.
type Error struct {
	Code Code   `json:"code"`
	Text string `json:"text"`
	// Question is set for the code "unconfirmed".
	Question *Question `json:"question,omitempty"`
}

func (e *Error) Error() string { return e.Text }

// Is reports whether target is an *Error with the same code, other than Failed.
func (e *Error) Is(target error) bool {
	other, ok := target.(*Error)
	return ok && e.Code != Failed && e.Code == other.Code
}

// Errorf returns an *Error with a code.
func Errorf(code Code, format string, args ...any) error {
	return &Error{Code: code, Text: fmt.Sprintf(format, args...)}
}

// CodeOf returns the code of the *Error that err wraps, or "" if it wraps none.
func CodeOf(err error) Code {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Code
	}
	return ""
}

// Refuse returns the reply for an error, which must not be nil. It has the code and the question of an *Error in err.
func Refuse(err error) Reply {
	e := &Error{Code: Failed, Text: err.Error()}
	if inner, ok := errors.AsType[*Error](err); ok {
		e.Code, e.Question = inner.Code, inner.Question
	}
	return Reply{Error: e}
}
