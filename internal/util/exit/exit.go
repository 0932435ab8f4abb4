// Package exit carries the exit status of a command as an error.
package exit

import (
	"errors"
	"fmt"
	"io"
)

// Error carries an exit status on which the callers of a command rely. If Err is set, Status prints it. If it is nil,
// the command has already printed all that it has to say.
type Error struct {
	Code int
	Err  error
}

func (e *Error) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit status %d", e.Code)
	}
	return e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// With returns an *Error with the status code and no text; nil for 0.
func With(code int) error {
	if code == 0 {
		return nil
	}
	return &Error{Code: code}
}

// Errorf returns an *Error with the status code and a formatted text.
func Errorf(code int, format string, args ...any) error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...)}
}

// Status prints the text of err to stderr, if it has one, and returns the exit status of a command that has ended with
// err. That is 1 for any error but an *Error.
func Status(err error, stderr io.Writer) int {
	var ended *Error
	switch {
	case err == nil:
		return 0
	case errors.As(err, &ended):
		if ended.Err != nil {
			fmt.Fprintln(stderr, ended.Err)
		}
		return ended.Code
	}
	fmt.Fprintln(stderr, err)
	return 1
}
