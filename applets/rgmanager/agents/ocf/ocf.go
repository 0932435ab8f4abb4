package ocf

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

const (
	// Statuses of monitor that only OCF has: running or promoted, but degraded (Pacemaker Administration, "OCF
	// return codes").
	ocfDegraded         = 190
	ocfDegradedPromoted = 191
	// metaProbe is the parameter that says whether a monitor is a probe.
	metaProbe = resource.MetaPrefix + "probe"
)

// ocf has what the runs of OCF agents share.
type ocf struct {
	commands commandFolder
	// notifies says, by ocfVersion, whether an agent's metadata lists the action notify.
	notifies sync.Map
}

// ocfVersion identifies one version of an agent's file. It changes when an update replaces the file.
type ocfVersion struct {
	file          string
	size, written int64
}

// Agent runs any OCF agent inside a service of rgmanager.
func Agent(kill agents.Kill) *agents.Agent {
	o := new(ocf)
	action := func(word string) agents.Action {
		return func(ctx context.Context, c *agents.Call) error { return o.run(ctx, c, word) }
	}
	return &agents.Agent{
		Type: "ocf", StopMayHang: true,
		Start:    o.start,
		Stop:     func(ctx context.Context, c *agents.Call) error { return o.stop(ctx, c, kill) },
		Status:   o.monitor,
		Reload:   action("reload"),
		Validate: o.validate,
		More: []agents.NamedAction{
			{Name: resource.ActionPromote, Do: action("promote")},
			{Name: resource.ActionDemote, Do: action("demote")},
			{Name: resource.ActionNotify, Do: o.notify},
		},
		// It only waits for a program, which can be killed.
		InProcess: agents.Always,
	}
}

// notify calls the action only if the agent's metadata lists it, or cannot be read.
func (o *ocf) notify(ctx context.Context, c *agents.Call) error {
	a, err := ocfAgent(c)
	if err != nil {
		return err
	}
	info, err := c.Env.FS.Stat(a.File())
	if err != nil {
		return err
	}
	version := ocfVersion{a.File(), info.Size(), info.ModTime().UnixNano()}
	if _, known := o.notifies.Load(version); !known {
		if rule := a.Rule(ctx, c.Env.FS, c.Env.Runner); rule != nil {
			o.notifies.Store(version, rule.HasAction(resource.ActionNotify))
		}
	}
	if listed, known := o.notifies.Load(version); known && !listed.(bool) {
		return nil
	}
	return o.run(ctx, c, "notify")
}

// isCloneInstance reports whether the resource belongs to a clone. It goes by a parameter that Pacemaker does not
// have, so it cannot be misled by an administrator who sets Pacemaker's parameters for an agent that insists on being
// a clone.
func isCloneInstance(c *agents.Call) bool { return c.Param(metaProbe) != "" }

// ocfAgent is the agent that the resource names.
func ocfAgent(c *agents.Call) (resource.OCFAgent, error) {
	a, ok := resource.ParseOCFAgent(c.Param("agent"))
	if !ok {
		return a,
			c.Misconfigured("parameter agent of %s is %q; "+
				"it must be PROVIDER:TYPE, the name of a file %s/resource.d/PROVIDER/TYPE",
				c.Instance(), c.Param("agent"), resource.OCFRoot)
	}
	return a, nil
}

// CheckInstalled returns why the agent of a resource cannot be run, or nil.
func CheckInstalled(c *agents.Call) error {
	a, err := ocfAgent(c)
	if err != nil {
		return err
	}
	file := a.File()
	info, err := c.Env.FS.Stat(file)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return agents.Fail(agents.NotInstalled, "%s: the agent %s is not installed", c.Instance(), file)
	case err != nil:
		return err
	case !info.Mode().IsRegular() || info.Mode().Perm()&0o111 == 0:
		return agents.Fail(agents.NotInstalled, "%s: %s is not an executable file", c.Instance(), file)
	}
	return nil
}

// validate checks that the agent is installed. It also runs before each start, but calls the agent's own validation
// only for the action validate-all.
func (o *ocf) validate(ctx context.Context, c *agents.Call) error {
	if err := CheckInstalled(c); err != nil {
		return err
	}
	if c.Action == "validate-all" && !resource.IsNo(c.Param("validate")) {
		return o.run(ctx, c, "validate-all")
	}
	return nil
}

// run runs the agent with the environment that the OCF resource agent API defines. word is the OCF action, here and
// below. It can differ from c.Action, which is what the cluster manager has asked for.
func (o *ocf) run(ctx context.Context, c *agents.Call, word string) error {
	a, err := ocfAgent(c)
	if err != nil {
		return err
	}
	file := a.File()
	if _, err := c.Env.FS.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return agents.Fail(agents.NotInstalled, "%s: the agent %s is not installed", c.Instance(), file)
	}
	out, err := c.Stream(ctx, file, word, o.environ(c, a, word), func(line string) { logLine(c, word, line) })
	if err != nil {
		return err
	}
	return result(c, word, a.Type, out)
}

// environ returns the whole environment of an agent.
func (o *ocf) environ(c *agents.Call, a resource.OCFAgent, word string) []string {
	// The parameter check_level is the default. A deep check of the cluster manager (Depth 10 or 20) overrides it.
	level := c.Param("check_level")
	if level == "" || c.Depth > 0 {
		level = strconv.Itoa(c.Depth)
	}
	interval := "0"
	probes := c.IsProbe() || c.Bool(metaProbe)
	if word == "monitor" && !probes {
		interval = "1000" // An OCF agent takes a monitor with the interval 0 for a probe. Any other value will do.
	}
	env := slices.Concat(o.commands.environ(c), a.Environ(), []string{
		"OCF_RESOURCE_INSTANCE=" + c.Name, "OCF_CHECK_LEVEL=" + level, "OCF_RESKEY_crm_feature_set=" + FeatureSet,
		"OCF_RESKEY_CRM_meta_name=" + word, "OCF_RESKEY_CRM_meta_interval=" + interval,
		"HA_debug=0", // without it, pgsqlms prints hundreds of lines in each action
	})
	for _, name := range []string{agents.RootVariable, runVariable} {
		if c.Env.Getenv != nil && c.Env.Getenv(name) != "" {
			env = append(env, name+"="+c.Env.Getenv(name))
		}
	}
	if limit := cmp.Or(c.Timeout, c.Enforced); limit > 0 {
		env = append(env, "OCF_RESKEY_CRM_meta_timeout="+strconv.FormatInt(limit.Milliseconds(), 10))
	}
	for _, p := range c.Params {
		// Parameters that the resource type "ocf" itself declares, such as agent, are not meant for the OCF agent.
		ours := c.Declares(p.Name)
		withheld := resource.IsNo(c.Param("promotable")) && isAboutRoles(p.Name)
		if !ours && !withheld {
			env = append(env, "OCF_RESKEY_"+strings.TrimPrefix(p.Name, resource.OCFPrefix)+"="+p.Value)
		}
	}
	return env
}

// isAboutRoles reports whether a parameter tells an agent that its resource can be promoted. The prefix "promot"
// covers "promotable" and "promoted", and "master" is their older name.
func isAboutRoles(name string) bool {
	return strings.HasPrefix(name, resource.MetaPrefix+"promot") ||
		strings.HasPrefix(name, resource.MetaPrefix+"master")
}

// logLine logs a line of an OCF agent; "ERROR: text" has its level in it.
func logLine(c *agents.Call, word, line string) {
	if level, text, ok := agents.ParseOCFLogLine(line); ok {
		if word == "monitor" && level < platform.LevelWarning {
			level = platform.LevelDebug // it comes with every check
		}
		c.Logf(level, "%s", text)
		return
	}
	if word == "monitor" {
		c.Debugf("%s", line)
		return
	}
	c.Infof("%s", line)
}

// result translates the exit status of an OCF agent into the result of the action.
func result(c *agents.Call, word, typ string, o agents.Output) error {
	degraded := o.ExitCode == ocfDegraded || o.ExitCode == ocfDegradedPromoted
	switch {
	case o.TimedOut || o.Signal != 0:
		return agents.Fail(agents.Generic, "%s: %s of %s: %s%s", c.Instance(), word, typ, o.ExitText(),
			o.ReasonSuffix())
	case o.ExitCode == agents.OK:
		return nil
	case word == "monitor" && o.ExitCode == resource.ExitPromoted:
		return promotedResult(c)
	case word == "monitor" && degraded:
		c.Warnf("%s: %s is running, but reports that it is degraded (%d)", c.Instance(), typ, o.ExitCode)
		if o.ExitCode == ocfDegradedPromoted {
			return promotedResult(c)
		}
		return nil
	case word == "monitor" && o.ExitCode == resource.ExitFailedPromoted:
		code := agents.Generic
		if isCloneInstance(c) {
			code = resource.ExitFailedPromoted
		}
		return agents.Fail(code, "%s: %s has failed while promoted (%d)%s", c.Instance(), typ, o.ExitCode,
			o.ReasonSuffix())
	case word == "promote" && o.ExitCode == agents.Unimplemented:
		return agents.Fail(agents.Unimplemented, `%s: %s cannot be promoted; give the resource promotable="0"`,
			c.Instance(), typ)
	case word == "reload" && o.ExitCode == agents.Unimplemented: // That action is optional.
		return nil
	case word == "monitor" && o.ExitCode == agents.NotRunning:
		return agents.Fail(agents.NotRunning, "%s: %s is not running%s", c.Instance(), typ, o.ReasonSuffix())
	}
	return agents.Fail(o.ExitCode, "%s: %s of %s returned %d%s", c.Instance(), word, typ, o.ExitCode, o.ReasonSuffix())
}

// promotedResult returns the result of a check that has found the resource promoted. Only the instances of a clone
// have roles.
func promotedResult(c *agents.Call) error {
	if isCloneInstance(c) {
		return agents.Quiet(resource.ExitPromoted)
	}
	return nil
}
