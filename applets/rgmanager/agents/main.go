// This file runs an agent as a program: it turns the command line and the environment into a Call. The "manager" that
// calls an agent is rgmanager or Pacemaker. The Dialect says which, because they expect different exit statuses:
// dialect.Choose(a, b) is a for rgmanager, and b for Pacemaker (OCF). The "rule" of an agent is its parsed metadata.

package agents

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haobox/haobox/conf"
	"github.com/haobox/haobox/platform"
)

// Main runs the call "NAME ACTION [WORD ...]", and returns the exit status. args[0] is the
// name it was called by: one that ends in ".sh" is rgmanager's, any other one Pacemaker's.
func (a *Agent) Main(ctx context.Context, env platform.Env, args []string) int {
	name, dialect := args[0], OCF
	if strings.HasSuffix(name, ".sh") {
		dialect = RGManager
	}
	if len(args) == 1 {
		io.WriteString(env.Stderr, a.Usage(name))
		return dialect.Choose(Unimplemented, BadArguments)
	}
	action, words := args[1], args[2:]
	isMetadata := action == "meta-data" || action == "metadata"
	switch {
	case action == "help", action == "usage":
		io.WriteString(env.Stdout, a.Usage(name))
		return OK
	case !isMetadata && !a.Knows(action):
		io.WriteString(env.Stderr, a.Usage(name))
		fmt.Fprintf(env.Stderr, "\n%s: unknown action %q\n", name, action)
		return Unimplemented
	case len(words) > a.maxArgs(action):
		fmt.Fprintf(env.Stderr, "%s: %s\n", name, a.describeExtraArgs(env, action, words))
		return BadArguments
	case isMetadata:
		return a.printMetadata(env, name, dialect)
	}
	c, err := a.NewCall(env, dialect, action)
	if err != nil {
		fmt.Fprintf(env.Stderr, "%s: %v\n", name, err)
		return BadArguments
	}
	if c.isBare() && a.wouldAcceptBare(ctx, c) {
		fmt.Fprintf(env.Stderr, "%s: cannot %s without a resource: %s\n", name, action, notACommand)
		return dialect.Choose(BadArguments, NotConfigured)
	}
	c.Args = words
	return a.Do(ctx, c)
}

// notACommand ends the message for a user who runs an agent as if it were a command.
const notACommand = `this is a resource agent, which reads OCF_RESKEY_ variables; ` +
	`control services with "haobox service"`

// isBare reports whether the caller has said nothing about a resource, as no manager would.
func (c *Call) isBare() bool {
	describes := func(variable string) bool { return strings.HasPrefix(variable, "OCF_RESKEY_") }
	return c.Name == "" && len(c.Params) == 0 && !slices.ContainsFunc(c.Env.Environ(), describes)
}

// wouldAcceptBare reports whether an action would go ahead without any parameter. A stop succeeds whatever its
// parameters are. Most other actions say themselves which one is missing.
func (a *Agent) wouldAcceptBare(ctx context.Context, c *Call) bool {
	if c.Action == "stop" {
		return true
	}
	return c.checkRequired() == nil && a.validate(ctx, c) == nil
}

// maxArgs returns how many words may follow an action. Only the agent's additional actions, a.More, take any.
func (a *Agent) maxArgs(action string) int {
	for _, m := range a.More {
		if m.Name == action {
			return m.MaxArgs
		}
	}
	return 0
}

// describeExtraArgs says why an action with too many words is refused. A manager always describes the resource; a call
// that does not is an administrator's, such as "haobox ip stop web".
func (a *Agent) describeExtraArgs(env platform.Env, action string, words []string) string {
	allowed := a.maxArgs(action)
	c, err := a.NewCall(env, OCF, action)
	byAdministrator := err == nil && c.isBare()
	takesNoWords := allowed == 0 && a.Knows(action)
	if byAdministrator && takesNoWords {
		return fmt.Sprintf("cannot %s %q: %s", action, words[0], notACommand)
	}
	return fmt.Sprintf("unexpected argument %q after %s; parameters are passed in OCF_RESKEY_ variables",
		words[allowed], action)
}

func (a *Agent) printMetadata(env platform.Env, name string, d Dialect) int {
	text, err := a.Metadata(d)
	if err == nil {
		_, err = env.Stdout.Write(text)
	}
	if err != nil {
		fmt.Fprintf(env.Stderr, "%s: print the metadata: %v\n", name, err)
		return Generic
	}
	return OK
}

// ActionNames returns the actions that the agent knows.
func (a *Agent) ActionNames() []string {
	out := []string{"start", "stop", "status", "monitor", "restart", "recover", "reload", "validate-all", "meta-data"}
	for _, m := range a.More {
		out = append(out, m.Name)
	}
	return out
}

// Usage returns the help of the agent when it is called by name.
func (a *Agent) Usage(name string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "usage: %s {%s}\n\nThe cluster runs this resource agent. The manual is %s(8).\n",
		name, strings.Join(a.ActionNames(), "|"), a.Program())
	if rule, err := a.Rule(); err == nil {
		b.WriteString("\nIt reads each parameter from the variable OCF_RESKEY_NAME:\n")
		for _, p := range rule.Params {
			fmt.Fprintf(&b, "   %-20s %s\n", p.Name, p.Short)
		}
	}
	return b.String() + "\nOptions:\n   --help, -h           show this help\n"
}

// NewCall reads a call from the environment: parameters from OCF_RESKEY_*,
// the check level, the name of the resource, what the manager adds.
func (a *Agent) NewCall(env platform.Env, d Dialect, action string) (*Call, error) {
	rule, err := a.Rule()
	if err != nil {
		return nil, err
	}
	c := &Call{Env: env, Dialect: d, Type: a.Type, Action: action, rule: rule}
	// Only our rgmanager says how long a server may pause. Without the variable, the result is 0.
	c.Tolerance, _ = time.ParseDuration(env.Getenv(ToleranceVariable))
	for i := range rule.Params {
		if v := env.Getenv("OCF_RESKEY_" + rule.Params[i].Name); v != "" {
			c.Params = append(c.Params, Param{rule.Params[i].Name, v})
		}
	}
	if rule.OpenParams { // The agent also takes parameters that its metadata do not declare.
		for _, kv := range env.Environ() {
			k, v, _ := strings.Cut(kv, "=")
			k, ok := strings.CutPrefix(k, "OCF_RESKEY_")
			if !ok || isMetaParam(k) {
				continue
			}
			if rule.Param(k) == nil {
				c.Params = append(c.Params, Param{k, v})
			}
		}
	}
	c.Name = env.Getenv("OCF_RESOURCE_INSTANCE")
	if d != OCF { // rgmanager passes TYPE:NAME.
		c.Name = strings.TrimPrefix(c.Name, a.Type+":")
	}
	c.fillName()
	if c.Depth, err = envNumber(env, "OCF_CHECK_LEVEL"); err != nil {
		return nil, err
	}
	// This is the number of other started instances of the resource on this node.
	if c.Others, err = envNumber(env, "OCF_RESKEY_RGMANAGER_meta_refcnt"); err != nil {
		return nil, err
	}
	seconds, err := envNumber(env, "OCF_RESKEY_RGMANAGER_meta_timeout")
	if err != nil {
		return nil, err
	}
	c.Timeout = time.Duration(seconds) * time.Second
	if d == OCF { // Pacemaker has a variable of its own, in milliseconds.
		ms, err := envNumber(env, "OCF_RESKEY_CRM_meta_timeout")
		if err != nil {
			return nil, err
		}
		c.Timeout = time.Duration(ms) * time.Millisecond
	}
	return c, nil
}

// fillName fills the name and the primary parameter from each other. The primary parameter identifies a resource, as
// the address does for <ip>. If a rule has one, it comes first.
func (c *Call) fillName() {
	if len(c.rule.Params) == 0 || !c.rule.Params[0].Primary {
		return
	}
	primary := c.rule.Params[0].Name
	v := c.Param(primary)
	switch {
	case c.Name == "":
		c.Name = v
	case v == "" && primary == "name":
		// Pacemaker gives resources names of its own.
		c.Params = append(c.Params, Param{primary, c.Name})
	}
}

// isMetaParam reports whether a name after OCF_RESKEY_ is the manager's and not a
// parameter.
func isMetaParam(name string) bool {
	return strings.HasPrefix(name, "CRM_meta_") || strings.HasPrefix(name, "RGMANAGER_meta_") ||
		name == "crm_feature_set"
}

// envNumber reads a variable that is a number from 0 to 2147483647, or not set.
func envNumber(env platform.Env, name string) (int, error) {
	v := env.Getenv(name)
	if v == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(v, 10, 31)
	if err != nil {
		return 0, fmt.Errorf("%s=%q: it must be a number from 0 to 2147483647", name, v)
	}
	return int(n), nil
}

// NewCallFor returns a call for an action that runs inside this process. The name and the parameters come from the
// resource tree, and not from the environment. depth is the check level.
func (a *Agent) NewCallFor(env platform.Env, action string, depth int, name string, params []Param) (*Call, error) {
	rule, err := a.Rule()
	if err != nil {
		return nil, err
	}
	c := &Call{
		Env: env, Dialect: InProcess, Type: a.Type, Name: name, Action: action, Depth: depth,
		Params: params, rule: rule,
	}
	c.fillName()
	return c, nil
}

// Metadata is the agent's metadata in a dialect.
func (a *Agent) Metadata(d Dialect) ([]byte, error) {
	if d != OCF {
		if text, ok := conf.AgentMetadata(a.Program()); ok {
			return text, nil // the file as it is shipped
		}
		return nil, fmt.Errorf("no metadata of %s in this binary", a.Program())
	}
	rule, err := a.Rule()
	if err != nil {
		return nil, err
	}
	return rule.OCF(), nil
}
