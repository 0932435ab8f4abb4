package smapid

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/platform"
)

// A hook is a command that runs when a simulated guest is logged off or on. It lets the guest stand for something
// real, such as a container, so that fencing the guest really stops a node.

// DefaultHookLimit bounds a hook: our choice. A power switch or the end of a
// container takes seconds.
const DefaultHookLimit = 30 * time.Second

// hookGrace is the time between SIGTERM and SIGKILL for a hook that takes too
// long.
const hookGrace = 2 * time.Second

// Command is the command of a hook. It gets the guest, the event ("logoff" or
// "logon") and the member (the z/VM system of an SSI cluster that runs the guest) as arguments, and in its environment
// SMAPID_GUEST, SMAPID_EVENT, SMAPID_MEMBER and SMAPID_SYSTEM.
type Command struct {
	// Args is a program with its first arguments.
	Args []string
}

// ParseCommand reads a command as it is given in one string: a single word is
// a program; everything else is text for the shell, which has the arguments as
// $1, $2 and $3. An empty text is not a command.
func ParseCommand(text string) Command {
	switch {
	case strings.TrimSpace(text) == "":
		return Command{}
	case strings.ContainsAny(text, " \t\n$&|;<>()`\"'\\*?#~="):
		return Command{Args: []string{"/bin/sh", "-c", text, "smapid"}} // The last word becomes $0.
	}
	return Command{Args: []string{text}}
}

// IsZero reports whether there is no command.
func (c Command) IsZero() bool { return len(c.Args) == 0 }

// GuestHooks are the commands of one guest.
type GuestHooks struct {
	// System may be empty if the guest's name is unique.
	System, Guest     string
	OnLogoff, OnLogon Command
}

// hooks runs the commands of guests: for one guest one after the other, for
// several at the same time.
type hooks struct {
	d *Daemon

	mu sync.Mutex
	// queues has the hooks that wait, by guest. A guest has an entry, even an empty one, exactly while a goroutine
	// runs work for it. wg counts those goroutines.
	queues map[string][]zvmsim.Hook
	wg     sync.WaitGroup
}

// add queues a hook and returns at once.
func (h *hooks) add(ctx context.Context, hook zvmsim.Hook) {
	key := hook.System + "/" + hook.Guest
	h.mu.Lock()
	defer h.mu.Unlock()
	q, running := h.queues[key]
	h.queues[key] = append(q, hook)
	if !running {
		h.wg.Go(func() { h.work(ctx, key) })
	}
}

// work runs the hooks of one guest until none is left.
func (h *hooks) work(ctx context.Context, key string) {
	for {
		h.mu.Lock()
		q := h.queues[key]
		if len(q) == 0 {
			delete(h.queues, key)
			h.mu.Unlock()
			return
		}
		hook := q[0]
		h.queues[key] = q[1:]
		h.mu.Unlock()
		err := h.run(ctx, hook)
		if err != nil {
			h.d.warn("%v", err)
		}
		// The simulated z/VM waits for the result. The ticket tells it which hook has ended.
		h.d.server.Do(zvmsim.HookDone{Ticket: hook.Ticket, Err: err})
	}
}

// run runs one hook and waits for its end.
func (h *hooks) run(ctx context.Context, hook zvmsim.Hook) error {
	c := h.d.command(hook)
	if c.IsZero() {
		return nil
	}
	event := "logon"
	if hook.Event == zvmsim.Off {
		event = "logoff"
	}
	limit := cmp.Or(h.d.cfg.HookLimit, DefaultHookLimit)
	args := append(slices.Clone(c.Args), hook.Guest, event, hook.Member)
	out := &platform.Head{Limit: maxHookOutput}
	res, err := h.d.cfg.Runner.Run(ctx, platform.Cmd{
		Path: c.Args[0], Args: args,
		Env: append(slices.Clone(h.d.cfg.Environ),
			"SMAPID_GUEST="+hook.Guest, "SMAPID_EVENT="+event, "SMAPID_MEMBER="+hook.Member,
			"SMAPID_SYSTEM="+hook.System),
		Stdout: out, Stderr: out, Limit: limit, Grace: hookGrace,
	})
	what := fmt.Sprintf("%s hook of guest %s (%s)", event, hook.Guest, strings.Join(c.Args, " "))
	switch {
	case err != nil:
		return fmt.Errorf("%s: %w", what, err)
	case ctx.Err() != nil:
		return fmt.Errorf("%s: %w", what, ctx.Err())
	case res.TimedOut:
		return fmt.Errorf("%s: not done after %v%s", what, limit, outputSuffix(out.String()))
	case !res.OK():
		return fmt.Errorf("%s: exit status %d%s", what, res.ExitCode, outputSuffix(out.String()))
	}
	return nil
}

// maxHookOutput is how much of a hook's output is kept for a message, in
// bytes: our choice.
const maxHookOutput = 1 << 10

// outputSuffix is a hook's output on one line and after a colon.
func outputSuffix(out string) string {
	if text := strings.Join(strings.Fields(out), " "); text != "" {
		return ": " + text
	}
	return ""
}
