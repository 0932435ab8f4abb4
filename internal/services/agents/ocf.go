package agents

import (
	"context"
	"errors"
	"io/fs"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

const (
	// Statuses of monitor that only OCF has: promoted, failed while promoted,
	// running or promoted but degraded (Pacemaker Administration, "OCF return
	// codes").
	ocfPromoted         = 8
	ocfFailedPromoted   = 9
	ocfDegraded         = 190
	ocfDegradedPromoted = 191
)

// OCFAgent runs any OCF agent inside a service of rgmanager.
func OCFAgent(kill Kill) *Agent {
	return &Agent{
		Type:  "ocf",
		Start: func(ctx context.Context, c *Call) error { return runOCF(ctx, c, "start") },
		Stop: func(ctx context.Context, c *Call) error {
			return c.stopProgram(ctx, kill, validateOCF(ctx, c), runOCF)
		},
		Status:   func(ctx context.Context, c *Call) error { return runOCF(ctx, c, "monitor") },
		Reload:   func(ctx context.Context, c *Call) error { return runOCF(ctx, c, "reload") },
		Validate: validateOCF,
		// It waits for a program that can be killed, nothing else.
		InProcess: always,
	}
}

// ocfAgent is the agent that the resource names.
func ocfAgent(c *Call) (resource.OCFAgent, error) {
	a, ok := resource.ParseOCFAgent(c.Param("agent"))
	if !ok {
		return a,
			c.misconfigured("parameter agent of %s is %q; "+
				"it must be PROVIDER:TYPE, the name of a file %s/resource.d/PROVIDER/TYPE",
				c.Instance(), c.Param("agent"), resource.OCFRoot)
	}
	return a, nil
}

func validateOCF(ctx context.Context, c *Call) error {
	a, err := ocfAgent(c)
	if err != nil {
		return err
	}
	file := a.File()
	info, err := c.Env.FS.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return Fail(NotInstalled, "%s: there is no agent %s", c.Instance(), file)
	case err != nil:
		return err
	case !info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0:
		return Fail(NotInstalled, "%s: %s is not an executable file", c.Instance(), file)
	}
	if c.Action == "validate-all" && !IsNo(c.Param("validate")) {
		return runOCF(ctx, c, "validate-all")
	}
	return nil
}

// runOCF runs the agent with the environment of the API.
func runOCF(ctx context.Context, c *Call, word string) error {
	a, err := ocfAgent(c)
	if err != nil {
		return err
	}
	file := a.File()
	if _, err := c.Env.FS.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return Fail(NotInstalled, "%s: there is no agent %s", c.Instance(), file)
	}
	level := c.Param("check_level")
	if level == "" || c.Depth > 0 {
		level = strconv.Itoa(c.Depth)
	}
	interval := 0
	if word == "monitor" && !c.IsProbe() {
		interval = 1 // anything but 0: this is not a probe
	}
	env := append(append(environ(), a.Environ()...),
		"OCF_RESOURCE_INSTANCE="+c.Name, "OCF_CHECK_LEVEL="+level,
		"OCF_RESKEY_CRM_meta_name="+word, "OCF_RESKEY_CRM_meta_interval="+strconv.Itoa(interval*1000),
	)
	if root := c.root(); root != "" {
		env = append(env, rootVariable+"="+root)
	}
	if c.Timeout > 0 {
		env = append(env, "OCF_RESKEY_CRM_meta_timeout="+strconv.FormatInt(c.Timeout.Milliseconds(), 10))
	}
	for _, p := range c.Params {
		if c.rule == nil || c.rule.Param(p.Name) == nil {
			env = append(env, "OCF_RESKEY_"+strings.TrimPrefix(p.Name, resource.OCFPrefix)+"="+p.Value)
		}
	}
	o, err := c.Stream(ctx, file, word, env, func(line string) { c.ocfLine(word, line) })
	if err != nil {
		return err
	}
	return c.ocfResult(word, a.Type, o)
}

// ocfLine logs a line of an OCF agent; "ERROR: text" has its level in it.
func (c *Call) ocfLine(word, line string) {
	if level, text, ok := parseOCFLogLine(line); ok {
		if word == "monitor" && level < platform.LevelWarning {
			level = platform.LevelDebug // it comes with every check
		}
		c.logf(level, "%s", text)
		return
	}
	if word == "monitor" {
		c.Debugf("%s", line)
		return
	}
	c.Infof("%s", line)
}

// ocfResult is what the status of an OCF agent means.
func (c *Call) ocfResult(word, typ string, o Output) error {
	switch {
	case o.TimedOut || o.Signal != 0:
		return Fail(Generic, "%s: %s of %s: %s%s", c.Instance(), word, typ, o.ExitText(), o.reasonSuffix())
	case o.ExitCode == OK:
		return nil
	case word == "monitor" && o.ExitCode == ocfPromoted:
		return nil
	case word == "monitor" && (o.ExitCode == ocfDegraded || o.ExitCode == ocfDegradedPromoted):
		c.Warnf("%s: %s runs, but says that it is degraded (%d)", c.Instance(), typ, o.ExitCode)
		return nil
	case word == "monitor" && o.ExitCode == ocfFailedPromoted:
		return Fail(Generic, "%s: %s has failed while promoted (%d)%s",
			c.Instance(), typ, o.ExitCode, o.reasonSuffix())
	case word == "stop" && o.ExitCode == NotRunning:
		return nil
	case word == "reload" && o.ExitCode == Unimplemented:
		return nil
	case word == "monitor" && o.ExitCode == NotRunning:
		return Fail(NotRunning, "%s: %s is not running%s", c.Instance(), typ, o.reasonSuffix())
	}
	return Fail(o.ExitCode, "%s: %s of %s returned %d%s", c.Instance(), word, typ, o.ExitCode, o.reasonSuffix())
}
