// Package systemd is the only way to systemd. Manager talks to it over D-Bus, and Ctl runs the program systemctl.
package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/haobox/haobox/platform"
)

// Program is the name of systemctl, for resource agents and support reports, which have their own ways to run
// programs.
const Program = "systemctl"

// maxOutput bounds what is kept of each of systemctl's outputs, in bytes. Ours: it prints a few lines.
const maxOutput = 16 << 10

// ErrNoAnswer means that systemctl was ended before it could answer, by its limit, by the context or by a signal. What
// it was asked to do may have been done.
var ErrNoAnswer = errors.New("it did not finish in time")

// ExitError is the answer of a systemctl that has ended with a status other than 0. For verbs such as is-enabled,
// that only means "no".
type ExitError struct {
	Status int
	// Message is what it has printed, as one line.
	Message string
}

func (e *ExitError) Error() string { return cmp.Or(e.Message, fmt.Sprint("exit status ", e.Status)) }

// Ctl runs systemctl. That program does more than a call over D-Bus: it edits the links of units, has systemd read
// them again, and waits for several jobs at once.
type Ctl struct {
	Runner platform.Runner
	// Limit bounds each run. With 0, only the context does.
	Limit time.Duration
}

// Run runs systemctl with the arguments, and waits for its end.
func (c Ctl) Run(ctx context.Context, args ...string) error {
	_, err := c.Output(ctx, args...)
	return err
}

// Output is Run, and also returns what systemctl has printed on its standard output, even after a failure. The error
// wraps an *ExitError, ErrNoAnswer, or the reason why the program could not be started.
func (c Ctl) Output(ctx context.Context, args ...string) (string, error) {
	out, complaint := platform.Head{Limit: maxOutput}, platform.Head{Limit: maxOutput}
	res, err := c.Runner.Run(ctx, platform.Cmd{
		Path: Program, Args: append([]string{Program}, args...), Stdout: &out, Stderr: &complaint, Limit: c.Limit,
	})
	text := strings.TrimSpace(out.String())
	interrupted := res.TimedOut || res.ExitCode < 0
	switch {
	case err == nil && res.OK():
		return text, nil
	case err == nil && interrupted:
		err = ErrNoAnswer
	case err == nil:
		words := strings.Fields(cmp.Or(strings.TrimSpace(complaint.String()), text))
		err = &ExitError{Status: res.ExitCode, Message: strings.Join(words, " ")}
	}
	return text, fmt.Errorf("%s %s: %w", Program, strings.Join(args, " "), err)
}

// Show returns some properties of a unit by their names. With the unit "", it returns those of systemd itself.
func (c Ctl) Show(ctx context.Context, unit string, names ...string) (map[string]string, error) {
	args := []string{"show", "--property=" + strings.Join(names, ",")}
	if unit != "" {
		args = append(args, "--", unit)
	}
	out, err := c.Output(ctx, args...)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for line := range strings.Lines(out) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[name] = value
	}
	return values, nil
}
