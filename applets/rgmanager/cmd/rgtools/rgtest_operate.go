// This file has "rg_test test FILE OP TYPE NAME [NODE]", which runs one operation on a resource of a cluster.conf by
// calling its agents directly, without the cluster. "rg_test noop" only prints the calls.

package rgtools

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// operation is the meaning of the word OP, with its messages.
type operation struct {
	op                resource.Op
	begin, done, fail string // %s is the name of the resource. A migration has its own first message.
}

// parseOperation returns false for an unknown word.
func parseOperation(word string) (operation, bool) {
	switch word {
	case "start":
		return operation{resource.Start, "Starting %s...\n", "Start of %s complete\n", "Failed to start %s\n"}, true
	case "stop":
		return operation{resource.Stop, "Stopping %s...\n", "Stop of %s complete\n", "Failed to stop %s\n"}, true
	case "status":
		return operation{resource.Status, "Checking status of %s...\n", "Status of %s is good\n",
			"Status check of %s failed\n"}, true
	case "migrate":
		return operation{resource.Migrate, "", "Migration of %s complete\n", "Failed to migrate %s\n"}, true
	}
	return operation{}, false
}

// operate runs OP TYPE NAME [NODE]. args has at least the first of these words.
//
// The exit statuses are those of the original rg_test, for the scripts that were written for it. So these mistakes
// do nothing and still exit with 0: an unknown operation, too few words, a resource that does not exist, and a
// migration of a resource that is not at the top level.
func (t *rgTestCmd) operate(set *resource.Set, args []string, noop bool) error {
	op, known := parseOperation(args[0])
	if !known || len(args) < 3 {
		return nil
	}
	typ, name := args[1], args[2]
	target := set.Find(typ, name)
	if target == nil {
		fmt.Fprintf(t.out, "No resource %s of type %s found\n", name, typ)
		return nil
	}
	sh := t.shell(noop)
	if op.op == resource.Migrate {
		if len(args) < 4 || set.TopLevel(target.Rule.Type, target.Name()) == nil {
			return nil
		}
		sh.Target = args[3]
		fmt.Fprintf(t.out, "Migrating %s to %s...\n", name, sh.Target)
	} else {
		fmt.Fprintf(t.out, op.begin, name)
	}
	res := set.Operate(op.op, target, sh)
	if res == 0 {
		fmt.Fprintf(t.out, op.done, name)
		return nil
	}
	fmt.Fprintf(t.out, op.fail, name)
	if op.op == resource.Status { // Only a failed check passes its own result on.
		return exit.With(int(res))
	}
	return exit.With(rgTestExitFailed)
}

// shell runs agents, or with noop prints what would be run.
func (t *rgTestCmd) shell(noop bool) resource.Shell {
	return resource.Shell{
		Now:  t.env.Clock.Now,
		Note: func(_ resource.Kind, text string) { fmt.Fprintln(t.out, text) },
		Run: func(c resource.Call) int {
			if noop {
				fmt.Fprintf(t.out, "[%s] %s\n", c.Action, c.Node.ID())
				return 0
			}
			t.flush() // t.out is a buffer, and its text must appear before that of the agent.
			return t.agent(c)
		},
	}
}

// agent runs an agent with this program's standard output and error. It returns the exit status, or 1, the generic
// error of agents, if there is none. Unless cluster.conf enforces the timeouts, the agent may take as long as it
// wants: whoever tests it can interrupt it.
//
// If the command line names no agent directory (t.dir is "") and the agent's file is missing, the agent is taken to
// be a built-in one. This program then executes itself under the agent's name.
func (t *rgTestCmd) agent(c resource.Call) int {
	dir := t.agents()
	program := strings.TrimSuffix(dir, "/") + "/" + c.Node.Resource.Rule.Agent
	cmd := platform.Cmd{
		Path: t.env.FS.Path(program), Args: []string{program, c.Action},
		Env:    c.Node.Environ(dir, c.Action, c.Depth),
		Stdout: t.env.Stdout, Stderr: t.env.Stderr,
	}
	if _, err := t.env.FS.Stat(program); t.dir == "" && errors.Is(err, fs.ErrNotExist) {
		cmd.Path = "/proc/self/exe"
	}
	if c.Target != "" {
		cmd.Args = append(cmd.Args, c.Target)
	}
	if c.Enforced {
		cmd.Limit = c.Timeout
	}
	res, err := t.env.Runner.Run(t.ctx, cmd)
	switch {
	case err != nil:
		t.progress(fmt.Sprintf("rg_test: %s of %s: %v", c.Action, c.Node.ID(), err))
		return 1
	case res.TimedOut:
		t.progress(fmt.Sprintf("%s on %s timed out after %d seconds", c.Action, c.Node.ID(), int(c.Timeout.Seconds())))
		return 1
	case res.Signal != 0:
		t.progress(fmt.Sprintf("rg_test: %s of %s was killed by signal %d", c.Action, c.Node.ID(), res.Signal))
		return 1
	}
	return res.ExitCode
}
