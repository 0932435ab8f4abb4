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

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
)

// Script returns the agent that runs an init script for start, stop and status. Any nonzero exit status is a failure,
// even for stop. The exception is 3 from "status", which means cleanly stopped (Linux Standard Base, section 22.2). It
// is accepted under Pacemaker, and in a probe, which only asks whether the resource is running.
func Script(kill agents.Kill) *agents.Agent {
	return &agents.Agent{
		Type:  "script",
		Start: func(ctx context.Context, c *agents.Call) error { return runScript(ctx, c, "start") },
		Stop: func(ctx context.Context, c *agents.Call) error {
			// If the script cannot be run, StopProgram kills the processes that it has started instead.
			cannotRun := checkScript(c, c.Param("file"))
			return c.StopProgram(ctx, kill, cannotRun, runScript)
		},
		Status: func(ctx context.Context, c *agents.Call) error {
			if err := runScript(ctx, c, "status"); err != nil {
				return err
			}
			// Most scripts only look whether their processes exist, and would miss that those are suspended.
			return c.CheckNotSuspended(ctx, c.CgroupMembers()...)
		},
		Validate: validateScript, StopMayHang: true,
		// The agent may run inside rgmanager, because it only waits for a program, which can be killed.
		InProcess: agents.Always,
	}
}

// lsbStopped is "program is not running" of an init script's status.
const lsbStopped = 3

func runScript(ctx context.Context, c *agents.Call, action string) error {
	file := c.Param("file")
	if err := checkScript(c, file); err != nil {
		return err
	}
	c.Infof("Executing %s %s", file, action)
	o, err := c.Stream(ctx, file, action, c.Environ(), func(line string) {
		if action == "status" {
			c.Debugf("%s", line)
			return
		}
		c.Infof("%s", line)
	})
	if err != nil {
		return err
	}
	reportsStopped := action == "status" && o.ExitCode == lsbStopped && !o.TimedOut
	// In rgmanager's regular checks, every status but 0 is a failure.
	acceptsStopped := c.Dialect == agents.OCF || c.Bool(resource.MetaPrefix+"probe")
	switch {
	case o.OK():
		return nil
	case reportsStopped && acceptsStopped:
		return agents.Fail(agents.NotRunning, "%s: %s is not running", c.Instance(), file)
	case o.Signal != 0 || o.TimedOut:
		return agents.Fail(agents.Generic, "%s: %s of %s failed (%s)%s", c.Instance(), action, file, o.ExitText(),
			o.ReasonSuffix())
	}
	return agents.Fail(agents.Generic, "%s: %s of %s failed (returned %d)%s", c.Instance(), action, file, o.ExitCode,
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
	// This bypasses c.Env.FS, which may be rooted in another folder, because the kernel looks in the real root.
	exists := func(name string) bool { _, err := os.Stat(name); return !errors.Is(err, fs.ErrNotExist) }
	if !isScript || len(words) == 0 {
		return ""
	}
	interpreter := words[0]
	if !exists(interpreter) {
		return interpreter
	}
	// With "#!/usr/bin/env PROGRAM", that program must exist too.
	if path.Base(interpreter) != "env" || len(words) != 2 {
		return ""
	}
	program := words[1]
	if strings.ContainsAny(program, "/=") || strings.HasPrefix(program, "-") {
		return "" // It is a path, a variable or an option, so env does not look it up in PATH.
	}
	for dir := range strings.SplitSeq(agents.Path, ":") {
		if exists(dir + "/" + program) {
			return ""
		}
	}
	return program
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
