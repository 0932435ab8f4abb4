// This file makes sure that --json gives one JSON document, whatever the command and however it ends.

package haobox

import (
	"bytes"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
)

// jsonOutput replaces standard output if wantsJSON is true. It notes whether the command has printed anything.
type jsonOutput struct {
	to      io.Writer
	written bool
}

func (o *jsonOutput) Write(p []byte) (int, error) {
	o.written = true
	return o.to.Write(p)
}

// wantsJSON looks for --json before the command line is parsed, so that a usage error is printed as JSON too.
func wantsJSON(args []string) bool {
	end := slices.Index(args, "--")
	if end >= 0 {
		args = args[:end]
	}
	return slices.Contains(args, "--json") || slices.Contains(args, "-json")
}

// outcome is the JSON of a command that has no result of its own, or has failed before it had one.
type outcome struct {
	// Status is the exit status.
	Status int    `json:"status"`
	Error  string `json:"error,omitempty"`
	// Lines are what the command prints without --json.
	Lines []string `json:"lines,omitempty"`
}

func outcomeOf(err error) outcome {
	var text strings.Builder
	status := exit.Status(err, &text)
	return outcome{Status: status, Error: strings.TrimSpace(text.String())}
}

// end returns err. If the command has failed without printing anything, end first prints the error as JSON.
func (o *jsonOutput) end(err error) error {
	if err == nil || o.written {
		return err
	}
	return errors.Join(err, cmdline.PrintJSON(o, outcomeOf(err)))
}

// addJSON gives --json to a command that has no JSON of its own, such as one that prints a file or runs a demo. With
// that option, the output of the command is collected, and printed as the Lines of an outcome.
func (t terminal) addJSON(command *cli.Command) {
	if hasFlag(command, "json") {
		return
	}
	action := command.Action
	command.Flags = append(command.Flags, jsonFlag())
	command.Action = func(c *cli.Context) error {
		out, ok := t.env.Stdout.(*jsonOutput)
		if !ok || !c.Bool("json") {
			return action(c)
		}
		var text bytes.Buffer
		stdout := out.to
		out.to = &text
		// A demo runs for long and may wait for a key, so the user must also see its output as it comes.
		if strings.HasPrefix(c.Command.HelpName, Name+" demo") {
			out.to = io.MultiWriter(&text, t.env.Stderr)
		}
		err := action(c)
		out.to = stdout
		result := outcomeOf(err)
		for line := range strings.Lines(text.String()) {
			result.Lines = append(result.Lines, strings.TrimSuffix(line, "\n"))
		}
		return errors.Join(err, cmdline.PrintJSON(out, result))
	}
}
