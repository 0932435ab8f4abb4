package agents

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/platform"
)

const (
	// Statuses of monitor that only OCF has: running or promoted, but degraded (Pacemaker Administration, "OCF
	// return codes").
	ocfDegraded         = 190
	ocfDegradedPromoted = 191
)

// ocf has what the runs of OCF agents share.
type ocf struct {
	commands commandFolder
	// notifies says, by ocfVersion, whether an agent's metadata lists the action notify.
	notifies sync.Map
}

// ocfVersion is the file of an agent until an update replaces it.
type ocfVersion struct {
	file          string
	size, written int64
}

// OCFAgent runs any OCF agent inside a service of rgmanager.
func OCFAgent(kill Kill) *Agent {
	o := new(ocf)
	action := func(word string) Action {
		return func(ctx context.Context, c *Call) error { return o.run(ctx, c, word) }
	}
	return &Agent{
		Type:     "ocf",
		Start:    o.start,
		Stop:     func(ctx context.Context, c *Call) error { return o.stop(ctx, c, kill) },
		Status:   o.monitor,
		Reload:   action("reload"),
		Validate: o.validate,
		More: []NamedAction{
			{Name: resource.ActionPromote, Do: action("promote")},
			{Name: resource.ActionDemote, Do: action("demote")},
			{Name: resource.ActionNotify, Do: o.notify},
		},
		// It waits for a program that can be killed, nothing else.
		InProcess: always,
	}
}

// notify calls the action only if the agent's metadata lists it, or cannot be read.
func (o *ocf) notify(ctx context.Context, c *Call) error {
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

// ofCopy reports whether the resource belongs to a service with copies. The parameter is not one of Pacemaker's, so
// no administrator has written it into cluster.conf for an agent that insists on being a clone.
func (c *Call) ofCopy() bool { return c.Param(resource.MetaPrefix+"probe") != "" }

// ocfAgent is the agent that the resource names.
func ocfAgent(c *Call) (resource.OCFAgent, error) {
	a, ok := resource.ParseOCFAgent(c.Param("agent"))
	if !ok {
		return a,
			c.Misconfigured("parameter agent of %s is %q; "+
				"it must be PROVIDER:TYPE, the name of a file %s/resource.d/PROVIDER/TYPE",
				c.Instance(), c.Param("agent"), resource.OCFRoot)
	}
	return a, nil
}

// checkOCFAgent tells why the agent of a resource cannot be run.
func checkOCFAgent(c *Call) error {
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
	return nil
}

func (o *ocf) validate(ctx context.Context, c *Call) error {
	if err := checkOCFAgent(c); err != nil {
		return err
	}
	if c.Action == "validate-all" && !resource.IsNo(c.Param("validate")) {
		return o.run(ctx, c, "validate-all")
	}
	return nil
}

// run runs the agent with the environment of the API.
func (o *ocf) run(ctx context.Context, c *Call, word string) error {
	a, err := ocfAgent(c)
	if err != nil {
		return err
	}
	file := a.File()
	if _, err := c.Env.FS.Stat(file); errors.Is(err, fs.ErrNotExist) {
		return Fail(NotInstalled, "%s: there is no agent %s", c.Instance(), file)
	}
	out, err := c.Stream(ctx, file, word, o.environ(c, a, word), func(line string) { c.ocfLine(word, line) })
	if err != nil {
		return err
	}
	return c.ocfResult(word, a.Type, out)
}

// environ returns the whole environment of an agent.
func (o *ocf) environ(c *Call, a resource.OCFAgent, word string) []string {
	level := c.Param("check_level")
	if level == "" || c.Depth > 0 {
		level = strconv.Itoa(c.Depth)
	}
	interval := "0"
	if word == "monitor" && !c.IsProbe() && !c.Bool(resource.MetaPrefix+"probe") {
		interval = "1000" // anything but 0: this is not a probe
	}
	env := slices.Concat(o.commands.environ(c), a.Environ(), []string{
		"OCF_RESOURCE_INSTANCE=" + c.Name, "OCF_CHECK_LEVEL=" + level, "OCF_RESKEY_crm_feature_set=" + FeatureSet,
		"OCF_RESKEY_CRM_meta_name=" + word, "OCF_RESKEY_CRM_meta_interval=" + interval,
		"HA_debug=0", // without it, pgsqlms prints hundreds of lines in each action
	})
	for _, name := range []string{rootVariable, runVariable} {
		if c.Env.Getenv != nil && c.Env.Getenv(name) != "" {
			env = append(env, name+"="+c.Env.Getenv(name))
		}
	}
	if limit := cmp.Or(c.Timeout, c.Enforced); limit > 0 {
		env = append(env, "OCF_RESKEY_CRM_meta_timeout="+strconv.FormatInt(limit.Milliseconds(), 10))
	}
	for _, p := range c.Params {
		ours := c.rule != nil && c.rule.Param(p.Name) != nil
		if !ours && (!resource.IsNo(c.Param("promotable")) || !isAboutRoles(p.Name)) {
			env = append(env, "OCF_RESKEY_"+strings.TrimPrefix(p.Name, resource.OCFPrefix)+"="+p.Value)
		}
	}
	return env
}

// isAboutRoles reports whether a parameter tells an agent that its resource can be promoted.
func isAboutRoles(name string) bool {
	return strings.HasPrefix(name, resource.MetaPrefix+"promot") ||
		strings.HasPrefix(name, resource.MetaPrefix+"master")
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
	case word == "monitor" && o.ExitCode == resource.ExitPromoted:
		return c.promoted()
	case word == "monitor" && (o.ExitCode == ocfDegraded || o.ExitCode == ocfDegradedPromoted):
		c.Warnf("%s: %s runs, but says that it is degraded (%d)", c.Instance(), typ, o.ExitCode)
		if o.ExitCode == ocfDegradedPromoted {
			return c.promoted()
		}
		return nil
	case word == "monitor" && o.ExitCode == resource.ExitFailedPromoted:
		code := Generic
		if c.ofCopy() {
			code = resource.ExitFailedPromoted
		}
		return Fail(code, "%s: %s has failed while promoted (%d)%s", c.Instance(), typ, o.ExitCode, o.reasonSuffix())
	case word == "promote" && o.ExitCode == Unimplemented:
		return Fail(Unimplemented, `%s: %s cannot be promoted; give the resource promotable="0"`, c.Instance(), typ)
	case word == "reload" && o.ExitCode == Unimplemented:
		return nil
	case word == "monitor" && o.ExitCode == NotRunning:
		return Fail(NotRunning, "%s: %s is not running%s", c.Instance(), typ, o.reasonSuffix())
	}
	return Fail(o.ExitCode, "%s: %s of %s returned %d%s", c.Instance(), word, typ, o.ExitCode, o.reasonSuffix())
}

// promoted returns the result of a check that has found the resource promoted. Only a copy has roles.
func (c *Call) promoted() error {
	if c.ofCopy() {
		return Quiet(resource.ExitPromoted)
	}
	return nil
}
