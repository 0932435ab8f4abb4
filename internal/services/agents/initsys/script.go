package initsys

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
)

// Script runs an init script for start, stop and status. Any nonzero status is a
// failure, even for stop. Under Pacemaker only, status 3 means cleanly stopped
// (Linux Standard Base, section 22.2).
func Script(kill agents.Kill) *agents.Agent {
	return &agents.Agent{
		Type:  "script",
		Start: func(ctx context.Context, c *agents.Call) error { return runScript(ctx, c, "start") },
		Stop: func(ctx context.Context, c *agents.Call) error {
			return c.StopProgram(ctx, kill, checkScript(c, c.Param("file")), runScript)
		},
		Status: func(ctx context.Context, c *agents.Call) error {
			if err := runScript(ctx, c, "status"); err != nil {
				return err
			}
			return c.CheckNotSuspended(ctx, c.CgroupMembers()...) // most scripts only ask whether they exist
		},
		Validate: validateScript,
		// It only waits for a program, which can be killed.
		InProcess: agents.Always,
	}
}

// lsbStopped is "program is not running" of an init script's status.
const lsbStopped = 3

func runScript(ctx context.Context, c *agents.Call, word string) error {
	file := c.Param("file")
	if err := checkScript(c, file); err != nil {
		return err
	}
	c.Infof("Executing %s %s", file, word)
	o, err := c.Stream(ctx, file, word, c.Environ(), func(line string) {
		if word == "status" {
			c.Debugf("%s", line)
			return
		}
		c.Infof("%s", line)
	})
	if err != nil {
		return err
	}
	reportsStopped := word == "status" && o.ExitCode == lsbStopped && !o.TimedOut
	// For rgmanager's own checks, every status but 0 is a failure.
	acceptsStopped := c.Dialect == agents.OCF || c.Bool(resource.MetaPrefix+"probe")
	switch {
	case o.OK():
		return nil
	case reportsStopped && acceptsStopped:
		return agents.Fail(agents.NotRunning, "%s: %s is not running", c.Instance(), file)
	case o.Signal != 0 || o.TimedOut:
		return agents.Fail(agents.Generic, "%s: %s of %s failed (%s)%s", c.Instance(), word, file, o.ExitText(),
			o.ReasonSuffix())
	}
	return agents.Fail(agents.Generic, "%s: %s of %s failed (returned %d)%s", c.Instance(), word, file, o.ExitCode,
		o.ReasonSuffix())
}

// checkScript tells why file cannot be run. The statuses are those of the
// script agent of resource-agents 3.9.
func checkScript(c *agents.Call, file string) error {
	if file == "" {
		return agents.Fail(agents.BadArguments, "%s: no file given", c.Instance())
	}
	info, err := c.Env.FS.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return agents.Fail(agents.NotInstalled, "%s: %s does not exist", c.Instance(), file)
	case err != nil:
		return agents.Fail(agents.Generic, "%s: check %s: %w", c.Instance(), file, err)
	case !info.Mode().IsRegular():
		return agents.Fail(agents.BadArguments,
			"%s: %s is not a regular file (type %v); it must be a script or program",
			c.Instance(), file, info.Mode().Type())
	case info.Size() == 0:
		return agents.Fail(agents.Generic, "%s: %s is empty", c.Instance(), file)
	case info.Mode().Perm()&0o111 == 0:
		return agents.Fail(agents.Permission, "%s: %s is not executable; chmod +x it", c.Instance(), file)
	}
	return nil
}

func validateScript(_ context.Context, c *agents.Call) error {
	file := c.Param("file")
	if err := checkScript(c, file); err != nil || c.Action != "validate-all" {
		return err // A start finds out by itself whether the interpreter works.
	}
	if missing := missingInterpreter(c, file); missing != "" {
		return agents.Fail(agents.NotInstalled, "%s: the interpreter of %s is missing: %q does not exist",
			c.Instance(), file, missing)
	}
	return nil
}

// shebangSize is how much of a script Linux reads to find its interpreter: execve(2), "Interpreter scripts".
const shebangSize = 256

// missingInterpreter returns the program that the first line of a script names if that does not exist, or "".
func missingInterpreter(c *agents.Call, file string) string {
	f, err := c.Env.FS.Open(file)
	if err != nil {
		return ""
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, shebangSize)) // What cannot be read names no interpreter.
	line, _, _ := strings.Cut(string(head), "\n")
	line, isScript := strings.CutPrefix(line, "#!")
	words := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == '\t' })
	// The kernel knows nothing of HAOBOX_ROOT.
	exists := func(name string) bool { _, err := os.Stat(name); return !errors.Is(err, fs.ErrNotExist) }
	switch {
	case !isScript || len(words) == 0:
		return ""
	case !exists(words[0]):
		return words[0]
	case path.Base(words[0]) != "env", len(words) != 2:
		return ""
	case strings.ContainsAny(words[1], "/="), words[1][0] == '-': // env does not look that word up in PATH.
		return ""
	case !slices.ContainsFunc(strings.Split(agents.Path, ":"), func(dir string) bool {
		return exists(dir + "/" + words[1])
	}):
		return words[1]
	}
	return ""
}

// ExamineScript is the preflight check of a script. It checks only those in the folders of programs, because any other
// one may be on a disk that the service has yet to mount.
func ExamineScript(c *agents.Call) error {
	file := c.Param("file")
	info, err := c.Env.FS.Lstat(file)
	if !slices.Contains(agents.ProgramFolders(), path.Dir(file)) {
		return nil
	}
	if err == nil && !info.Mode().IsRegular() {
		return nil // A link may lead to the service's own disk.
	}
	return checkScript(c, file)
}
