package agents

import (
	"context"
	"errors"
	"io/fs"

	"github.com/haobox/haobox/internal/config/resource"
)

// Script runs an init script for start, stop and status. Any nonzero status is a
// failure, even for stop. Under Pacemaker only, status 3 means cleanly stopped
// (Linux Standard Base, section 22.2).
func Script(kill Kill) *Agent {
	return &Agent{
		Type:  "script",
		Start: func(ctx context.Context, c *Call) error { return runScript(ctx, c, "start") },
		Stop: func(ctx context.Context, c *Call) error {
			return c.stopProgram(ctx, kill, checkScript(c, c.Param("file")), runScript)
		},
		Status: func(ctx context.Context, c *Call) error {
			if err := runScript(ctx, c, "status"); err != nil {
				return err
			}
			return c.checkNotSuspended(ctx, c.cgroupMembers()...) // most scripts only ask whether they exist
		},
		Validate: func(_ context.Context, c *Call) error { return checkScript(c, c.Param("file")) },
		// It waits for a program that can be killed, nothing else.
		InProcess: always,
	}
}

// lsbStopped is "program is not running" of an init script's status.
const lsbStopped = 3

func runScript(ctx context.Context, c *Call, word string) error {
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
	switch {
	case o.OK():
		return nil
	case word == "status" && (c.Dialect == OCF || c.Bool(resource.MetaPrefix+"probe")) && o.ExitCode == lsbStopped &&
		!o.TimedOut:
		return Fail(NotRunning, "%s: %s is not running", c.Instance(), file)
	case o.Signal != 0 || o.TimedOut:
		return Fail(Generic, "%s: %s of %s failed (%s)%s", c.Instance(), word, file, o.ExitText(), o.reasonSuffix())
	}
	return Fail(Generic, "%s: %s of %s failed (returned %d)%s", c.Instance(), word, file, o.ExitCode, o.reasonSuffix())
}

// checkScript tells why file cannot be run. The statuses are those of the
// script agent of resource-agents 3.9.
func checkScript(c *Call, file string) error {
	if file == "" {
		return Fail(BadArguments, "%s: no file given", c.Instance())
	}
	info, err := c.Env.FS.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Fail(NotInstalled, "%s: there is no %s", c.Instance(), file)
	case err != nil:
		return Fail(Generic, "%s: look at %s: %w", c.Instance(), file, err)
	case !info.Mode().IsRegular():
		return Fail(BadArguments, "%s: %s is not a file but a %v; it must be a script or program",
			c.Instance(), file, info.Mode().Type())
	case info.Size() == 0:
		return Fail(Generic, "%s: %s is empty", c.Instance(), file)
	case info.Mode().Perm()&0o111 == 0:
		return Fail(Permission, "%s: %s is not executable; chmod +x it", c.Instance(), file)
	}
	return nil
}

// Environ is the environment for programs that are agents themselves: what
// rgmanager's agents pass on, that is the resource's parameters and a PATH.
func (c *Call) Environ() []string {
	env := environ()
	for _, p := range c.Params {
		env = append(env, "OCF_RESKEY_"+p.Name+"="+p.Value)
	}
	if root := c.root(); root != "" {
		env = append(env, rootVariable+"="+root)
	}
	return append(env, "OCF_RESOURCE_INSTANCE="+c.Instance(), "OCF_RESOURCE_TYPE="+c.Type)
}
