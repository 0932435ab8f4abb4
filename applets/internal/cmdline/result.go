package cmdline

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Exit statuses of haobox's subcommands. The old commands keep their own.
const (
	ExitFailed = 1
	ExitUsage  = 2
)

// UsageError turns a mistake on the command line into one line and ExitUsage.
// It is a cli.OnUsageErrorFunc.
func UsageError(c *cli.Context, err error, _ bool) error {
	help := c.App.Name
	if c.Command != nil && c.Command.HelpName != "" {
		help = c.Command.HelpName
	}
	text := err.Error()
	if c.Command != nil {
		for _, f := range c.Command.Flags {
			if d, ok := f.(*cli.DurationFlag); ok { // the package flag gives no reason
				text = strings.Replace(text, " -"+d.Name+": parse error",
					" -"+d.Name+": write a time as 90s, 30m or 48h", 1)
			}
		}
	}
	return exit.Errorf(ExitUsage, "%s: %s; see '%s --help'", c.App.Name, text, help)
}

// Run runs app with the streams of env. It leaves errors and the version to the caller.
func Run(ctx context.Context, env platform.Env, app *cli.App, args []string) error {
	app.Reader, app.Writer, app.ErrWriter = env.Stdin, env.Stdout, env.Stderr
	app.ExitErrHandler = func(*cli.Context, error) {}
	app.HideVersion, app.HideHelpCommand, app.EnableBashCompletion = true, true, true
	return app.RunContext(ctx, args)
}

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
