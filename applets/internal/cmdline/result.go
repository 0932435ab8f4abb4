package cmdline

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Exit statuses of haobox's subcommands. The old commands keep their own.
const (
	ExitFailed = 1
	ExitUsage  = 2
)

// Fail returns an error that ends the command with ExitFailed.
func Fail(format string, args ...any) error { return exit.Errorf(ExitFailed, format, args...) }

// FailAll joins errors into one with ExitFailed. It returns nil if all are nil.
func FailAll(errs []error) error {
	if err := errors.Join(errs...); err != nil {
		return &exit.Error{Code: ExitFailed, Err: err}
	}
	return nil
}

// Print writes a command's output.
func Print(w io.Writer, text string) error {
	if _, err := io.WriteString(w, text); err != nil {
		return fmt.Errorf("haobox: write the output: %w", err)
	}
	return nil
}

// PrintJSON writes v as indented JSON.
func PrintJSON(w io.Writer, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return err
	}
	return Print(w, string(b)+"\n")
}

// Zone returns the time zone that TZ names, or else the local one.
func Zone(env platform.Env) *time.Location {
	if name := env.Getenv("TZ"); name != "" {
		if z, err := time.LoadLocation(strings.TrimPrefix(name, ":")); err == nil {
			return z
		}
	}
	return time.Local
}
